// A team finds its events with `zen-fabric ui`, and reads what became of them.
//
//   node events.mjs MODULES PROGRAM

import assert from 'node:assert/strict';

import { go, lookAt, open, visit, withPage } from './browser.mjs';
import { Shop, stripeEvent, until } from './shop.mjs';

/**
 * @import { Page } from 'playwright-core'
 * @typedef {(page: Page, shop: Shop) => Promise<void>} Step
 */

/** Markup and a direction override, as a hostile sender or receiver writes them, and as the page must show them. */
const HOSTILE = '<img src=x onerror=alert(1)>\u202Egpj.exe';
const HOSTILE_SHOWN = '<img src=x onerror=alert(1)>\\u202egpj.exe';

const LEDGER = 'payments-reconciliation-ledger-europe-west-production';

/** An event that has passed three Destinations becomes a dead letter at once. */
const LOOPING = { headers: { 'zen-hops': '3' } };

const LIST = '**/events/search';

/** @param {Page} page */
const idsOn = page => page.locator('.event-id code').allInnerTexts();

/**
 * Waits until the list has exactly these events, the newest first.
 * @param {Page} page
 * @param {string[]} ids
 */
const listsOnly = (page, ids) => until(`the rows ${ids}`, async () => String(await idsOn(page)) === String(ids));

/**
 * @param {Page} page
 * @param {string} label
 * @param {string} text
 */
const search = async (page, label, text) => {
  await page.getByRole('search').getByLabel(label).fill(text);
  await page.keyboard.press('Enter');
};

/**
 * Repeats a command that fails, as it does without a change while a history lags.
 * @param {Shop} shop
 * @param {string[]} args
 */
const change = (shop, ...args) => until(args.join(' '), () => shop.command(...args).then(() => true));

/** @param {Page} page */
const panelOf = page => page.getByRole('article', { name: 'Open event' });

/**
 * Spares the test the pause before the next refresh.
 * @param {Page} page
 * @param {import('playwright-core').Locator} wanted
 */
const refreshUntil = (page, wanted) =>
  until(String(wanted), async () => {
    if (await wanted.isVisible()) return true;
    await page.evaluate(() => dispatchEvent(new Event('online')));
    return wanted.waitFor({ timeout: 2000 }).then(() => true);
  });

/** @type {Step} */
const findsAnEventAndShowsItsAttempts = async (page, shop) => {
  let failures = 0;
  shop.answer = (path, body) =>
    path === '/billing' && body.includes('cus_R7') && failures++ === 0 ? [503, `busy ${HOSTILE}`] : [200, 'ok'];
  await shop.forward('stripe', [{ name: 'billing' }, { name: LEDGER, when: "body.type != 'customer.created'" }]);
  await shop.sendStripe('stripe', stripeEvent('evt_1', 'customer.created', { customer: 'cus_other' }));
  const object = { customer: 'cus_R7', note: HOSTILE };
  await shop.sendStripe('stripe', stripeEvent('evt_2', 'customer.subscription.deleted', object));
  await shop.sendStripe('stripe', stripeEvent('evt_3', HOSTILE, {}));
  await open(page, await shop.ui(), '/n/shop/events');
  await refreshUntil(page, page.getByRole('row', { name: /evt_2.*Sent billing 200 · 2 attempts/ }));
  await page.getByRole('row', { name: `Skipped ${LEDGER}` }).waitFor();
  await page.getByRole('cell', { name: HOSTILE_SHOWN }).waitFor();
  await page.setViewportSize({ width: 390, height: 664 });
  const first = await page.locator('.events tbody tr').first().boundingBox();
  assert.ok(first && first.y + first.height <= 664, 'on a phone, the first event is on the first screen');
  await page.getByRole('button', { name: 'Filters', exact: true }).click();
  await page.getByLabel('Outcome').waitFor();
  await page.getByRole('button', { name: 'Filters', exact: true }).click();
  await page.setViewportSize({ width: 1280, height: 900 });
  assert.deepEqual(await lookAt(page, 'events'), []);

  await page.keyboard.press('/');
  await page.keyboard.type('cus_r7');
  await page.keyboard.press('Enter');
  await listsOnly(page, ['evt_2']);
  await page.getByRole('link', { name: 'evt_2' }).press('Enter');
  const event = panelOf(page);
  await event.getByText('503 Service Unavailable').waitFor();
  assert.ok(await event.evaluate(element => element === document.activeElement), 'the focus goes to the event');
  await event.getByText(`busy <img src=x onerror=alert(1)>`).waitFor();
  await event.getByText(`"${HOSTILE_SHOWN}"`).waitFor();
  assert.equal(await event.locator('mark').innerText(), 'cus_R7');
  assert.deepEqual(await lookAt(page, 'event'), []);

  await page.reload();
  await event.getByText('503 Service Unavailable').waitFor();
  await page.keyboard.press('Escape');
  await event.waitFor({ state: 'detached' });
  await listsOnly(page, ['evt_2']);
};

/** @type {Step} */
const keepsFiltersAndOpenEventsFresh = async (page, shop) => {
  await visit(page, '/n/shop/events#type=Customer.*');
  await listsOnly(page, ['evt_2', 'evt_1']);
  const asked = page.waitForRequest(request => request.postData()?.includes('"since":"1h"') ?? false);
  await page.getByLabel('Time').selectOption('Last hour');
  await asked;
  await page.getByRole('link', { name: 'evt_2' }).click();
  await panelOf(page).getByText('503 Service Unavailable').waitFor();
  await change(shop, 'resend', 'evt_2', '--destination=billing');
  await shop.sendStripe('stripe', stripeEvent('evt_4', 'customer.created', {}), LOOPING);
  await panelOf(page).getByRole('listitem').filter({ hasText: 'Resent' }).getByText('200 OK').waitFor();
  await page.getByRole('row', { name: /evt_2.*billing 200 · 3 attempts/ }).waitFor();
  await listsOnly(page, ['evt_4', 'evt_2', 'evt_1']);

  await page.route(LIST, route => route.abort());
  await go(page, 'Dead letters');
  await page.getByRole('heading', { name: 'The console doesn’t answer' }).waitFor();
  assert.equal(await page.getByRole('button', { name: 'Cancel all' }).count(), 0, 'no verb of the other tab stays');
  await page.unroute(LIST);
  await listsOnly(page, ['evt_4']);
  assert.equal(await page.getByRole('search').getByLabel('Type').inputValue(), 'Customer.*');
  assert.equal(await page.getByLabel('Time').inputValue(), '1h');
};

/** @type {Step} */
const showsADeadLetterWithItsButtons = async (page, shop) => {
  await page.getByRole('link', { name: 'evt_4' }).click();
  const event = panelOf(page);
  await event.getByText('"customer.created"').waitFor();
  assert.deepEqual(await lookAt(page, 'letter'), []);
  await change(shop, 'cancel', '--failed', 'evt_4');
  await refreshUntil(page, event.getByText('Cancelled', { exact: true }).first());
  await page.setViewportSize({ width: 390, height: 664 });
  await event.getByRole('button', { name: 'Retry now' }).waitFor();
  await page.setViewportSize({ width: 1280, height: 900 });
};

/** @type {Step} */
const explainsEmptyAndWrongSearches = async (page, shop) => {
  await shop.sendStripe('stripe', {}, { secret: 'another secret', expected: 401 });
  await shop.sendStripe('stripe', stripeEvent('evt_1', 'customer.deleted', {}));
  await visit(page, '/n/shop/events');
  await search(page, 'CEL expression', 'body.type ==');
  await page.getByText(/^where: /).waitFor();
  await search(page, 'CEL expression', "body.type == 'none'");
  await page.getByRole('heading', { name: 'No event matches' }).waitFor();
  await refreshUntil(page, page.getByText(/has refused requests.*bad_signature/));
  assert.deepEqual(await lookAt(page, 'nothing-found'), []);
  await page.getByRole('link', { name: 'Clear the filters' }).click();
  await page.getByLabel('Time').selectOption('range');
  await page.getByLabel('From, in UTC').fill('2026-03-02T14:00');
  await page.getByLabel('Until, in UTC').fill('2026-03-01T14:00');
  await page.getByText(/From is .* which isn't before Until/).waitFor();
  await visit(page, '/n/shop/events/evt_none');
  await panelOf(page).getByText('found no event evt_none').waitFor();

  await go(page, 'Refused');
  await refreshUntil(page, page.getByText('bad_signature'));
  await refreshUntil(page, page.getByText(/1.* another body/));
  assert.deepEqual(await lookAt(page, 'refused'), []);
};

/** @type {Step} */
const showsAnyBody = async (page, shop) => {
  const webhook = { auth: [{ none: {} }], contentTypes: ['application/json', 'application/octet-stream'] };
  await shop.forward('files', [{ name: 'archive' }], { webhook });
  const url = await shop.endpoint('files');
  /** @type {[string, BodyInit, string | RegExp][]} */
  const bodies = [
    ['json', '{"amount":12345678901234567890}', '"amount": 12345678901234567890'],
    ['octet-stream', new Uint8Array([0, 255, 1]), '3 bytes, in base64'],
    ['octet-stream', '', '0 bytes'],
    ['json', JSON.stringify({ text: 'word '.repeat(106_000) }), 'of which this is the beginning'],
  ];
  for (const [type, body, shown] of bodies) {
    const answer = await fetch(url, { method: 'POST', headers: { 'content-type': `application/${type}` }, body });
    assert.equal(answer.status, 202);
    await visit(page, `/n/shop/events/${answer.headers.get('x-request-id')}`);
    await panelOf(page).getByText(shown).waitFor();
  }
};

/** @type {Step} */
const turnsPagesOfWaitingEvents = async (page, shop) => {
  // Nothing is tried again within the test's time.
  shop.answer = () => [503, 'the database is read-only since its failover', { 'retry-after': '3600' }];
  await shop.forward('orders', [{ name: 'stock' }]);
  for (let number = 1; number <= 105; number += 1) {
    await shop.sendStripe('orders', stripeEvent(`order_${number}`, 'order.paid', {}));
  }
  await visit(page, '/n/shop/events#ingestor=orders');
  await refreshUntil(page, page.getByText('100 events on this page.'));
  const last = await page.locator('.events tbody tr').nth(17).boundingBox();
  assert.ok(last && last.y + last.height <= 900, 'a screen has 18 events');
  await search(page, 'Whole id', 'order_1');
  await listsOnly(page, ['order_1']);

  await visit(page, '/n/shop/events#tab=waiting');
  const oldest = [5, 4, 3, 2, 1].map(number => `order_${number}`);
  await page.getByText('100 waiting events on this page.').waitFor();
  await page.getByRole('button', { name: 'Older' }).click();
  await until('the second page', async () => String((await idsOn(page)).sort().reverse()) === String(oldest));
  await page.getByRole('link', { name: /order_1\b/ }).click();
  await page.reload();
  await panelOf(page).getByText('the database is read-only').first().waitFor();
  await panelOf(page)
    .getByText(/Next attempt at/)
    .waitFor();
  const row = await page.getByRole('row', { name: /order_1\b/ }).boundingBox();
  assert.ok(row && row.height < 200, `beside an open event, a row is ${row?.height} px high`);
  assert.deepEqual(await lookAt(page, 'waiting'), []);
  const folded = panelOf(page).getByText('earlier attempts with the same result');
  await until('the third attempt', async () => {
    await shop.command('retry', 'order_1');
    await page.getByRole('button', { name: 'Refresh' }).click();
    return folded.isVisible();
  });

  shop.answer = () => [200, 'ok'];
  await change(shop, 'retry', '--waiting', '--yes');
  await page.getByText('0 waiting events on this page.', { exact: true }).waitFor();
  await panelOf(page).getByText('200 OK').waitFor();
  await page.getByRole('button', { name: 'Newer' }).click();
  await page.getByRole('heading', { name: 'No waiting event is kept' }).waitFor();
};

/**
 * Gets answers as from gateways that always have more to search.
 * @type {Step}
 */
const stopsALongSearch = async page => {
  const paused = { rows: [], older: '1772373600000_', searchedBackTo: '2026-03-01T14:00:00Z' };
  await page.route(LIST, async route => {
    const response = await route.fetch();
    await route.fulfill({ response, json: { ...(await response.json()), ...paused } });
  });
  await visit(page, '/n/shop/events#text=cus_none');
  await page.getByText('Searching. Nothing back to 1 Mar, 14:00.').waitFor();
  await page.getByRole('button', { name: 'Stop' }).press('Enter');
  await page.getByText('Searched back to 1 Mar, 14:00').waitFor();
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await page.getByRole('button', { name: 'Older' }).click();
  await page.getByText('0 events on this page.', { exact: true }).waitFor();
};

await Shop.run(shop =>
  withPage(async page => {
    const steps = [
      findsAnEventAndShowsItsAttempts,
      keepsFiltersAndOpenEventsFresh,
      showsADeadLetterWithItsButtons,
      explainsEmptyAndWrongSearches,
      showsAnyBody,
      turnsPagesOfWaitingEvents,
      stopsALongSearch,
    ];
    for (const step of steps) await step(page, shop);
  }),
);
