// Visits every view with long names, on a phone, a laptop and a large screen, light and dark. It fails where something
// sticks out or is too small for a finger, and where an answer hasn't the type that the scripts expect.
//
//   node views.mjs MODULES PROGRAM
//
// It runs in the repository's root, with kubectl on the PATH. With SCREENSHOTS=FOLDER, it leaves pictures there.

import assert from 'node:assert/strict';

import { lookAt, open, visit, withPage } from './browser.mjs';
import { Shop, stripeEvent } from './shop.mjs';
import { recordAnswers } from './types.mjs';

const INGESTOR = 'stripe-connect-platform-events-for-the-european-marketplace';
const FAILING = 'payments-reconciliation-service-eu-west-1-primary';
const REJECTING = 'payments-reconciliation-service-eu-west-1-secondary';
const WORKING = 'accounting-ledger-export-for-the-finance-department';
const TYPE = 'customer.subscription.pending_update_applied';
const EVENT = 'evt_3PqR7sT2uVwXyZ0aBcDeFgHiJkLmNoPqRsTuVwXyZ_1';
const POD = 'payments-reconciliation-worker-for-the-european-union-blue-7d9f8c6b5d-x2k4q';

const TYPES = {
  '/me': 'frame.js#Me',
  '/problems': 'problem-answers.js#FirstPageAnswer',
  '/fleet': 'problem-answers.js#FleetAnswer',
  '/overview': 'problem-answers.js#OverviewAnswer',
  '/events/search': 'event-answers.js#EventList',
  '/events/[^/]+': 'event-answers.js#EventDetails',
  '/observations': 'finding-answers.js#ObservationList',
  '/observations/[^/]+': 'finding-answers.js#OpenObservation',
  '/remediations': 'finding-answers.js#RemediationList',
  '/remediations/[^/]+': 'finding-answers.js#OpenRemediation',
  '/rules': 'finding-answers.js#RuleList',
  '/mappings': 'change-answers.js#Mappings',
  '/try': 'change-answers.js#Tried',
};

/**
 * Each visit's name, its address or the row to click, and a text that shows that it has loaded.
 * @type {[string, string | RegExp, string | RegExp][]}
 */
const VISITS = [
  ['problems', '/', FAILING],
  ['fleet', '/fleet/status', 'The leader is alive'],
  ['overview', '/n/shop', 'Failing'],
  ['destination', `/n/shop/destinations/${FAILING}`, 'Failing'],
  ['events', '/n/shop/events', TYPE],
  ['event', `/n/shop/events/${EVENT}`, 'database is read-only'],
  ['waiting', '/n/shop/events#tab=waiting', FAILING],
  ['dead-letters', '/n/shop/events#tab=failed', REJECTING],
  ['refused', '/n/shop/events#tab=refused', /signature/],
  ['long-observation', '/n/shop/observations/shell', 'istio/proxyv2'],
  ['observations', '/n/demo/observations', 'CVE-2021-44228'],
  ['remediations', '/n/demo/remediations', /expires in/],
  ['remediation', /expires in/, '+ "internal"'],
  ['mapping', '/n/demo/mapping', /in force/],
];

/** @param {Shop} shop */
const fill = async shop => {
  shop.answer = path => {
    if (path === `/${FAILING}`) return [503, 'database is read-only'];
    return path === `/${REJECTING}` ? [422, 'unknown customer'] : [200, 'ok'];
  };
  const destinations = [FAILING, REJECTING, WORKING].map(name => ({ name }));
  await shop.forward(INGESTOR, destinations, { http: { giveUpOn: [422] } });
  for (const id of [EVENT, 'evt_2', 'evt_3']) {
    await shop.sendStripe(INGESTOR, stripeEvent(id, TYPE, { description: 'x'.repeat(300) }));
  }
  await shop.sendStripe(INGESTOR, {}, { secret: 'another secret', expected: 401 });
  await shop.create('Observation', 'shell', {
    source: 'falco',
    category: 'security',
    severity: 'high',
    eventType: 'terminal_shell_in_container_with_a_long_name',
    detectedAt: '2026-03-01T10:00:00Z',
    resource: { kind: 'Pod', namespace: 'payments-production-europe-west-primary', name: POD },
    details: { summary: `A shell was opened in ${POD}`, image: `istio/proxyv2@sha256:${'0f'.repeat(32)}` },
  });
  await shop.sendSampleScan();
};

await Shop.run(
  shop =>
    withPage(async page => {
      await fill(shop);
      const checkTypes = recordAnswers(page, TYPES);
      await open(page, shop.sample.link, '/');
      const faults = [];
      for (const [name, target, text] of VISITS) {
        if (typeof target === 'string') await visit(page, target);
        else await page.getByRole('row', { name: target }).locator('a.opens').click();
        await page.getByRole('main').getByText(text).filter({ visible: true }).first().waitFor();
        await page.locator('[aria-busy=true]').first().waitFor({ state: 'detached' });
        faults.push(...(await lookAt(page, name, { withAxe: true })));
      }
      await page.setViewportSize({ width: 390, height: 900 });
      await page.getByRole('button', { name: 'Menu' }).click();
      faults.push(...(await lookAt(page, 'menu', { withAxe: true })));
      assert.deepEqual(faults, []);
      await checkTypes();
    }),
  ['--sample-events', '--replicas=1'],
);
