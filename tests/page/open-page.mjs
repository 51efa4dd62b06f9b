// Leaves the events of `shop` open while tests/it/e2e/teams changes the cluster. It never reloads or clicks.
//
//   node open-page.mjs MODULES LINK
//
// Each line of the input is an expectation, which is answered with `shown` once the page meets it.

import { createInterface } from 'node:readline';

import { open, withPage } from './browser.mjs';

/**
 * @typedef {object} Expectation
 * @property {string} [gateways] What the navigation says about them
 * @property {number} [events] The number of rows
 * @property {string} [says] Part of a notice. Without it, there must be none.
 * @property {boolean} [isUnsure] In place of the others: the rows are doubted, and so are the gateways.
 */

/** @param {Expectation} expected Runs in the page */
const meets = ({ gateways = '', events, says, isUnsure }) => {
  const session = document.querySelector('.session')?.textContent ?? '';
  const notices = document.querySelector('main .polled [role=status]')?.textContent ?? '';
  const isDoubted = notices !== '' || document.querySelector('main .polled.stale') !== null;
  if (isUnsure) return isDoubted && !/(\d) of \1 gateways/.test(session);
  const hasRows = document.querySelectorAll('main .polled:not(.stale) tbody tr').length === events;
  return hasRows && session.includes(gateways) && (says ? notices.includes(says) : notices === '');
};

await withPage(async page => {
  await open(page, process.argv[3] ?? '', '/n/shop/events');
  for await (const line of createInterface({ input: process.stdin })) {
    await page.waitForFunction(meets, JSON.parse(line), { polling: 100 });
    console.log('shown');
  }
});
