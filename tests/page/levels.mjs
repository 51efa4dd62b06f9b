// Looks at the cluster of tests/it/e2e/teams as users with each access level in `shop`, and none in `bank`.
//
//   node levels.mjs MODULES 'LINK LINK LINK'
//
// The links are those of `zen-fabric ui` for the levels events, payloads and resend.

import assert from 'node:assert/strict';

import { go, open, visit, withPage } from './browser.mjs';

const links = (process.argv[3] ?? '').split(' ');

await withPage(async page => {
  for (const [index, level] of ['events', 'payloads', 'resend'].entries()) {
    await open(page, links[index] ?? '', '/n/shop/events#tab=failed');
    await page.getByText(`Level: ${level}`).waitFor();
    await page.getByText('2 of 2 gateways').waitFor();
    await page.locator('main tbody tr').nth(1).locator('.opens').click();
    const event = page.getByRole('article');
    if (level === 'events') {
      await event.getByText('may not use ingestors/payloads').first().waitFor();
      assert.doesNotMatch(await page.content(), /mark-of-/);
    } else {
      await event.getByText('mark-of-shop').first().waitFor();
    }
    const retry = page.getByRole('button', { name: /^Retry now/, disabled: false });
    if (level === 'resend') {
      await retry.first().waitFor();
    } else {
      await event.getByText('zen-fabric-resend').first().waitFor();
      assert.equal(await retry.count(), 0);
    }

    await go(page, 'Mapping');
    const lock = page.getByText('This view isn’t available');
    await (level === 'events' ? lock : page.getByText('has a mapping to try')).waitFor();
    await go(page, 'Observations');
    await page.getByText(`token-${level} may not list observations in the namespace shop`).waitFor();

    await visit(page, '/n/bank/events');
    await page.getByText('may not create eventsessions in the namespace bank').waitFor();
    await lock.waitFor();
    assert.doesNotMatch(await page.locator('body').innerText(), /doesn.t answer|of 2 gateways/);
  }
});
