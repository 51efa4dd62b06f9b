// An administrator uses the page of a gateway's admin port.
//
//   node admin.mjs MODULES PROGRAM

import assert from 'node:assert/strict';

import { assertAccessible, go, withPage } from './browser.mjs';
import { opensASecondTab, retriesEvents } from './both.mjs';
import { Shop } from './shop.mjs';
import { recordAnswers } from './types.mjs';

/** @typedef {(page: import('playwright-core').Page, shop: Shop) => Promise<void>} Step */

/** @type {Step} */
const showsAnObservation = async (page, shop) => {
  await page.goto(shop.sample.link);
  await page.getByText('No events in demo yet').waitFor();
  await shop.push({ ref: 'refs/heads/main', repository: { full_name: 'octo/hello' } });
  await page.getByText('1 accepted · 0 refused · kept for 7d').waitFor();
  await go(page, 'Events');
  await page.getByRole('row', { name: /push.*observations sent/ }).click();
  await page.getByRole('article').getByText('"octo/hello"').waitFor();
};

/** @type {Step} */
const triesAMapping = async page => {
  await page.getByRole('link', { name: 'Try a mapping' }).click();
  await page.getByText('This mapping processes the event. It is the mapping in force.').waitFor();
  const editor = page.getByRole('textbox', { name: 'Mapping as YAML' });
  const mapping = await editor.inputValue();
  const values = await page.locator('#values li').allInnerTexts();
  const beside = mapping.split('\n').map((line, index) => `${line.trim()} ${values[index]}`);
  assert.ok(beside.includes('value: operations operations'), beside.join('\n'));
  assert.ok(
    !values.some(value => value === '604800' || value.startsWith('{')),
    'the TTL and whole objects have no line',
  );

  await editor.fill(mapping.replace(/severity:\n[^]*?(?=\n  \w)/, 'severity:\n    value: high'));
  await page.locator('#result').getByText('severity: high').waitFor();
  await editor.fill(`${mapping.replace(/^filters:.*\n(?:[ -].*\n)*/m, '')}filters: [{ name: none, keepIf: 'false' }]`);
  await page.locator('.notice.bad').getByText('This mapping drops the event.').waitFor();
  await editor.fill(mapping.replace('severity:', 'severty:'));
  await page.getByText('This mapping can’t be used yet.').waitFor();
  await assertAccessible(page, 'mapping-mistake');
  await page.getByRole('button', { name: 'Back to the mapping in force' }).click();
  await page.getByText('It is the mapping in force.').waitFor();
  await assertAccessible(page, 'mapping');
};

/** @type {Step} */
const offersAllNamespaces = async (page, shop) => {
  await shop.forward('stripe', [{ name: 'billing' }]);
  await go(page, 'Objects');
  await page.locator('.line', { hasText: 'shop/billing' }).getByText('Ready').waitFor();
  await assertAccessible(page, 'objects');
  await page.getByRole('combobox', { name: 'Namespace' }).selectOption('shop');
  await go(page, 'Mapping');
  await page.getByText('No Ingestor of shop has a mapping').waitFor();
};

/** @type {Step} */
const showsATakeover = async (page, shop) => {
  await go(page, 'Fleet');
  await page.getByText('Every bucket has an owner').waitFor();
  const [core] = await shop.cores();
  process.kill(core.pid, 'SIGKILL');
  await page.getByText(new RegExp(`${core.name}.* after \\d+ ms`)).waitFor();
  await assertAccessible(page, 'fleet');
};

await Shop.run(shop =>
  withPage(async page => {
    const checkTypes = recordAnswers(page);
    const steps = [
      showsAnObservation,
      triesAMapping,
      offersAllNamespaces,
      retriesEvents,
      opensASecondTab,
      showsATakeover,
    ];
    for (const step of steps) await step(page, shop);
    await checkTypes(['/ui/context', '/page/try', '/page/objects', '/page/fleet']);
  }),
);
