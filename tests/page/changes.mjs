// A developer retries, resends, cancels and suspends on the page of `dev`.
//
//   node changes.mjs MODULES PROGRAM

import assert from 'node:assert/strict';

import { assertAccessible, lookAt, open, visit, withPage } from './browser.mjs';
import { Shop, stripeEvent, until } from './shop.mjs';

/**
 * @import { Page } from 'playwright-core'
 * @typedef {(page: Page, shop: Shop) => Promise<void>} Step
 */

const REFUNDS = 'refunds-for-the-european-marketplace-with-a-long-name';
const APPLY = '**/changes/apply';

/**
 * @param {Page} page
 * @param {string | RegExp} name
 */
const button = (page, name) => page.getByRole('button', { name, exact: true }).first();

/**
 * Both clicks come at once, however busy the machine is.
 * @param {import('playwright-core').Locator} target
 */
const clickTwice = target =>
  target.evaluate((/** @type {HTMLElement} */ element) => [1, 2].forEach(() => element.click()));

/**
 * An announcement leaves after some seconds, so the page keeps a record of them.
 * @param {Page} page
 */
const recordAnnouncements = page =>
  page.evaluate(() => {
    const region = /** @type {HTMLElement} */ (document.getElementById('announcements'));
    const record = () => (region.dataset.record += `\n${region.textContent}`);
    new MutationObserver(record).observe(region, { childList: true, characterData: true, subtree: true });
  });

/**
 * @param {Page} page
 * @param {RegExp} text
 */
const announced = (page, text) =>
  until(String(text), async () => text.test((await page.locator('#announcements').getAttribute('data-record')) ?? ''));

/**
 * Presses a button, and returns the dialog with its question. A plan refuses to choose from a history that lags, as on
 * a busy machine, so it may take several tries.
 * @param {Page} page
 * @param {string} name
 * @param {string} question
 */
const ask = async (page, name, question) => {
  const dialog = page.getByRole('dialog', { name: question });
  await until(question, async () => {
    await button(page, name).click();
    await page.getByRole('dialog', { name: /^(?!Counting)/ }).waitFor();
    return (await dialog.isVisible()) || page.keyboard.press('Escape');
  });
  return dialog;
};

/**
 * Returns the requests that a Destination's service has accepted, once there are enough.
 * @param {Shop} shop
 * @param {string} name
 * @param {number} expected
 */
const arrivedAt = async (shop, name, expected) => {
  const requests = () => shop.received.filter(({ path }) => path === `/${name}`);
  await until(`${expected} events at ${name}`, async () => requests().length >= expected);
  return requests().map(({ body, id }) => ({ event: JSON.parse(body).id, webhookId: id }));
};

/** @type {Step} */
const breakADeploy = async (page, shop) => {
  // Nothing but the user retries within the test's time.
  shop.answer = path => (path === '/stock' ? [503, 'restarting', { 'retry-after': '3600' }] : [422, 'unknown field']);
  await shop.forward('returns', [{ name: REFUNDS }], { http: { giveUpOn: [422] }, output: { keepFor: undefined } });
  await shop.forward('orders', [{ name: 'stock' }]);
  await shop.sendStripe('orders', stripeEvent('order_1', 'order.paid', { customer: 'cus_42' }));
  const customers = { return_1: 'cus_42', return_10: 'cus_42', return_2: 'cus_42', return_3: 'cus_9' };
  for (const [id, customer] of Object.entries(customers)) {
    await shop.sendStripe('returns', stripeEvent(id, 'charge.refunded', { customer }));
  }
  await open(page, shop.sample.link, '/n/shop/events#tab=failed');
  await recordAnnouncements(page);
  for (const id of Object.keys(customers)) await button(page, `Retry now ${id} to ${REFUNDS}`).waitFor();
};

/** @type {Step} */
const showsARetryThatFailsAgain = async (page, shop) => {
  const [before, retry] = [shop.answer, `Retry now return_3 to ${REFUNDS}`];
  let attempts = 0;
  shop.answer = (path, body) => (body.includes('return_3') ? [422, `rejection ${++attempts}`] : before(path, body));
  await clickTwice(button(page, retry));
  await announced(page, /return_3 queued for .*return to the list/);
  await page.getByText('rejection 1').waitFor();
  await button(page, retry).waitFor();
  assert.equal(attempts, 1);
};

/** @type {Step} */
const cancelsADeadLetter = async page => {
  const name = `Cancel return_3 for ${REFUNDS}`;
  const dialog = await ask(page, name, 'Cancel return_3?');
  await dialog.getByText('Each counts as seen and not needed').waitFor();
  await dialog.getByRole('button', { name: 'Cancel 1 dead letter' }).click();
  await announced(page, /return_3 cancelled for /);
  await button(page, name).waitFor({ state: 'detached' });
};

/** @type {Step} */
const retriesOnlyWhatTheFilterFinds = async (page, shop) => {
  await visit(page, '/n/shop/events#text=cus_42');
  const all = await ask(page, 'Retry all…', 'Retry 4 events?');
  await all.getByText(/stock.*: 1 waiting/).waitFor();
  await assertAccessible(page, 'retry-all');
  await page.keyboard.press('Escape');

  shop.answer = () => [200, ''];
  await visit(page, '/n/shop/events#tab=failed&id=return_1');
  const one = await ask(page, 'Retry all…', 'Retry 1 event?');
  await one.getByRole('button', { name: 'Retry 1 event' }).click();
  await announced(page, /1 event queued for refunds/);
  assert.deepEqual(
    (await arrivedAt(shop, REFUNDS, 1)).map(it => it.event),
    ['return_1'],
  );
};

/** @type {Step} */
const cancelsAllDeadLetters = async (page, shop) => {
  await visit(page, '/n/shop/events#tab=failed');
  const dialog = await ask(page, 'Cancel all…', 'Cancel 2 dead letters?');
  await dialog.getByText(/1 event left out: already cancelled/).waitFor();
  await dialog.getByRole('button', { name: 'Cancel 2 dead letters' }).click();
  await announced(page, /2 dead letters cancelled for /);
  assert.equal((await arrivedAt(shop, REFUNDS, 1)).length, 1);
};

/** @type {Step} */
const retriesAWaitingEvent = async (page, shop) => {
  await visit(page, '/n/shop/events#tab=waiting');
  await ask(page, 'Cancel order_1 for stock', 'Cancel order_1?');
  await button(page, 'Back').click();
  assert.equal(await button(page, 'Resend order_1 to stock').count(), 0);
  await button(page, 'Retry now order_1 to stock').click();
  await announced(page, /order_1 queued for stock/);
  await arrivedAt(shop, 'stock', 1);
};

/** @type {Step} */
const resendsOnceAlthoughTheAnswerIsLost = async (page, shop) => {
  const resend = async () => {
    const dialog = await ask(page, 'Resend order_1 to stock', 'Resend order_1?');
    await clickTwice(dialog.getByRole('button', { name: 'Resend 1 event' }));
  };
  /** @type {string[]} */
  const runs = [];
  page.on('request', request => request.url().endsWith('/apply') && runs.push(request.postDataJSON().run));
  const isOfRun = (/** @type {URL} */ url) => /\/changes\/(?!plan|apply)/.test(url.pathname);
  await page.route(isOfRun, route => route.abort());
  await page.route(APPLY, route => route.fetch().then(() => route.abort()), { times: 1 });
  await visit(page, '/n/shop/events/order_1');
  await resend();
  const lost = page.getByRole('dialog', { name: 'This may have been done' });
  await lost.getByRole('button', { name: 'Try again' }).waitFor();
  assert.deepEqual(await lookAt(page, 'answer-lost'), []);
  await arrivedAt(shop, 'stock', 2);
  await lost.getByRole('button', { name: 'Close' }).click();

  await page.unroute(isOfRun);
  await resend();
  await announced(page, /order_1 queued for stock.*Its attempts/);
  assert.deepEqual(runs, [runs[0], runs[0]]);
  const arrived = await arrivedAt(shop, 'stock', 2);
  assert.deepEqual([arrived.length, new Set(arrived.map(it => it.webhookId)).size], [2, 2]);
};

/** @type {Step} */
const suspendsAndResumesByKeyboard = async page => {
  await visit(page, '/n/shop');
  await button(page, 'Suspend stock').focus();
  for (const [verb, next] of Object.entries({ Suspend: 'Resume', Resume: 'Suspend' })) {
    await page.keyboard.press('Enter');
    await page.getByRole('dialog', { name: `${verb} stock?` }).waitFor();
    await page.keyboard.press('Tab');
    await page.keyboard.press('Enter');
    await page.locator(`button:focus[aria-label="${next} stock"]:not([aria-disabled])`).waitFor();
  }
};

await Shop.run(shop =>
  withPage(async page => {
    const steps = [
      breakADeploy,
      showsARetryThatFailsAgain,
      cancelsADeadLetter,
      retriesOnlyWhatTheFilterFinds,
      cancelsAllDeadLetters,
      retriesAWaitingEvent,
      resendsOnceAlthoughTheAnswerIsLost,
      suspendsAndResumesByKeyboard,
    ];
    for (const step of steps) await step(page, shop);
  }),
);
