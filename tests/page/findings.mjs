// A security team looks at the sample scan, in the console of `dev` and in `zen-fabric ui`.
//
//   node findings.mjs MODULES PROGRAM
//
// It runs in the repository's root, with kubectl on the PATH.

import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { assertAccessible, go, lookAt, open, visit, withPage } from './browser.mjs';
import { Shop, shell, stripeEvent } from './shop.mjs';

/**
 * @import { Page } from 'playwright-core'
 * @typedef {(page: Page, shop: Shop) => Promise<void>} Step
 */

/**
 * Waits until the list's foot has this text.
 * @param {Page} page
 * @param {string} text
 */
const listed = (page, text) => page.locator('.foot').getByText(text, { exact: true }).waitFor();

/**
 * @param {Page} page
 * @param {string} name
 */
const choose = (page, name) => page.getByRole('button', { name, exact: true }).click();

/**
 * Runs a command that the page shows, in another folder.
 * @param {Shop} shop
 * @param {string} command
 */
const paste = (shop, command) =>
  shell(command, { cwd: tmpdir(), env: { ...process.env, KUBECACHEDIR: join(shop.data, 'kubectl') } });

/** @type {Step} */
const findsOneCveInTheSampleScan = async (page, shop) => {
  await shop.sendSampleScan();
  await open(page, shop.sample.link, '/n/demo/observations');
  // Three are the sample's pushes, and one announces the proposal.
  await listed(page, '22 Observations');
  await page.getByText('The sources of 18 open findings show no fixes').waitFor();
  await assertAccessible(page, 'observations');

  await page.getByRole('group', { name: 'Source' }).getByRole('link', { name: 'trivy' }).click();
  await listed(page, '10 Observations');
  await choose(page, 'By finding');
  await listed(page, '4 findings');
  await page.getByRole('row', { name: /CVE-2023-44487.*4 resources/ }).click();
  await listed(page, '4 Observations');
  await page.getByRole('group', { name: 'Namespace' }).getByRole('link', { name: 'billing' }).click();
  await listed(page, '1 Observation');
  await page.locator('a.opens').click();
  const panel = page.getByRole('article');
  await panel.getByText('0.17.0').waitFor();
  await assertAccessible(page, 'observation');
  assert.match((await paste(shop, await panel.locator('pre').innerText())).stdout, /fixedVersion: 0.17.0/);
  await page.keyboard.press('Escape');
  await panel.waitFor({ state: 'hidden' });
};

/** @param {Page} page */
const filtersByKeyboardAndUsesTypedText = async page => {
  /** @type {string[]} */
  const urls = [];
  page.on('request', request => urls.push(request.url()));
  await go(page, 'Observations');
  await listed(page, '22 Observations');
  const critical = page.getByRole('group', { name: 'Severity' }).getByRole('link', { name: 'critical' });
  await critical.press('Enter');
  await listed(page, '3 Observations');
  assert.ok(await critical.evaluate(link => link === document.activeElement));
  await page.keyboard.press('/');
  await page.keyboard.type('LOG4J indexer\n');
  await listed(page, '1 Observation');

  await page.getByLabel('Search Observations').fill('log4j');
  await choose(page, 'Newest');
  await listed(page, '2 Observations');
  await page.getByRole('button', { name: 'Newest', pressed: true }).waitFor();
  assert.doesNotMatch(urls.join(), /log4j/i);
};

/** @type {Step} */
const followsAProposalAndPastesItsCommands = async (page, shop) => {
  await go(page, 'Observations');
  await page.getByRole('row', { name: 'remediation_proposed' }).click();
  await page.getByRole('link', { name: 'Show the remediation' }).click();
  await page.getByRole('row', { name: /must not be public.*expires in 2[34] h/ }).waitFor();
  const panel = page.getByRole('article');
  await panel.getByText('+ "internal"').waitFor();
  await assertAccessible(page, 'remediation');

  await panel.getByRole('link', { name: 'Show the Observation' }).click();
  await listed(page, '1 Observation');
  await page.getByRole('row', { name: 'Settings must not be public' }).waitFor();
  await page.goBack();
  for (const phase of ['Succeeded', 'Undone']) {
    await paste(shop, `${await panel.locator('.code pre').first().innerText()} --yes`);
    await panel.locator('.badge', { hasText: phase }).waitFor();
  }
};

/** @type {Step} */
const tellsWhatIsOpenFromWhatHasEnded = async (page, shop) => {
  await go(page, 'Observations');
  // The proposal has ended, and its success and its undo are plain events.
  await listed(page, '23 Observations');
  await choose(page, 'Open');
  const kubectl = `kubectl --kubeconfig '${join(shop.data, 'kubeconfig')}' -n demo`;
  const { stdout } = await paste(shop, `${kubectl} get obs -o name --field-selector spec.lifecycle.state=Open`);
  await listed(page, `${stdout.trim().split('\n').length} Observations`);
  await choose(page, 'All');
  await listed(page, '24 Observations');
  await choose(page, 'Ended');
  await listed(page, '1 Observation');
  await page.getByRole('row', { name: 'Decided' }).click();
  await page.getByRole('article').getByText('It was approved or denied.').waitFor();
  assert.deepEqual(await lookAt(page, 'ended-observation'), []);

  await page.getByRole('link', { name: 'Show this finding everywhere' }).click();
  await page.getByRole('button', { name: 'All', pressed: true }).waitFor();
  await choose(page, 'Not ended');
  await page.getByRole('link', { name: 'Show 1 in other states' }).click();
  await listed(page, '1 Observation');
};

/**
 * The tests in Rust check how the server gets to these answers.
 * @param {Page} page
 */
const showsFullRulesMissingPermissionsAndRefusals = async page => {
  /** @type {(pattern: string, change: (json: any) => void) => Promise<unknown>} */
  const amend = (pattern, change) =>
    page.route(pattern, async route => {
      const json = await (await route.fetch()).json();
      change(json);
      await route.fulfill({ json });
    });
  const status = 'demo/zen-remediator may not get configmaps in namespace demo.';
  const grant = `# ${status} This grants it:\napiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nrules:\n  - { resources: [configmaps] }\n`;
  const waiting = [{ observation: 'push-7', supersedes: 2, waitsFor: 'deploy-4' }];
  await amend('**/api/**/rules', ({ found: { page: rules } }) => {
    rules.rows.push({ ...rules.rows[0], name: 'deploy', superseded: 5, waitingCount: 2, waiting });
    Object.assign(rules.rows[0], { state: 'atLimit', problem: '20 remediations are open', missed: 9 });
  });
  await amend('**/api/**/remediations/*', json => Object.assign(json, { status, grant }));
  await go(page, 'Remediations');
  await page.getByRole('row', { name: /At its limit.*20 remediations are open.*9$/ }).waitFor();
  const burst = /push-7 waits for the Job deploy-4 to end, in place of 2 older Observations\. And 1 more\..*2.*5/;
  await page.getByRole('row', { name: burst }).waitFor();
  await page.getByRole('row', { name: 'Undone' }).click();
  await page.getByRole('button', { name: 'Copy the YAML' }).waitFor();
  assert.equal((await page.getByRole('article').locator('.code pre').innerText()).trim(), grant.trim());
  assert.deepEqual(await lookAt(page, 'missing-permission'), []);

  await page.route('**/api/**/remediations', route =>
    route.fulfill({ status: 403, json: { detail: 'ada may not list zenagentremediations' } }),
  );
  await page.getByText('ada may not list zenagentremediations').waitFor();
  assert.equal(await page.getByRole('table', { name: 'Remediations' }).count(), 0);
  assert.equal(await page.getByText('No remediations').count(), 0);
  await page.unrouteAll({ behavior: 'wait' });
};

/** @type {Step} */
const worksWithoutGatewaysAndKeepsTextAsText = async (page, shop) => {
  await open(page, await shop.uiWithoutGateways(), '/n/shop/observations');
  await page.getByText('No Observations in shop').waitFor();
  await page.getByText('init falco').waitFor();
  assert.equal(await page.getByText('1 of 1 gateway').count(), 0);
  const hostile = '<img src=x onerror=alert(1)>\u001b[2J';
  const name = 'payments-reconciliation-worker-for-the-european-union-blue-7d9f8c6b5d-x2k4q';
  const resource = { kind: 'Pod', namespace: 'payments-production-europe-west-primary', name };
  const spec = {
    source: 'falco',
    category: 'security',
    eventType: 'alert',
    detectedAt: '2026-03-01T10:00:00Z',
    resource,
  };
  const details = { summary: `A shell was opened in ${name}`, container: 'istio-proxy', image: 'istio/proxyv2' };
  for (let number = 0; number < 100; number += 1) {
    await shop.create('Observation', `alert-${number}`, { ...spec, severity: 'high', details });
  }
  await shop.create('Observation', 'hostile', { ...spec, severity: 'low', details: { id: 7, summary: hostile } });
  await listed(page, '1 to 100 of 101 Observations');
  await choose(page, 'Older');
  await page.getByRole('link', { name: 'onerror' }).click();
  await page.reload();
  await listed(page, '101 to 101 of 101 Observations');
  await page.getByRole('article').getByText('<img src=x onerror=alert(1)>\\u001b[2J').waitFor();
  await choose(page, 'Newer');
  await listed(page, '1 to 100 of 101 Observations');
  await visit(page, '/n/shop/observations#text=alert-7');
  await listed(page, '11 Observations');
  assert.deepEqual(await lookAt(page, 'long-names'), []);
  await visit(page, '/n/shop/observations/gone');
  await page.getByRole('article').getByText("doesn't exist any more").waitFor();
};

/** @type {Step} */
const countsNoAlertThatIsResolved = async (page, shop) => {
  const normalize = {
    category: { value: 'operations' },
    severity: { value: 'critical' },
    eventType: { expression: "'alert_' + body.type" },
    ended: { expression: "body.type == 'resolved'" },
    details: { fingerprint: { value: 'disk' } },
  };
  const source = { webhook: { auth: [{ stripe: { secretRef: { name: 'stripe' } } }] } };
  await shop.create('Ingestor', 'alerts', { source, normalize });
  await shop.sendStripe('alerts', stripeEvent('1', 'firing', {}));
  await visit(page, '/n/shop/observations#severity=critical');
  await page.getByRole('row', { name: /Open.*alert_firing/ }).waitFor();
  await shop.sendStripe('alerts', stripeEvent('2', 'resolved', {}));
  await page.getByRole('link', { name: 'critical 0' }).waitFor();
  await page.getByRole('link', { name: 'Show 2 in other states' }).click();
  await page.getByRole('row', { name: /Resolved.*alert_firing/ }).waitFor();
  assert.deepEqual(await lookAt(page, 'resolved-alert'), []);
};

await Shop.run(
  shop =>
    withPage(async page => {
      await findsOneCveInTheSampleScan(page, shop);
      await filtersByKeyboardAndUsesTypedText(page);
      await followsAProposalAndPastesItsCommands(page, shop);
      await tellsWhatIsOpenFromWhatHasEnded(page, shop);
      await showsFullRulesMissingPermissionsAndRefusals(page);
      await worksWithoutGatewaysAndKeepsTextAsText(page, shop);
      await countsNoAlertThatIsResolved(page, shop);
    }),
  ['--sample-events', '--replicas=1'],
);
