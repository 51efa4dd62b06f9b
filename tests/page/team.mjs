// A team uses `zen-fabric ui`.
//
//   node team.mjs MODULES PROGRAM

import assert from 'node:assert/strict';

import { assertAccessible, go, withPage } from './browser.mjs';
import { opensASecondTab, retriesEvents } from './both.mjs';
import { Shop, stripeEvent, until } from './shop.mjs';
import { recordAnswers } from './types.mjs';

/** @import { Page } from 'playwright-core' */

/** Markup and a direction override, as a hostile sender or receiver writes them, and as the page must show them. */
const HOSTILE = '<img src=x onerror=alert(1)>\u202Egpj.exe';
const HOSTILE_SHOWN = '<img src=x onerror=alert(1)>\\u202egpj.exe';

/** @typedef {(page: Page, shop: Shop) => Promise<void>} Step */

/** @type {Step} */
const showsTheFirstSteps = async (page, shop) => {
  await page.goto(await shop.ui());
  await page.getByRole('heading', { name: 'Create an Ingestor' }).waitFor();
  assert.doesNotMatch(page.url(), /[\w-]{43}/, 'the token leaves the address');
  await shop.forward('stripe', [{ name: 'billing' }, { name: 'ledger', when: "body.type != 'customer.created'" }]);
  await page.getByText(/zen-fabric send --url \S+\/hooks\/shop\/stripe/).waitFor();
  assert.equal(await page.getByRole('link', { name: 'Fleet' }).count(), 0);
  await assertAccessible(page, 'start');
};

/** @type {Step} */
const findsAnEventAndResendsIt = async (page, shop) => {
  let failures = 0;
  shop.answer = (path, body) =>
    path === '/billing' && body.includes('cus_R7') && failures++ === 0 ? [503, `busy ${HOSTILE}`] : [200, 'ok'];
  await shop.sendStripe('stripe', stripeEvent('evt_1', 'customer.created', { customer: 'cus_other' }));
  await shop.sendStripe('stripe', stripeEvent('evt_2', 'invoice.paid', { customer: 'cus_R7', note: HOSTILE }));
  await shop.sendStripe('stripe', stripeEvent('evt_3', HOSTILE, {}));
  await page.getByRole('img', { name: /^Delivery attempts: 5 sent, 1 failed/ }).waitFor();
  await page
    .getByRole('img', { name: /^Requests: 3 accepted/ })
    .getByText('No data')
    .waitFor();

  await go(page, 'Events');
  await page.getByRole('row', { name: /evt_2.*billing sent 200 · 2 attempts/ }).waitFor();
  await page.getByText('ledger skipped').waitFor();
  await page.getByText(HOSTILE_SHOWN).waitFor();
  await page.setViewportSize({ width: 390, height: 664 });
  const first = await page.locator('.events tbody tr').first().boundingBox();
  assert.ok(first && first.y + first.height <= 664, 'on a phone, the first event is on the first screen');
  await assertAccessible(page, 'list');

  await page.keyboard.press('/');
  await page.keyboard.type('cus_r7');
  await page.keyboard.press('Enter');
  await page.getByText('1 event. Searched 1 of 1 gateway.').waitFor();
  await page.getByRole('row', { name: /invoice.paid/ }).click();
  const event = page.getByRole('article');
  await event.getByText('503 Service Unavailable').waitFor();
  assert.equal(await page.evaluate(() => document.activeElement?.id), 'detail', 'the focus goes to the event');
  await event.getByText('busy <img src=x onerror=alert(1)>').waitFor();
  await event.getByText(`"${HOSTILE_SHOWN}"`).waitFor();
  assert.equal(await event.locator('mark').innerText(), 'cus_R7');
  await page.setViewportSize({ width: 1366, height: 768 });
  const type = await page.getByRole('cell', { name: 'invoice.paid' }).boundingBox();
  assert.ok(
    type && type.width >= 225,
    'on a laptop, a type such as customer.subscription.deleted fits beside an event',
  );
  await assertAccessible(page, 'event');

  await page.reload();
  await event.getByRole('link', { name: 'Close the event' }).click();
  await page.getByRole('row', { name: /invoice.paid/ }).click();
  await event.getByRole('button', { name: 'Resend to billing' }).click();
  await assertAccessible(page, 'resend');
  await page.getByRole('dialog').getByRole('button', { name: 'Resend' }).click();
  await event.getByRole('listitem').filter({ hasText: 'Resent' }).getByText('200 OK').waitFor();
  const resent = shop.received.filter(request => request.run);
  assert.deepEqual(
    resent.map(({ path, body }) => [path, JSON.parse(body).id]),
    [['/billing', 'evt_2']],
  );
};

/** @type {Step} */
const explainsEmptyAndWrongSearches = async (page, shop) => {
  await shop.sendStripe('stripe', {}, { secret: 'another secret', expected: 401 });
  await go(page, 'Refused');
  await page.getByText('1 request to stripe').waitFor();
  await shop.sendStripe('stripe', stripeEvent('evt_1', 'customer.deleted', {}));
  await page.getByText('1 repeat had another body').waitFor();
  await assertAccessible(page, 'refused');
  await go(page, 'Accepted');
  await page.getByText('3 events.').waitFor();
  await page.getByRole('textbox', { name: 'CEL expression' }).fill('body.type ==');
  await page.getByRole('button', { name: 'Search' }).click();
  await page.getByText(/^where: /).waitFor();
  await page.getByRole('textbox', { name: 'CEL expression' }).fill("body.type == 'none'");
  await page.getByRole('button', { name: 'Search' }).click();
  await page.getByText(/also refused requests in this time.*bad_signature/).waitFor();
  await assertAccessible(page, 'nothing-found');
};

/** @type {Step} */
const replaysADeadLetter = async (page, shop) => {
  // An event that has passed three Destinations becomes a dead letter at once.
  await shop.sendStripe('stripe', stripeEvent('evt_4', 'customer.created', {}), { headers: { 'zen-hops': '3' } });
  await go(page, 'Overview');
  await page.getByRole('link', { name: /Dead letters\s*1\s*not yet retried/ }).click();
  await page.getByRole('link', { name: 'stripe/evt_4' }).click();
  await page.getByRole('article').getByText('"customer.created"').waitFor();
  await assertAccessible(page, 'letter');
  await page.getByRole('button', { name: 'Retry now' }).click();
  await page.locator('#list').getByText('Retried', { exact: true }).waitFor();
  await shop.sendStripe('stripe', stripeEvent('evt_later', 'customer.created', {}), { headers: { 'zen-hops': '3' } });
  await page.getByRole('link', { name: 'stripe/evt_later' }).waitFor();
};

/** @type {Step} */
const listsAFailingDestinationOnce = async (page, shop) => {
  shop.answer = path => (path === '/billing' ? [503, 'database is read-only'] : [204, '']);
  await shop.sendStripe('stripe', stripeEvent('evt_5', 'invoice.paid', {}));
  await go(page, 'Overview');
  await page.getByRole('heading', { name: /billing \(127.0.0.1.*\) has been failing since/ }).waitFor();
  assert.equal(await page.locator('.notice', { hasText: 'Last answer: 503' }).count(), 1);
  assert.equal(await page.locator('.notice', { hasText: 'database is read-only' }).count(), 0);
  await assertAccessible(page, 'overview');
  await page.locator('.target').getByRole('link', { name: 'billing', exact: true }).first().click();
  await page.getByText(/The charts show only \w+ and its deliveries to billing/).waitFor();
  await page.getByRole('link', { name: 'Show all', exact: true }).click();
  await page.getByText('The charts show only').waitFor({ state: 'detached' });
  await page.getByRole('link', { name: 'Show waiting events' }).click();
  await page.getByRole('link', { name: 'stripe/evt_5' }).click();
  await page.getByRole('link', { name: 'Find its attempts' }).click();
  await page.getByRole('row', { name: /evt_5.*billing waiting 503/ }).click();
  await page.getByRole('article').getByText('database is read-only').last().waitFor();
  await page.getByRole('article').getByText('earlier attempts with the same result').waitFor();
};

/**
 * Sends the form again, to gateways that always have more to search.
 * @param {Parameters<Step>[0]} page
 */
const stopsALongSearch = async page => {
  await page.route('**/search', async route => {
    const json = await (await route.fetch()).json();
    await new Promise(resolve => setTimeout(resolve, 300));
    await route.fulfill({
      json: { ...json, progress: { ...json.progress, next: 0, reached: '2026-03-01T14:00:00Z' } },
    });
  });
  await page.keyboard.press('Enter');
  await page.getByText('1 event so far. Searched back to').waitFor();
  await page.getByRole('button', { name: 'Stop' }).press('Enter');
  await page.getByRole('button', { name: 'Continue' }).waitFor();
  await assertAccessible(page, 'stopped');
  await page.unroute('**/search');
  await page.getByRole('button', { name: 'Continue' }).click();
  await page.getByText('1 event. Searched').waitFor();
};

/** @type {Step} */
const mergesPagesOfEvents = async (page, shop) => {
  for (let number = 6; number <= 110; number += 1) {
    await shop.sendStripe('stripe', stripeEvent(`evt_${number}`, 'customer.created', {}));
  }
  await go(page, 'Events');
  await page.getByText('stripe/evt_110').waitFor();
  await page.getByRole('button', { name: 'Show older events' }).click();
  await page.getByText('111 events. Searched').waitFor();
  assert.equal(new Set(await page.locator('.events code').allInnerTexts()).size, 111);
  await page.evaluate(() => scrollTo(0, 0));
  const last = await page.locator('.events tbody tr').nth(17).boundingBox();
  assert.ok(last && last.y + last.height <= 900, 'a screen has 18 events');
  await assertAccessible(page, 'many');
  const id = page.getByPlaceholder('Id', { exact: true });
  await id.fill('evt_10');
  await page.keyboard.press('Enter');
  await page.getByText('1 event. Searched').waitFor();
  await stopsALongSearch(page);
  await id.clear();
  await page.getByRole('combobox', { name: 'Type' }).fill('invoice.paid');
  await page.keyboard.press('Enter');
  await page.getByText('2 events. Searched').waitFor();
};

/** @type {Step} */
const cancelsSuspendsAndSwitchesTheNamespace = async page => {
  const confirm = (/** @type {string} */ name) => page.getByRole('dialog').getByRole('button', { name }).click();
  await page.getByRole('row', { name: /evt_5/ }).click();
  await page.getByRole('button', { name: 'Cancel the delivery to billing' }).click();
  await confirm('Cancel the delivery');
  await page.getByRole('article').getByText('It is a dead letter: Skipped.').waitFor();
  await go(page, 'Overview');
  for (const verb of ['Suspend', 'Resume']) {
    await page.getByRole('button', { name: `${verb} ledger` }).click();
    await confirm(verb);
  }
  await page.getByRole('button', { name: 'Suspend ledger' }).waitFor();
  const namespaces = page.getByRole('combobox', { name: 'Namespace' });
  await namespaces.selectOption('demo');
  await page.getByText('/hooks/demo/').first().waitFor();
  await namespaces.selectOption('shop');
};

/** @type {Step} */
const saysWhenItsLinkOrServerIsGone = async (page, shop) => {
  await page.evaluate(() => sessionStorage.setItem('token', 'wrong'));
  await page.getByRole('navigation').getByRole('link', { name: 'Overview' }).click();
  await page.getByText('This link is no longer valid').waitFor();
  shop.processes.at(-1)?.kill();
  await until('the notice', () => page.getByText('The server of this page doesn’t answer').isVisible());
};

await Shop.run(shop =>
  withPage(async page => {
    const checkTypes = recordAnswers(page);
    await showsTheFirstSteps(page, shop);
    await findsAnEventAndResendsIt(page, shop);
    await explainsEmptyAndWrongSearches(page, shop);
    await replaysADeadLetter(page, shop);
    await listsAFailingDestinationOnce(page, shop);
    await mergesPagesOfEvents(page, shop);
    await cancelsSuspendsAndSwitchesTheNamespace(page, shop);
    await retriesEvents(page, shop);
    await opensASecondTab(page, shop);
    await saysWhenItsLinkOrServerIsGone(page, shop);
    const ofGateways = ['traffic', 'search', 'payloads', 'resend', 'letters', 'payload', 'undelivered', 'retry'];
    await checkTypes(['/ui/context', '/ui/objects', '/ui/enabled', ...ofGateways]);
  }),
);
