// Looks at the cluster of tests/it/e2e/teams, in which one of two gateways has just been stopped.
//
//   node cluster.mjs MODULES LINK
//
// LINK is that of `zen-fabric ui` for a user with the level `events`.

import assert from 'node:assert/strict';
import { hostname } from 'node:os';

import { assertAccessible, go, withPage } from './browser.mjs';

await withPage(async page => {
  await page.goto(process.argv[3] ?? '');
  await page.getByRole('heading', { name: 'zen-fabric-gateway-1 doesn’t answer' }).waitFor();
  await page.getByText('1 of 2 gateways').waitFor();
  await page.getByText('Level: events').waitFor();
  await go(page, 'Events');
  await page.getByText('Searched 1 of 2 gateways.').waitFor();
  await page.locator('.events tbody tr').first().click();
  const event = page.getByRole('article');
  // A gateway is named after its host, which only in a real Pod is the Pod.
  await event.getByText(hostname(), { exact: true }).waitFor();
  await event.getByText('You may not see bodies, headers or answers in shop').waitFor();
  assert.equal(await page.getByRole('button', { name: /Resend|Retry/ }).count(), 0);
  assert.doesNotMatch(await page.content(), /mark-of-/);
  await assertAccessible(page, 'one-gateway-down');
});
