// A browser is the sender of an Ingestor with `reply`, and the web UI says what became of the replies.
//
//   node replies.mjs MODULES PROGRAM

import assert from 'node:assert/strict';
import { text } from 'node:stream/consumers';

import { lookAt, open, visit, withPage } from './browser.mjs';
import { Shop, until } from './shop.mjs';

/**
 * @import { Page } from 'playwright-core'
 * @typedef {(page: Page, shop: Shop) => Promise<void>} Step
 */

const HTML = '<!doctype html><h1 id="shown">Hello</h1>';
const XHTML = '<?xml version="1.0"?><html xmlns="http://www.w3.org/1999/xhtml"><h1 id="shown">Hello</h1></html>';
const SVG = '<svg xmlns="http://www.w3.org/2000/svg"><text id="shown" y="20">Hello</text></svg>';

/** Media types and bodies that a browser shows as a page. */
const PAGES = [
  ['text/html', HTML],
  ['image/svg+xml', SVG],
  ['application/xml', SVG],
  ['application/xhtml+xml', XHTML],
  ['text/xml', XHTML],
];

/**
 * Creates an Ingestor that takes forms, and a Destination of the same name. Returns the URL.
 * @param {Shop} shop
 * @param {string} name
 * @param {{ timeout: string, expireAfter?: string }} times
 */
const replying = async (shop, name, { timeout, expireAfter }) => {
  const webhook = {
    auth: [{ none: {} }],
    contentTypes: ['application/x-www-form-urlencoded'],
    response: { after: name, timeout },
    reply: { fallback: { contentType: 'text/xml', body: XHTML } },
  };
  await shop.forward(name, [{ name }], { webhook, http: { expireAfter } });
  return shop.endpoint(name);
};

/**
 * @param {Page} page
 * @param {string} url
 */
const submitForm = async (page, url) => {
  await page.goto('about:blank');
  await page.setContent(`<form method="post" action="${url}"><button name="text" value="hello">Send</button></form>`);
  await page.getByRole('button').click();
};

/**
 * @param {Page} page
 * @param {string} url
 * @param {string} body
 */
const assertDownloads = async (page, url, body) => {
  const [download] = await Promise.all([page.waitForEvent('download'), submitForm(page, url)]);
  assert.equal(await text(await download.createReadStream()), body);
  assert.deepEqual([page.url(), await page.locator('#shown').count()], ['about:blank', 0]);
};

/** @type {Step} */
const showsNoReplyAsAPage = async (page, shop) => {
  const url = await replying(shop, 'pages', { timeout: '10s' });
  for (const [type, markup] of PAGES) {
    // The comment tells the reply from the fallback.
    const body = `${markup}<!-- ${type} -->`;
    const headers = { 'content-type': type, 'content-disposition': 'inline' };
    shop.answer = path => (path === '/pages' ? [200, body, headers] : [503, 'down']);
    // Without the gateway it is a page.
    await submitForm(page, `http://${shop.host}/pages`);
    await page.locator('#shown').waitFor();
    // XML passes. The others are withheld, so the browser gets the fallback.
    await assertDownloads(page, url, type.endsWith('/xml') ? body : XHTML);
  }
};

/** @type {Step} */
const showsNoFallbackAsAPage = async (page, shop) => {
  shop.answer = () => [503, 'down'];
  await assertDownloads(page, await replying(shop, 'deploys', { timeout: '1s', expireAfter: '5s' }), XHTML);
};

/** @type {Step} */
const saysWhatTheSenderGot = async (page, shop) => {
  const post = (/** @type {string} */ url, /** @type {Record<string, string>} */ form) =>
    fetch(url, { method: 'POST', body: new URLSearchParams(form) });
  await post(await replying(shop, 'slow', { timeout: '1s' }), { case: 'was-missed' });
  shop.answer = (path, body) => [
    path === '/deploys' ? 503 : 200,
    body.includes('withheld') ? 'x'.repeat(300_000) : 'ok',
  ];
  const url = await shop.endpoint('pages');
  await post(url, { case: 'was-withheld' });
  await post(url, { case: 'was-passed', text: 'grüße & <b>more</b>', payload: '{"user":{"id":"U 1"}}' });
  await open(page, await shop.ui(), '/n/shop/events');
  await page.getByText(`${PAGES.length + 4} events.`).waitFor();
  const event = page.getByRole('article');
  for (const [name, sentence] of [
    ['was-missed', 'This reply came too late. The sender got the fallback'],
    ['was-withheld', 'This reply was withheld, so the sender got the fallback.'],
    ['was-passed', 'The sender got this reply.'],
  ]) {
    await page.getByRole('textbox', { name: 'Text in the body' }).fill(name);
    await page.keyboard.press('Enter');
    await page.locator('.polled[aria-busy=false]').getByText('1 event.').waitFor();
    await page.locator(`.events a[href*=${name}]`).click();
    await event.getByText(sentence).waitFor();
  }
  const values = await event.locator('.form dd').allInnerTexts();
  assert.deepEqual(values, ['was-passed', 'grüße & <b>more</b>', JSON.stringify({ user: { id: 'U 1' } }, null, 2)]);
  assert.deepEqual(await lookAt(page, 'reply'), []);
};

/** @type {Step} */
const retriesAnExpiredEventOnlyByItself = async (page, shop) => {
  const hasArrived = () => shop.received.some(({ path }) => path === '/deploys');
  await visit(page, '/n/shop/events#tab=failed');
  await page.getByText('Given up: Expired.').waitFor();
  shop.answer = () => [200, 'ok'];
  await page.getByRole('button', { name: 'Retry all' }).click();
  await page
    .getByRole('dialog', { name: 'Found nothing to retry' })
    .getByText(/1 event left out.*expire/)
    .waitFor();
  await page.getByRole('button', { name: 'Close' }).click();
  await page.getByRole('button', { name: 'Retry now' }).click();
  assert.ok(!hasArrived());
  await page.getByRole('dialog').getByRole('button', { name: 'Retry 1 event' }).click();
  await until('the expired event', async () => hasArrived());
};

await Shop.run(shop =>
  withPage(async page => {
    await showsNoFallbackAsAPage(page, shop);
    await showsNoReplyAsAPage(page, shop);

    await saysWhatTheSenderGot(page, shop);
    await retriesAnExpiredEventOnlyByItself(page, shop);
  }),
);
