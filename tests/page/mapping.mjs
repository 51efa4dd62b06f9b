// A developer tries changed mappings, and retries the dead letters that a corrected one processes.
//
//   node mapping.mjs MODULES PROGRAM

import assert from 'node:assert/strict';

import { assertAccessible, lookAt, open, visit, withPage } from './browser.mjs';
import { Shop, stripeEvent } from './shop.mjs';

/**
 * @import { Page } from 'playwright-core'
 * @typedef {(page: Page, shop: Shop) => Promise<void>} Step
 */

const DISPUTES = 'disputes-of-the-european-marketplace-with-a-long-name';

/** @param {Page} page */
const editorOf = page => page.getByRole('textbox', { name: 'Mapping as YAML' });

/** @param {string} expression */
const normalize = expression => ({
  category: { value: 'operations' },
  severity: { expression },
  eventType: { expression: 'body.type' },
  resource: { name: { expression: 'body.data.object.charge' } },
});

/** @type {Step} */
const showsTheValueOfEachLine = async (page, shop) => {
  await open(page, shop.sample.link, '/n/shop/mapping');
  await page.getByText('No Ingestor of shop has a mapping').waitFor();
  await shop.push({ ref: 'refs/heads/main', repository: { full_name: 'octo/hello' } });
  await visit(page, '/n/demo/mapping');
  await page.getByText('This mapping processes the event. It is the mapping in force.').waitFor();
  const values = await page.getByRole('list', { name: 'Value of each line' }).locator('li').allInnerTexts();
  const lines = (await editorOf(page).inputValue()).split('\n');
  const beside = lines.map((line, index) => `${line.trim()} ${values[index]}`);
  assert.ok(beside.includes('value: operations operations'), beside.join('\n'));
  assert.ok(
    !values.some(value => value === '604800' || value.startsWith('{')),
    'the TTL and whole objects have no line',
  );
  await page.setViewportSize({ width: 1280, height: 800 });
  const box = await page.getByRole('list', { name: 'Value of each line' }).boundingBox();
  assert.ok(box && box.width >= 380, 'on a laptop, a value has room for 45 characters');
  await assertAccessible(page, 'mapping');
};

/** @type {Step} */
const triesEachEdit = async page => {
  const editor = editorOf(page);
  const mapping = await editor.inputValue();
  await editor.fill(mapping.replace(/severity:\n[^]*?(?=\n  \w)/, 'severity:\n    value: high'));
  await page.getByRole('region', { name: 'Observation' }).getByText('severity: high').waitFor();
  const unfiltered = mapping.replace(/^filters:.*\n(?:[ -].*\n)*/m, '');
  await editor.fill(`${unfiltered}filters: [{ name: none, keepIf: 'false' }]`);
  await page.locator('.notice.is-red').getByText('This mapping drops the event.').waitFor();
  await editor.fill(`${unfiltered}filters:\n- name: none`);
  await page.getByText('This mapping can’t be used yet.').waitFor();
  await page.getByText(`Line ${unfiltered.split('\n').length + 1}: filters[0]: missing field keepIf`).waitFor();
  assert.deepEqual(await lookAt(page, 'mapping-mistake'), []);
  await page.getByRole('button', { name: 'Back to the mapping in force' }).click();
  await page.getByText('It is the mapping in force.').waitFor();
  assert.equal(await editor.inputValue(), mapping);
};

/** @type {Step} */
const keepsAnEdit = async (page, shop) => {
  const source = { webhook: { auth: [{ stripe: { secretRef: { name: 'stripe' } } }] } };
  for (const name of [DISPUTES, 'payouts']) {
    await shop.create('Ingestor', name, { source, normalize: normalize('body.level'), output: { keepFor: '1h' } });
  }
  for (const id of ['evt_1', 'evt_2']) {
    await shop.sendStripe(DISPUTES, stripeEvent(id, 'charge.dispute.created', { charge: `ch_of_${id}` }));
  }
  await visit(page, `/n/shop/mapping#ingestor=${DISPUTES}&event=evt_1`);
  await page.getByText('This mapping fails on 2 of 2 events.').waitFor();
  const edited = (await editorOf(page).inputValue()).replace('body.level', "body.?level.orValue('low')");
  await editorOf(page).fill(edited);
  await page.getByRole('region', { name: 'Observation' }).getByText('ch_of_evt_1').waitFor();
  await page.getByRole('button', { name: /^evt_2.*fails → works/ }).click();
  await page.getByRole('region', { name: 'Observation' }).getByText('ch_of_evt_2').waitFor();

  const ingestors = page.getByRole('combobox', { name: 'Ingestor' });
  await ingestors.selectOption('payouts');
  await page.getByText('There are no stored events').waitFor();
  assert.notEqual(await editorOf(page).inputValue(), edited);
  await ingestors.selectOption({ label: `${DISPUTES} (edited)` });
  await page.reload();
  await page.getByText('This mapping processes all 2 events. The mapping in force fails on 2.').waitFor();
  assert.equal(await editorOf(page).inputValue(), edited);
};

/** @type {Step} */
const retriesOnceTheEditIsApplied = async (page, shop) => {
  const spec = { normalize: normalize("body.?level.orValue('low')") };
  await shop.kube('PATCH', `/apis/zen.watcher.io/v1/namespaces/shop/ingestors/${DISPUTES}`, { spec });
  const retry = page.getByRole('button', { name: 'Retry 2 dead letters', disabled: false });
  await retry.waitFor();
  assert.deepEqual(await lookAt(page, 'mapping-retry'), []);
  await retry.click();
  await page.getByRole('dialog', { name: 'Retry 2 events?' }).getByRole('button', { name: 'Retry 2 events' }).click();
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  await page.getByRole('button', { name: /dead letter/ }).waitFor({ state: 'detached' });
};

await Shop.run(shop =>
  withPage(async page => {
    const steps = [showsTheValueOfEachLine, triesEachEdit, keepsAnEdit, retriesOnceTheEditIsApplied];
    for (const step of steps) await step(page, shop);
  }),
);
