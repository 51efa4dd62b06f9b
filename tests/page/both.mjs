// Steps that a team and an administrator both take, in the namespace `shop`.

import assert from 'node:assert/strict';

import { assertAccessible, go } from './browser.mjs';
import { stripeEvent, until } from './shop.mjs';

/**
 * @import { Shop } from './shop.mjs'
 * @typedef {(page: import('playwright-core').Page, shop: Shop) => Promise<void>} Step
 */

/**
 * Returns the ids of the events that a Destination's service has accepted, once there are enough.
 * @param {Shop} shop
 * @param {string} name
 * @param {number} expected
 */
const arrivedAt = async (shop, name, expected) => {
  const requests = () => shop.received.filter(({ path }) => path === `/${name}`);
  await until(`${expected} events at ${name}`, async () => requests().length >= expected);
  return requests()
    .map(({ body }) => JSON.parse(body).id)
    .sort();
};

/** @type {Step} */
const breakADeploy = async (_page, shop) => {
  // Nothing but the user retries within the test's time.
  shop.answer = path => (path === '/refunds' ? [422, 'unknown field'] : [503, 'restarting', { 'retry-after': '3600' }]);
  await shop.forward('returns', [{ name: 'refunds' }], { http: { giveUpOn: [422] }, output: { keepFor: undefined } });
  await shop.forward('orders', [{ name: 'stock' }]);
  await shop.sendStripe('orders', stripeEvent('order_1', 'order.paid', { customer: 'cus_42' }));
  for (const [id, customer] of Object.entries({ return_1: 'cus_42', return_2: 'cus_42', return_3: 'cus_9' })) {
    await shop.sendStripe('returns', stripeEvent(id, 'charge.refunded', { customer }));
  }
};

/** @type {Step} */
const searchesAllIngestors = async page => {
  // The host comes with the status.
  await go(page, 'Overview');
  await page.locator('.target', { hasText: 'stock' }).getByText('127.0.0.1').waitFor();
  await go(page, 'Events');
  await page.getByRole('row', { name: /return_3.*refunds failed/ }).waitFor();
  await page.getByRole('textbox', { name: 'Text in the body' }).fill('cus_42');
  await page.keyboard.press('Enter');
  await page.getByText(/^3 events\..*for lack of a history: returns/).waitFor();
  const ids = await page.locator('.events code').allInnerTexts();
  assert.deepEqual(ids, ['stripe/return_2', 'stripe/return_1', 'stripe/order_1']);
  await page.getByRole('button', { name: 'Retry all' }).click();
  await page
    .getByRole('dialog', { name: 'Retry 3 events now?' })
    .getByText(/stock \(.+\): 1 waiting/)
    .waitFor();
  await assertAccessible(page, 'retry-all');
  await page.getByRole('button', { name: 'Cancel' }).click();
};

/**
 * Follows a count of a Destination on the Overview.
 * @param {import('playwright-core').Page} page
 * @param {string} destination
 * @param {RegExp} name
 */
const followCount = async (page, destination, name) => {
  await go(page, 'Overview');
  await page.locator('.target', { hasText: destination }).getByRole('link', { name }).click();
};

/** @type {Step} */
const retriesAWaitingEvent = async (page, shop) => {
  const event = page.getByRole('article');
  await followCount(page, 'stock', /Waiting\s*1/);
  await page.getByText('1 waiting event.').waitFor();
  await page.getByRole('link', { name: 'stripe/order_1' }).click();
  await event.getByText('"cus_42"').waitFor();
  await assertAccessible(page, 'waiting');

  await followCount(page, 'stock', /Failures\s*[1-9]/);
  await page.getByText('1 event. Searched').waitFor();
  await page.getByRole('link', { name: /order_1/ }).click();
  await event.getByText(/Next attempt at \d\d:\d\d:\d\d/).waitFor();
  await event.getByRole('heading', { name: 'stock 127.0.0.1' }).waitFor();
  assert.equal(await event.getByRole('button', { name: 'Resend' }).count(), 0);
  const webhookId = await event.locator('section code').innerText();
  shop.answer = path => [path === '/billing' ? 503 : 200, ''];
  await event.getByRole('button', { name: 'Retry now to stock' }).click();
  await event.getByText('200 OK').waitFor();
  assert.equal(shop.received.find(({ path }) => path === '/stock')?.id, webhookId);
};

/** @type {Step} */
const retriesWhatAFilterFinds = async (page, shop) => {
  await followCount(page, 'refunds', /Dead letters\s*3/);
  await page.getByText('3 dead letters.').waitFor();
  await page.getByRole('textbox', { name: 'CEL expression' }).fill("body.data.object.customer == 'cus_42'");
  await page.getByRole('button', { name: 'Retry all' }).click();
  await page.getByRole('dialog', { name: 'Retry 2 events now?' }).getByRole('button', { name: 'Retry' }).click();
  await page.getByRole('dialog', { name: 'Retried 2 of 2 events' }).getByRole('button', { name: 'Close' }).click();
  await page.getByText('0 dead letters.').waitFor();
  assert.deepEqual(await arrivedAt(shop, 'refunds', 2), ['return_1', 'return_2']);
  assert.deepEqual(await arrivedAt(shop, 'stock', 1), ['order_1']);
};

/** @type {Step} */
export const retriesEvents = async (page, shop) => {
  for (const step of [breakADeploy, searchesAllIngestors, retriesAWaitingEvent, retriesWhatAFilterFinds])
    await step(page, shop);
};

/** @type {Step} */
export const opensASecondTab = async (page, shop) => {
  await go(page, 'Events');
  const opening = page.context().waitForEvent('page');
  await page.getByRole('link', { name: /order_1/ }).click({ modifiers: ['Control'] });
  const second = await opening;
  await second.getByRole('article').getByText('"cus_42"').waitFor();
  assert.deepEqual(await page.context().storageState(), { cookies: [], origins: [] }, 'the token ends with its tabs');

  shop.answer = path => [path === '/site' ? 200 : 503, 'another site'];
  const site = await page.context().newPage();
  await site.goto(`http://${shop.host}/site`);
  const opened = page.context().waitForEvent('page');
  const handle = await site.evaluateHandle(url => ({ tab: open(url) }), page.url());
  const third = await opened;
  await third.getByText('This tab has no token').waitFor();
  await until('the end of the site’s hold on the tab', () => handle.evaluate(({ tab }) => tab?.closed));
  await Promise.all([second, site, third].map(tab => tab.close()));
};
