// Takes the manual's pictures of the console.
//
//   node picture.mjs MODULES PROGRAM FOLDER
//
// It runs in the repository's root, with kubectl on the PATH.

import { delimiter, dirname, join, resolve } from 'node:path';

import { go, open, withPage } from './browser.mjs';
import { Shop, program, stripeEvent } from './shop.mjs';

/**
 * @import { Page } from 'playwright-core'
 * @typedef {(page: Page, shop: Shop) => Promise<void>} Step
 */

const folder = process.argv[4] ?? '';

const TYPES = [
  'customer.created',
  'payment_method.attached',
  'invoice.finalized',
  'payment_intent.created',
  'payment_intent.succeeded',
  'invoice.paid',
  'customer.updated',
  'refund.created',
  'charge.refunded',
  'invoice.created',
  'charge.succeeded',
  'payout.paid',
];

/**
 * @param {Shop} shop
 * @param {number} firstId
 */
const sendEachType = async (shop, firstId) => {
  for (const [index, type] of TYPES.entries()) {
    await shop.sendStripe('stripe', stripeEvent(`evt_${firstId + index}`, type, { customer: 'cus_204', amount: 9380 }));
  }
};

/**
 * @param {Page} page
 * @param {string} file
 * @param {{ width: number, height: number }} size
 */
const takePicture = async (page, file, size) => {
  await page.setViewportSize(size);
  await page.mouse.move(0, 0);
  await page.locator('[aria-busy=true]').first().waitFor({ state: 'detached' });
  await page.screenshot({ path: join(folder, file) });
};

/** @type {Step} */
const showRetriedEvent = async (page, shop) => {
  let failures = 0;
  shop.answer = (path, body) => {
    if (path === '/ledger') return [204, ''];
    const fails = body.includes('payment_intent.succeeded') && failures++ === 0;
    return fails ? [503, 'upstream is restarting'] : [200, '{"received":true}'];
  };
  await shop.forward('stripe', [{ name: 'billing', when: "!body.type.startsWith('customer.')" }, { name: 'ledger' }]);
  await sendEachType(shop, 1041);
  await open(page, shop.sample.link, '/n/shop/events');
  await page.getByRole('row', { name: /2 attempts/ }).click();
  await page.getByRole('article').getByText('upstream is restarting').waitFor();
};

/** @type {Step} */
const showOutage = async (page, shop) => {
  shop.answer = path => (path === '/billing' ? [503, 'database is read-only'] : [204, '']);
  await sendEachType(shop, 1101);
  await go(page, 'Overview');
  await page.getByRole('link', { name: 'Show the Destination' }).waitFor();
  await page.getByRole('link', { name: 'Waiting 10 right now' }).waitFor();
};

/** @type {Step} */
const showFindings = async (page, shop) => {
  await shop.sendSampleScan();
  await page.getByRole('combobox', { name: 'Namespace' }).selectOption('demo');
  await page.getByRole('link', { name: 'Review' }).waitFor();
  await go(page, 'Observations');
  await page.locator('.foot').getByText('22 Observations', { exact: true }).waitFor();
};

/** @param {Page} page */
const showProposal = async page => {
  await go(page, 'Remediations');
  await page.getByRole('row', { name: /must not be public.*expires in/ }).click();
  await page.getByRole('article').getByText('+ "internal"').waitFor();
  // The rule's status counts the proposal a little later.
  await page
    .getByRole('table', { name: /rules/i })
    .getByRole('cell', { name: /^(Made )?1$/ })
    .waitFor();
};

// The page's commands name a program that isn't on the PATH by its whole path.
process.env.PATH = dirname(resolve(program)) + delimiter + process.env.PATH;

await Shop.run(
  shop =>
    withPage(async page => {
      await showRetriedEvent(page, shop);
      await takePicture(page, 'page.png', { width: 1440, height: 1000 });
      await showOutage(page, shop);
      await takePicture(page, 'outage.png', { width: 1440, height: 840 });
      await showFindings(page, shop);
      await takePicture(page, 'findings.png', { width: 1440, height: 766 });
      await showProposal(page);
      await takePicture(page, 'proposal.png', { width: 1440, height: 562 });
    }),
  ['--sample-events', '--replicas=1'],
);
