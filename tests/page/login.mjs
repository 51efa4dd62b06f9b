// Follows a message's link on a phone, through oauth2-proxy and an OpenID Connect provider, and approves a quarantine.
// The argument is a `Setup` as JSON.

import assert from 'node:assert/strict';

import { withPage } from './browser.mjs';
import { TOKEN_SECONDS, startProvider, startProxy, untilAnswered } from './provider.mjs';

/** @import { Page } from 'playwright-core' */

/** @type {import('./provider.mjs').Setup} */
const setup = JSON.parse(process.argv[3] ?? '');
const ANN = 'ann@example.com';
const PROPOSAL = `${setup.url}/n/shop/remediations/quarantine`;
const MESSAGE = `${setup.issuer}/chat?link=${PROPOSAL}`;
const PHONE = { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true, ignoreHTTPSErrors: true };

/** Seconds for which the console still accepts an expired token, since clocks differ. */
const SKEW_SECONDS = 30;

const people = new Map([[ANN, ['sre']]]);

/**
 * @param {Page} page
 * @param {string} name
 */
const button = (page, name) => page.getByRole('button', { name, exact: true });

/** @param {Page} page */
const theLinkSurvivesTheLogin = async page => {
  await page.goto(MESSAGE);
  await page.getByRole('link').tap();
  await page.getByLabel('Address').fill(ANN);
  await button(page, 'Log in').tap();
  await button(page, 'Approve…').waitFor();
  assert.equal(page.url(), PROPOSAL);
};

/** @param {Page} page */
const threeTapsApprove = async page => {
  await page.goto(MESSAGE);
  const taps = [
    page.getByRole('link', { name: 'Open the proposal' }),
    button(page, 'Approve…'),
    button(page, 'Approve'),
  ];
  for (const [number, target] of taps.entries()) {
    await target.waitFor();
    const folder = process.env.SCREENSHOTS;
    if (folder) await page.screenshot({ path: `${folder}/login-before-tap-${number + 1}.png` });
    await target.tap();
  }
  await button(page, 'Undo…').waitFor();
  await page.getByText(`ui:${ANN}`).first().waitFor();
};

/**
 * @param {Page} page
 * @param {number} loggedInAt
 */
const thePageOutlivesItsFirstToken = async (page, loggedInAt) => {
  const refusedFrom = loggedInAt + (TOKEN_SECONDS + SKEW_SECONDS + 5) * 1000;
  await page.waitForResponse(answer => answer.ok() && answer.request().timing().startTime > refusedFrom);
};

/** @param {Page} page */
const anEndedLoginCausesNoReload = async page => {
  let loads = 0;
  page.on('request', request => (loads += Number(request.isNavigationRequest())));
  people.set(ANN, ['sales']);
  await page.getByText('in none of the console').first().waitFor();
  await button(page, 'Undo…').waitFor({ state: 'hidden' });

  people.delete(ANN);
  await button(page, 'Log in again').waitFor();
  await page.waitForResponse(answer => answer.status() === 401);
  assert.equal(loads, 0);

  people.set(ANN, ['sre']);
  await button(page, 'Log in again').tap();
  await button(page, 'Undo…').waitFor();
  assert.equal(page.url(), PROPOSAL);
};

await startProvider(setup, people);
const proxy = await startProxy(setup);
try {
  await untilAnswered(`${setup.upstream}/healthz`);
  await withPage(async page => {
    await theLinkSurvivesTheLogin(page);
    const loggedInAt = Date.now();
    await threeTapsApprove(page);
    await thePageOutlivesItsFirstToken(page, loggedInAt);
    await anEndedLoginCausesNoReload(page);
  }, PHONE);
} finally {
  proxy.kill();
}
// The provider may still have connections.
process.exit();
