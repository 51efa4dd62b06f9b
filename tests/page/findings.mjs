// A security team looks at the sample scan, in the page of `dev` and in `zen-fabric ui`.
//
//   node findings.mjs MODULES PROGRAM
//
// It runs in the repository's root, with kubectl on the PATH.

import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';

import { assertAccessible, go, withPage } from './browser.mjs';
import { Shop, program, shell, until } from './shop.mjs';
import { recordAnswers } from './types.mjs';

/**
 * @import { Locator, Page } from 'playwright-core'
 * @typedef {(page: Page, shop: Shop) => Promise<void>} Step
 */

/**
 * @param {Page} page
 * @param {Locator} expected
 */
const refreshUntil = (page, expected) =>
  until(String(expected), async () => {
    await page.getByRole('button', { name: 'Refresh' }).click();
    await page
      .locator('.findings:visible')
      .getByText(/^(Listed|Tried) /)
      .waitFor();
    return expected.isVisible();
  });

/** @type {Step} */
const findsOneCveInTheSampleScan = async (page, shop) => {
  await shop.sendSampleScan();
  await page.goto(shop.sample.link);
  await go(page, 'Observations');
  const total = (/** @type {string} */ text) => page.locator('.foot').getByText(text, { exact: true });
  // Three are the sample's pushes, and one announces the proposal.
  await refreshUntil(page, total('22 Observations'));
  await assertAccessible(page, 'observations');

  await page.getByRole('group', { name: 'Source' }).getByRole('link', { name: 'trivy' }).click();
  await total('10 Observations').waitFor();
  await page.getByRole('button', { name: 'By finding' }).click();
  await total('4 findings').waitFor();
  await page.getByRole('link', { name: /CVE-2023-44487.*4 resources/ }).click();
  await total('4 Observations').waitFor();
  await page.getByRole('group', { name: 'Namespace' }).getByRole('link', { name: 'billing' }).click();
  await total('1 Observation').waitFor();
  await page.locator('a.finding').click();
  await page.getByRole('article').getByText('0.17.0').waitFor();
  await assertAccessible(page, 'observation');
  await page.keyboard.press('Escape');
  await page.getByRole('article').waitFor({ state: 'hidden' });

  await go(page, 'Observations');
  await total('22 Observations').waitFor();
  await page.locator('.severities').getByRole('link', { name: 'critical' }).click();
  await total('3 Observations').waitFor();
  await page.keyboard.press('/');
  await page.keyboard.type('LOG4J indexer\n');
  await total('1 Observation').waitFor();
};

/** @type {Step} */
const approvesAndUndoesWithTheShownCommands = async page => {
  await go(page, 'Overview');
  await page.getByRole('heading', { name: '1 open proposal' }).waitFor();
  await page.getByRole('link', { name: 'Show proposals' }).click();
  await page.getByRole('link', { name: /must not be public.*expires in 2[34] h/ }).click();
  const open = page.getByRole('article');
  await open.getByText('+ "internal"').waitFor();
  await assertAccessible(page, 'remediation');
  for (const [title, phase] of [
    ['To approve it', 'Succeeded'],
    ['To undo it', 'Undone'],
  ]) {
    const command = await open.locator('section', { hasText: title }).locator('pre').innerText();
    await shell(`${command.replace('zen-fabric', `'${program}'`)} --yes`);
    await refreshUntil(page, open.locator('.badge', { hasText: phase }));
  }
};

/** @param {Page} page */
const tellsWhatIsOpenFromWhatHasEnded = async page => {
  const total = (/** @type {number} */ count) =>
    page.locator('.foot').getByText(`${count} Observations`, { exact: true });
  await go(page, 'Observations');
  // The proposal has ended, and its success and its undo are plain events.
  await refreshUntil(page, total(23));
  await page.getByRole('button', { name: 'Open', exact: true }).click();
  await total(18).waitFor();
  await page.getByRole('button', { name: 'All', exact: true }).click();
  await total(24).waitFor();
  await page.locator('a.finding', { hasText: 'decided' }).click();
  await page.getByRole('article').getByText('Decided: it was approved or denied').waitFor();
  await assertAccessible(page, 'ended-observation');
};

/**
 * The tests in Rust check how the server gets to these answers.
 * @param {Page} page
 */
const showsFullRulesAndRefusedLists = async page => {
  await page.route('**/ui/rules?*', async route => {
    const json = await (await route.fetch()).json();
    Object.assign(json.found.rows[0], { limit: '20 remediations are open', missed: 9 });
    await route.fulfill({ json });
  });
  await go(page, 'Overview');
  await page.locator('#overview').getByText('It has missed 9 alerts').waitFor();
  await go(page, 'Remediations');
  await page.getByText('9 missed').waitFor();
  await assertAccessible(page, 'full-rule');

  await page.route('**/ui/remediations?*', route => {
    const listing = { state: 'forbidden', beganAt: Date.now(), listed: 0, remaining: null, problem: '403 Forbidden' };
    return route.fulfill({ json: { listing, found: { phases: {}, total: 0, rows: [] } } });
  });
  await refreshUntil(page, page.getByText('You may not list remediations in demo'));
  assert.equal(await page.getByText('No remediations').count(), 0);
  await page.unrouteAll({ behavior: 'wait' });
};

/** @type {Step} */
const worksWithoutGatewaysAndKeepsTextAsText = async (page, shop) => {
  // Without this token, the command reaches the API server, but no gateway.
  await rm(join(shop.data, 'admin-token'));
  await page.goto(await shop.ui());
  await page.getByText('No Observations in shop').waitFor();
  assert.equal(await page.getByRole('link', { name: 'Events' }).count(), 0);
  const hostile = '<img src=x onerror=alert(1)>\u001b[2J';
  const spec = { source: 'falco', category: 'security', eventType: 'alert', detectedAt: '2026-03-01T10:00:00Z' };
  for (let number = 0; number < 100; number += 1)
    await shop.create('Observation', `alert-${number}`, { ...spec, severity: 'high' });
  await shop.create('Observation', 'hostile', { ...spec, severity: 'low', details: { id: 7, summary: hostile } });
  await refreshUntil(page, page.getByText('1 to 100 of 101 Observations'));
  await page.getByRole('link', { name: 'Next' }).click();
  await page.getByRole('link', { name: 'onerror' }).click();
  await page.getByRole('article').getByText('<img src=x onerror=alert(1)>\\u001b[2J').waitFor();
  await go(page, 'Overview');
  await page.getByText('This page has started without gateways').waitFor();
};

await Shop.run(
  shop =>
    withPage(async page => {
      const checkTypes = recordAnswers(page);
      await findsOneCveInTheSampleScan(page, shop);
      await approvesAndUndoesWithTheShownCommands(page, shop);
      await tellsWhatIsOpenFromWhatHasEnded(page);
      await showsFullRulesAndRefusedLists(page);
      await worksWithoutGatewaysAndKeepsTextAsText(page, shop);
      await checkTypes(['/ui/observations', '/ui/observation', '/ui/remediations', '/ui/remediation', '/ui/rules']);
    }),
  ['--sample-events', '--replicas=1'],
);
