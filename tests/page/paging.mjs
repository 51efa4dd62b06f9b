// Measures the browser's CPU for the 30th page of events against that for the first, and prints the ratio.
//
//   node paging.mjs MODULES PROGRAM [ROUNDS]
//
// A page costs the CPU time of its renderer's process, from the click that asks for it until its rows are painted. Each
// round opens the console afresh, turns between the first two pages until the scripts are compiled, and then on to
// the 30th.

import { open, withPage } from './browser.mjs';
import { medianAndRange } from './rounds.mjs';
import { Shop, stripeEvent } from './shop.mjs';

/** @import { CDPSession, Page } from 'playwright-core' */

const ROUNDS = Number(process.argv[4] ?? 9);
const LAST_PAGE = 30;
const EVENTS = 3100;
const SENDERS = 8;

/** Number of turns before the first one that counts. It is odd, so that they end on the second page. */
const WARMING_TURNS = 11;

/** @param {Shop} shop */
const sendEvents = async shop => {
  await shop.forward('stripe', [{ name: 'billing' }]);
  let sent = 0;
  const send = async () => {
    while (sent < EVENTS) await shop.sendStripe('stripe', stripeEvent(`evt_${10_000 + sent++}`, 'invoice.paid', {}));
  };
  await Promise.all(Array.from({ length: SENDERS }, send));
};

/**
 * Runs in the page. It clicks a button, and resolves once other rows are painted. A locator would use the same CPU.
 * @param {string} title
 */
const turn = title =>
  new Promise(resolve => {
    const firstId = () => document.querySelector('.event-id code')?.textContent;
    const before = firstId();
    const observer = new MutationObserver(() => {
      if (firstId() === before) return;
      observer.disconnect();
      requestAnimationFrame(() => requestAnimationFrame(resolve));
    });
    observer.observe(document.body, { subtree: true, childList: true, characterData: true });
    const buttons = /** @type {HTMLElement[]} */ ([...document.querySelectorAll('.pager button')]);
    buttons.find(button => button.textContent === title)?.click();
  });

/**
 * Returns the milliseconds of CPU that a turn has taken.
 * @param {Page} page
 * @param {CDPSession} session
 * @param {string} title
 */
const costOfTurn = async (page, session, title) => {
  const read = async () => {
    const { metrics } = await session.send('Performance.getMetrics');
    return 1000 * (metrics.find(({ name }) => name === 'ProcessTime')?.value ?? NaN);
  };
  await session.send('HeapProfiler.collectGarbage');
  const before = await read();
  await page.evaluate(turn, title);
  const cost = (await read()) - before;
  const rows = await page.evaluate(() => document.querySelectorAll('.events tbody tr').length);
  if (rows !== 100)
    throw new Error(`a page has ${rows} rows, since its search has paused: measure on a quieter machine`);
  return cost;
};

/**
 * @param {Page} page
 * @param {string} link
 */
const measureRound = async (page, link) => {
  await page.goto('about:blank');
  await open(page, link, '/n/shop/events');
  await page.getByText('100 events on this page.').waitFor();
  const session = await page.context().newCDPSession(page);
  await session.send('Performance.enable');
  for (let number = 0; number < WARMING_TURNS; number += 1) await page.evaluate(turn, number % 2 ? 'Newer' : 'Older');
  const first = await costOfTurn(page, session, 'Newer');
  for (let number = 2; number < LAST_PAGE; number += 1) await page.evaluate(turn, 'Older');
  const last = await costOfTurn(page, session, 'Older');
  await session.detach();
  return { first, last };
};

await Shop.run(async shop => {
  await sendEvents(shop);
  const link = await shop.ui();
  await withPage(async page => {
    const [firsts, lasts, ratios] = /** @type {number[][]} */ ([[], [], []]);
    for (let round = 0; round < ROUNDS; round += 1) {
      const { first, last } = await measureRound(page, link);
      firsts.push(first);
      lasts.push(last);
      ratios.push(last / first);
    }
    console.log(`page 1: ${medianAndRange(firsts, 0)} ms of CPU; page ${LAST_PAGE}: ${medianAndRange(lasts, 0)} ms`);
    console.log(`ratio: ${medianAndRange(ratios, 2)}, the median and the range of ${ROUNDS} rounds`);
  });
});
