// Somebody on call follows a message's link on a phone, and decides on a remediation.
//
//   node approval.mjs MODULES PROGRAM

import assert from 'node:assert/strict';

import { assertAccessible, withPage } from './browser.mjs';
import { Shop, until } from './shop.mjs';

/** @import { Locator, Page } from 'playwright-core' */

const PHONE = { viewport: { width: 390, height: 844 }, hasTouch: true };
const NAME = 'quarantine-the-checkout-service-of-the-european-shop-7f9c2d41b8';
const REMEDIATIONS = '/apis/zen.watcher.io/v1/namespaces/shop/zenagentremediations';

/**
 * Creates a remediation of the ConfigMap, and waits until a core has planned it.
 * @param {Shop} shop
 * @param {string} name
 * @param {object} action
 */
const propose = async (shop, name, action) => {
  const target = { apiVersion: 'v1', kind: 'ConfigMap', name: 'colors' };
  await shop.create('ZenAgentRemediation', name, { target, action });
  await until(`the plan of ${name}`, async () => (await statusOf(shop, name)).phase === 'Proposed');
};

/**
 * @param {Shop} shop
 * @param {string} name
 */
const statusOf = async (shop, name) => (await shop.kube('GET', `${REMEDIATIONS}/${name}`)).status;

/** @param {Shop} shop */
const doorOf = async shop => (await shop.kube('GET', '/api/v1/namespaces/shop/configmaps/colors')).data.door;

/**
 * @param {Page | Locator} within
 * @param {string} name
 */
const button = (within, name) => within.getByRole('button', { name, exact: true });

/**
 * Taps a button where it is. It fails if that would take scrolling.
 * @param {Locator} target
 */
const tap = async target => {
  const box = await target.boundingBox();
  assert.ok(box && box.y >= 0 && box.y + box.height <= PHONE.viewport.height, `${target} is at ${box?.y}`);
  await target.tap();
};

/**
 * @param {Page} page
 * @param {Shop} shop
 * @param {string} name
 */
const followLink = (page, shop, name) => page.goto(new URL(`/n/shop/remediations/${name}`, shop.sample.link).href);

/** @type {(page: Page, shop: Shop) => Promise<void>} */
const approvesWithTwoTapsAndUndoes = async (page, shop) => {
  await propose(shop, NAME, { patch: 'data: { door: green }' });
  await followLink(page, shop, NAME);
  const [panel, dialog] = [page.getByRole('article'), page.getByRole('dialog')];
  await panel.getByText('/data/door').waitFor();
  assert.doesNotMatch(await panel.innerText(), /green/);

  await tap(button(panel, 'Approve…'));
  await dialog.getByText(`${NAME} patches ConfigMap/colors`).waitFor();
  await dialog.getByText('{"data":{"door":"green"}}').waitFor();
  await assertAccessible(page, 'approval');
  assert.equal(await doorOf(shop), 'blue');
  await tap(button(dialog, 'Approve'));
  await panel.locator('.badge', { hasText: 'Succeeded' }).waitFor();
  assert.equal(await doorOf(shop), 'green');

  await button(panel, 'Undo…').tap();
  await dialog.getByText('This restores the former values').waitFor();
  await button(dialog, 'Undo').tap();
  await panel.locator('.badge', { hasText: 'Undone' }).waitFor();
  assert.equal(await doorOf(shop), 'blue');
};

/** @type {(page: Page, shop: Shop) => Promise<void>} */
const confirmsAChangedPlanAgain = async (page, shop) => {
  await propose(shop, 'paint', { patch: 'data: { door: red }' });
  await followLink(page, shop, 'paint');
  await button(page, 'Approve…').tap();
  await shop.kube('DELETE', `${REMEDIATIONS}/paint`);
  await until('another remediation of that name', async () => {
    await propose(shop, 'paint', { patch: 'data: { door: black }' });
    return true;
  });
  const dialog = page.getByRole('dialog');
  await dialog.getByText('{"data":{"door":"red"}}').waitFor();
  await button(dialog, 'Approve').tap();
  await dialog.getByText('was deleted and created again').waitFor();
  await dialog.getByText('{"data":{"door":"black"}}').waitFor();
  assert.equal((await shop.kube('GET', `${REMEDIATIONS}/paint`)).spec.approval, undefined);
  await button(dialog, 'Approve').tap();
  await until('the new plan is carried out', async () => (await doorOf(shop)) === 'black');
};

/** @type {(page: Page, shop: Shop) => Promise<void>} */
const deniesADeletionByKeyboardAndLosesTheAnswer = async (page, shop) => {
  await propose(shop, 'remove', { delete: {} });
  await followLink(page, shop, 'remove');
  await page.getByText("A deletion can't be undone.").waitFor();
  await page.route('**/decision', async route => {
    await route.fetch();
    await route.abort();
  });
  await button(page, 'Deny…').press('Enter');
  await page.getByRole('dialog').waitFor();
  await page.keyboard.press('Tab');
  await page.keyboard.press('Enter');
  await page.getByText('The decision may have been recorded').waitFor();
  await page.getByRole('article').locator('.badge', { hasText: 'Denied' }).waitFor();
};

await Shop.run(
  shop =>
    withPage(async page => {
      const colors = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'colors' }, data: { door: 'blue' } };
      await shop.kube('POST', '/api/v1/namespaces/shop/configmaps', colors);
      // That stands for the login.
      await page.goto(shop.sample.link);
      await page.getByRole('heading', { level: 1 }).waitFor();
      await approvesWithTwoTapsAndUndoes(page, shop);
      await confirmsAChangedPlanAgain(page, shop);
      await deniesADeletionByKeyboardAndLosesTheAnswer(page, shop);
    }, PHONE),
  ['--replicas=1'],
);
