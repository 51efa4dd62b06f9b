// A team follows the first steps in `zen-fabric ui`, and meets an outage. An administrator watches the fleet of `dev`.
//
//   node overview.mjs MODULES PROGRAM
//
// It needs kubectl.

import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { assertAccessible, go, lookAt, open, visit, withPage } from './browser.mjs';
import { Shop, shell, stripeEvent, until } from './shop.mjs';

/**
 * @import { Page } from 'playwright-core'
 * @typedef {(page: Page, shop: Shop) => Promise<void>} Step
 */

/** Two names that differ only at their ends. */
const BILLING = 'payments-reconciliation-service-europe-west-primary';
const LEDGER = 'payments-reconciliation-service-europe-west-secondary';

const PAGER = 'pager-of-the-payments-on-call-rotation';

/** @type {(page: Page, what: string) => Promise<void>} */
const assertLaidOut = async (page, what) => assert.deepEqual(await lookAt(page, what), []);

/** @type {(page: Page, name: string) => import('playwright-core').Locator} */
const rowOf = (page, name) => page.locator('.flow-target', { hasText: name });

/**
 * Runs the commands of a first step, as a user who pastes them and puts in the URL of their service.
 * @type {(page: Page, shop: Shop, title: string) => Promise<unknown>}
 */
const paste = async (page, shop, title) => {
  const shown = await page.locator('.start li', { hasText: title }).locator('pre').allInnerTexts();
  const command = shown.join('\n').replace(/--to \S+/, `--to http://${shop.host}/stripe`);
  return shell(command, { cwd: shop.data, env: { ...process.env, KUBECACHEDIR: join(shop.data, 'kubectl') } });
};

/** @type {Step} */
const keepsTheFirstStepsUntilADelivery = async (page, shop) => {
  await open(page, await shop.ui(), '/n/shop');
  await page.getByRole('heading', { name: 'No events in shop yet' }).waitFor();
  await assertAccessible(page, 'start');
  await writeFile(join(shop.data, 'secret.txt'), 'whsec_of_the_first_steps');
  await paste(page, shop, 'Create an Ingestor and a Destination');
  await paste(page, shop, 'Create the Secret');
  await paste(page, shop, 'Apply the file');
  await shop.sendStripe('stripe', {}, { secret: 'another secret', expected: 401 });
  await page.locator('.start').getByText('A request was refused as ').waitFor();
  await page.getByRole('row', { name: /bad_signature \d+ requests? to stripe/ }).waitFor();
  await assertLaidOut(page, 'start-refused');
  await writeFile(join(shop.data, 'secret.txt'), 'forgotten');
  await paste(page, shop, 'Send a test event');
  await page.locator('.start').waitFor({ state: 'detached' });
  const requests = page.getByRole('img', { name: /^Incoming events: 1 accepted/ });
  await requests.getByText('No data').waitFor();
  await page.getByRole('img', { name: /^Delivery attempts: 1 sent/ }).waitFor();
};

/** @type {Step} */
const leadsFromTheFirstPageToAFailingDestination = async (page, shop) => {
  shop.answer = path => (path === `/${BILLING}` ? [503, 'database is read-only'] : [204, '']);
  await shop.forward('orders-of-the-european-storefronts', [{ name: BILLING }, { name: LEDGER }]);
  await shop.create('Destination', PAGER, { slack: { secretRef: { name: 'none' } } });
  const send = (/** @type {string} */ id, headers = {}) =>
    shop.sendStripe('orders-of-the-european-storefronts', stripeEvent(id, 'invoice.paid', {}), { headers });
  await send('evt_1');
  // An event that has passed three Destinations becomes a dead letter at once.
  await send('evt_2', { 'zen-hops': '3' });
  await shop.sendSampleScan();
  await go(page, 'Problems');
  const outage = page.locator('.problem.is-failure', { hasText: `Destination ${BILLING}` });
  await outage.getByText(/DestinationBehind.*503/).waitFor();
  await page.locator('.problem code', { hasText: 'zen-fabric retry --failed' }).waitFor();
  await page
    .locator('.problem.is-proposal')
    .getByRole('link', { name: /^Review: Remediation demo\// })
    .waitFor();
  assert.equal(await outage.count(), 1);
  assert.doesNotMatch(await page.locator('main').innerText(), /`|database is read-only/);
  await assertAccessible(page, 'problems');

  await outage.getByRole('link').press('Enter');
  const destination = page.getByRole('article', { name: 'Open Destination' });
  await destination.getByText('Failing', { exact: true }).waitFor();
  assert.ok(page.url().endsWith(`/n/shop/destinations/${BILLING}`));
  await page.getByText(`The charts show only the deliveries to ${BILLING}`).waitFor();
  await page.getByRole('img', { name: /^Delivery attempts: 0 sent/ }).waitFor();
  await assertAccessible(page, 'destination');
  await page.getByRole('link', { name: 'Show all', exact: true }).click();
  await destination.waitFor({ state: 'detached' });
  await page.getByRole('img', { name: /^Delivery attempts: 2 sent/ }).waitFor();
  await page.getByRole('link', { name: /Dead letters\s*\d+\s*not yet retried/ }).waitFor();
  await assertLaidOut(page, 'overview');
};

/** @type {Step} */
const tellsDestinationsApartOnALaptop = async page => {
  await page.setViewportSize({ width: 1280, height: 800 });
  for (const name of [BILLING, LEDGER]) {
    const title = await rowOf(page, name).getByRole('link', { name }).boundingBox();
    const button = await page.getByRole('button', { name: `Suspend ${name}` }).boundingBox();
    assert.ok(title && title.width > 280, `${name} has room`);
    assert.ok(button && Math.abs(button.y - title.y) < 30, 'the button stands beside its name');
  }
  await page.getByRole('button', { name: `Suspend ${LEDGER}` }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Suspend' }).click();
  await rowOf(page, LEDGER).getByText('Suspended').waitFor();
  await rowOf(page, LEDGER).getByRole('button', { name: 'Resume' }).waitFor();
};

/** @type {Step} */
const opensADestinationForNotifications = async page => {
  await visit(page, `/n/shop/destinations/${PAGER}`);
  await page.getByRole('article').getByText('SecretMissing: there is no Secret shop/none').waitFor();
  await visit(page, '/n/shop/destinations/gone');
  await page.getByText('No Destination gone is listed in shop').waitFor();
};

/** @type {Step} */
const showsATakeoverAndThenNothingGreen = async (page, shop) => {
  await page.goto(shop.sample.link);
  await go(page, 'Fleet');
  await page.getByText('all 1024 buckets have a running core').waitFor();
  const [core] = await shop.cores();
  process.kill(core.pid, 'SIGKILL');
  await page.getByText(new RegExp(`${core.name}.* after \\d+ ms`)).waitFor();
  await assertAccessible(page, 'fleet');

  const cores = await until('the new core', async () => {
    const all = await shop.cores();
    return all.length === 2 && all.every(it => it.pid !== core.pid) ? all : null;
  });
  try {
    for (const { pid } of cores) process.kill(pid, 'SIGSTOP');
    await page.getByRole('heading', { name: 'No core leads' }).waitFor();
    await visit(page, '/n/shop');
    await page.getByRole('heading', { name: 'States are unknown' }).waitFor();
    await rowOf(page, BILLING).getByText('Unknown').waitFor();
    assert.equal(await page.locator('main .green').count(), 0);
    await assertLaidOut(page, 'without-core');
  } finally {
    for (const { pid } of cores) process.kill(pid, 'SIGCONT');
  }
};

await Shop.run(
  shop =>
    withPage(async page => {
      await keepsTheFirstStepsUntilADelivery(page, shop);
      await leadsFromTheFirstPageToAFailingDestination(page, shop);
      await tellsDestinationsApartOnALaptop(page, shop);
      await opensADestinationForNotifications(page, shop);
      await showsATakeoverAndThenNothingGreen(page, shop);
    }),
  ['--replicas=2', '--sample-events'],
);
