// What all views share: the link's token, the address, the refresh loop, the focus, and invisible characters.
//
//   node frame.mjs MODULES PROGRAM

import assert from 'node:assert/strict';

import { plain } from '../../crates/cli/console/src/web/text.js';
import { go, open, visit, withPage } from './browser.mjs';
import { Shop, stripeEvent, until } from './shop.mjs';

/**
 * @import { Locator, Page } from 'playwright-core'
 * @typedef {(page: Page, shop: Shop) => Promise<void>} Step
 */

const SEARCH = '**/api/namespaces/shop/events/search';
const TARGET = '/n/shop/events#type=invoice.paid';

/** Markup and a direction override, as a sender writes them, and as the page must show them. */
const HOSTILE = '<img src=x onerror=alert(1)>\u202Egpj.exe';
const HOSTILE_SHOWN = '<img src=x onerror=alert(1)>\\u202egpj.exe';

/**
 * @param {Page} page
 * @param {string} id
 */
const rowOf = (page, id) => page.getByRole('row').filter({ hasText: id });

/** @param {Page} page */
const refresh = page => page.getByRole('button', { name: 'Refresh' }).click();

/** @param {Page} page */
const addressOf = page => page.evaluate(() => location.pathname + location.hash);

/** @param {Locator} element */
const waitForFocus = element =>
  until(`the focus on ${element}`, () => element.evaluate(own => own === document.activeElement));

/**
 * Lets a route refuse its requests.
 * @param {Page} page
 * @param {string} path
 * @param {number} status
 * @param {string} detail
 */
const refuse = (page, path, status, detail) => page.route(path, route => route.fulfill({ status, json: { detail } }));

const escapesOnlyWhatHidesSomething = () => {
  for (const text of ['a\r\nb\tc\n', '👩🏽\u200d💻 ❤\ufe0f\u200d🔥', 'می\u200cخواهم', 'क्\u200dष']) {
    assert.equal(plain(text), text);
  }
  assert.equal(plain('a\rb\u0000\u202e\u2066\u061c'), 'a\\u000db\\u0000\\u202e\\u2066\\u061c');
  assert.equal(plain('pay\u200dpal pay\u200cpal 1\u200d2'), 'pay\\u200dpal pay\\u200cpal 1\\u200d2');
  assert.equal(plain('ی\u200c\u200c'), 'ی\u200c\\u200c');
};

/** @type {Step} */
const keepsALinksTarget = async (page, shop) => {
  const { origin } = new URL(shop.sample.link);
  const waiting = await page.context().newPage();
  await waiting.goto(origin + TARGET);
  await waiting.getByText('This tab has no token').waitFor();
  await page.goto(shop.sample.link);
  // The new tab gets the target, and the old one the token.
  for (const tab of [page, waiting]) await rowOf(tab, 'evt_1').waitFor();
  assert.equal(await addressOf(page), TARGET, 'the token leaves the address');
  await waiting.close();

  await page.evaluate(() => sessionStorage.setItem('token', 'old'));
  await page.getByText('This link is no longer valid').waitFor();
  assert.equal(await page.getByRole('row').count(), 0);
  await page.goto(shop.sample.link);
  await rowOf(page, 'evt_1').waitFor();
  assert.equal(await addressOf(page), TARGET);
};

/** @type {Step} */
const sharesTheTokenOnlyWithItsOwnTabs = async (page, shop) => {
  const second = await page.context().newPage();
  await second.goto(page.url());
  await rowOf(second, 'evt_1').waitFor();
  assert.deepEqual(await page.context().storageState(), { cookies: [], origins: [] }, 'the token ends with its tabs');

  const site = await page.context().newPage();
  await site.goto(`http://${shop.host}/site`);
  const opened = page.context().waitForEvent('page');
  const handle = await site.evaluateHandle(url => ({ tab: window.open(url) }), page.url());
  const third = await opened;
  await third.getByText('This tab has no token').waitFor();
  await until('the end of the site’s hold on the tab', () => handle.evaluate(({ tab }) => tab?.closed));
  await Promise.all([second, site, third].map(tab => tab.close()));
};

/**
 * Gets a whole list from the server, and from then on answers with it: on a busy machine, a later one may lack rows.
 * Returns the list, which the caller may change.
 * @param {Page} page
 * @param {number} length
 */
const freezeList = async (page, length) => {
  const list = await until(`a list of ${length} events`, async () => {
    const answer = await (await page.waitForResponse(SEARCH)).json();
    /** @type {import('../../crates/cli/console/src/web/event-answers.js').EventRow[]} */
    const rows = answer.rows;
    return rows.filter(row => row.deliveries[0]?.outcome === 'sent').length === length && answer;
  });
  await page.route(SEARCH, route => route.fulfill({ json: { ...list, asOf: Date.now() } }));
  return list;
};

/** @type {Step} */
const keepsFocusAndSelection = async page => {
  const freezing = freezeList(page, 2);
  await visit(page, '/n/shop/events');
  const list = await freezing;
  const newest = list.rows.shift();
  await refresh(page);
  await rowOf(page, 'evt_2').waitFor({ state: 'detached' });
  const link = rowOf(page, 'evt_1').locator('a.opens');
  await link.focus();
  await link.evaluate(element => getSelection()?.selectAllChildren(element));
  const selected = () => page.evaluate(() => getSelection()?.toString());
  const before = await selected();
  assert.ok(before);
  list.rows.unshift(newest);
  await rowOf(page, 'evt_2').getByText(HOSTILE_SHOWN).waitFor();
  assert.equal(await selected(), before);

  await page.keyboard.press('Enter');
  await waitForFocus(page.getByRole('article'));
  await page.keyboard.press('Escape');
  await page.getByRole('article').waitFor({ state: 'detached' });
  await waitForFocus(link);
  await page.goBack();
  await page.getByRole('article').waitFor();
  await page.goForward();
};

/** @type {Step} */
const marksStaleRowsAndRecovers = async page => {
  const colourOf = (/** @type {Locator} */ element) => element.evaluate(own => getComputedStyle(own).color);
  const sent = rowOf(page, 'evt_1').locator('.icon.green').first();
  const grey = await colourOf(page.locator('.session'));
  await page.route('**/api/**', route => route.abort());
  await refresh(page);
  await page.getByText('What you see may be out of date').waitFor();
  await page.getByText(/^Stale: from/).waitFor();
  await page.getByText('Gateways unknown').waitFor();
  assert.equal(await colourOf(sent), grey);
  await page.unroute('**/api/**');
  await until('green', async () => (await colourOf(sent)) !== grey);
  await page.getByText('1 of 1 gateway').first().waitFor();
};

/** @type {Step} */
const dropsRowsThatAreForbidden = async page => {
  await refuse(page, SEARCH, 403, 'you lack the role `zen-fabric-events`');
  await refresh(page);
  await page.locator('.notice code').getByText('zen-fabric-events', { exact: true }).waitFor();
  assert.equal(await page.getByRole('row').count(), 0);
  await page.unroute(SEARCH);
  await refresh(page);
  await rowOf(page, 'evt_1').waitFor();
};

/** @type {Step} */
const closesWhatIsOpen = async page => {
  await visit(page, '/n/shop/destinations/billing');
  await page.getByRole('article').getByRole('button', { name: 'Suspend' }).click();
  await page.getByRole('dialog').waitFor();
  await page.keyboard.press('Escape');
  await page.locator('dialog').waitFor({ state: 'detached' });
  await page.getByRole('article').waitFor();
  await page.keyboard.press('Escape');
  await page.getByRole('article').waitFor({ state: 'detached' });

  await page.getByRole('button', { name: 'Suspend' }).click();
  await page.getByRole('dialog').waitFor();
  await page.goBack();
  await page.locator('dialog').waitFor({ state: 'detached' });
};

/** @type {Step} */
const explainsAMissingView = async (page, shop) => {
  await open(page, await shop.ui(), '/n/typo/events');
  await page.getByRole('heading', { name: 'This view isn’t available' }).waitFor();
  await page.getByRole('combobox', { name: 'Namespace' }).selectOption('shop');
  await rowOf(page, 'evt_1').waitFor();
  await visit(page, '/n/shop/nothing');
  await page.getByText('No view has this address').waitFor();
  await go(page, 'Events');
};

/** @type {Step} */
const explainsAnEmptyFirstPage = async page => {
  const empty = { doubt: null, namespaces: [], objects: 0, problems: [], notes: [], pollAfter: 5000 };
  for (const [missing, title] of [
    [[], 'You may see no namespace yet'],
    [[{ source: 'shop', reason: 'no answer' }], 'No problem is known'],
  ]) {
    await page.route('**/api/problems', route => route.fulfill({ json: { ...empty, missing, asOf: Date.now() } }));
    await go(page, 'Problems');
    await page.getByRole('heading', { name: String(title) }).waitFor();
    await go(page, 'Events');
  }
};

/**
 * Lets the page's clock run ahead, with `/api/me` as that of a hosted console.
 * @type {Step}
 */
const restsWhileHiddenAndAfterALogin = async page => {
  const setHidden = (/** @type {boolean} */ value) =>
    page.evaluate(hidden => {
      Object.defineProperty(document, 'hidden', { value: hidden, configurable: true });
      document.dispatchEvent(new Event('visibilitychange'));
    }, value);
  await page.route('**/api/me*', async route => {
    await route.fulfill({ json: { ...(await (await route.fetch()).json()), kind: 'hosted' } });
  });
  await page.clock.install();
  await page.reload();
  await rowOf(page, 'evt_1').waitFor();
  await setHidden(true);
  await page.evaluate(() => {
    const { fetch: original } = window;
    window.fetch = (...request) => {
      document.body.dataset.asked = 'yes';
      return original(...request);
    };
  });
  await page.clock.fastForward('10:00');
  assert.equal(await page.evaluate(() => document.body.dataset.asked), undefined);

  await refuse(page, '**/api/**', 401, 'the token has expired');
  await setHidden(false);
  await page.getByText('The token has expired.').waitFor();
  await page.getByRole('button', { name: 'Log in again' }).waitFor();
  await page.clock.fastForward('10:00');
  assert.equal(await page.evaluate(() => document.body.dataset.asked), 'yes', 'the page has not loaded itself again');
  await page.unrouteAll({ behavior: 'ignoreErrors' });
};

escapesOnlyWhatHidesSomething();
await Shop.run(
  shop =>
    withPage(async page => {
      await shop.forward('stripe', [{ name: 'billing' }]);
      await shop.sendStripe('stripe', stripeEvent('evt_1', 'invoice.paid', {}));
      await shop.sendStripe('stripe', stripeEvent('evt_2', HOSTILE, {}));
      const steps = [
        keepsALinksTarget,
        sharesTheTokenOnlyWithItsOwnTabs,
        keepsFocusAndSelection,
        marksStaleRowsAndRecovers,
        dropsRowsThatAreForbidden,
        closesWhatIsOpen,
        explainsAMissingView,
        explainsAnEmptyFirstPage,
        restsWhileHiddenAndAfterALogin,
      ];
      for (const step of steps) await step(page, shop);
    }),
  ['--replicas=1'],
);
