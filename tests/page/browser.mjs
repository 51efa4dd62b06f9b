// Opens the page in Chromium, for the scenarios beside this file. Their first argument is the folder with the packages
// of tools/page.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** @import { BrowserContext, Page } from 'playwright-core' */

export const modules = process.argv[2] ?? '';
const require = createRequire(join(modules, 'here.js'));
/** @type {typeof import('playwright-core')} */
const { chromium } = require('playwright-core');
const axe = await readFile(require.resolve('axe-core/axe.min.js'), 'utf8');

const WEB = fileURLToPath(new URL('../../crates/cli/console/src/web/', import.meta.url));

/** The least width and height of what a finger must hit, in pixels. */
const TAP_TARGET = 44;

/**
 * Serves scripts and styles from the checkout in place of the program's own, so that a change needs no build.
 * @param {BrowserContext} context
 */
const serveFromDisk = context =>
  context.route('**/web/**', route => {
    const file = new URL(route.request().url()).pathname.replace('/web/', '');
    return route.fulfill({ path: join(WEB, file) });
  });

/**
 * Runs a scenario on a new page. It fails if a script throws, breaks the page's policy, or opens a dialog.
 * With PAGE_FROM_DISK=1, the page has the checkout's scripts and styles.
 * @param {(page: Page) => Promise<void>} scenario
 * @param {import('playwright-core').BrowserContextOptions} options
 */
export const withPage = async (scenario, options = {}) => {
  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
    args: ['--disable-background-networking', '--disable-component-update'],
  });
  try {
    const context = await browser.newContext({ viewport: { width: 1440, height: 900 }, ...options });
    context.setDefaultTimeout(90_000);
    if (process.env.PAGE_FROM_DISK) await serveFromDisk(context);
    const page = await context.newPage();
    /** @type {string[]} */
    const complaints = [];
    page.on('console', message => {
      // Scenarios provoke answers with an error status.
      const isFault = message.type() === 'error' && !message.text().startsWith('Failed to load resource');
      if (isFault) complaints.push(message.text());
    });
    page.on('pageerror', error => complaints.push(String(error)));
    page.on('dialog', dialog => {
      complaints.push('a payload ran');
      void dialog.dismiss();
    });
    await scenario(page).catch(async error => {
      console.error(complaints, await page.locator('body').innerText());
      throw error;
    });
    assert.deepEqual(complaints, []);
  } finally {
    await browser.close();
  }
};

/**
 * Runs in the page, and lists what sticks out of the window or its card, and what is too small for a finger.
 * @param {number} least The least size of a target; 0 where there is a mouse
 */
const layoutFaults = least => {
  /** @param {Element} element */
  const named = element => `<${element.localName}> ${(element.ariaLabel ?? element.textContent).slice(0, 40)}`;
  /** @param {string} selector */
  const visible = selector => [...document.querySelectorAll(selector)].filter(element => element.checkVisibility());
  /** @param {Element} element */
  const isTooSmall = element => {
    const isInText = element.localName === 'a' && getComputedStyle(element).display === 'inline';
    const wider = element.matches('.opens') ? element.closest('tr') : element.closest('label');
    const { width, height } = (wider ?? element).getBoundingClientRect();
    return !isInText && Math.min(width, height) < least - 0.5;
  };
  return [
    ...(document.documentElement.scrollWidth > innerWidth ? ['it scrolls sideways'] : []),
    ...visible('.card')
      .filter(card => card.scrollWidth > card.clientWidth + 1)
      .map(card => `too wide: ${named(card)}`),
    ...visible('a[href], button, select, input, summary')
      .filter(isTooSmall)
      .map(control => `too small: ${named(control)}`),
  ];
};

/** Runs in the page, and lists what axe finds. */
const axeFaults = async () => {
  // To preload the style sheets, axe would copy them into elements, which the page's policy forbids.
  /** @type {{ violations: { id: string, nodes: { target: string[] }[] }[] }} */
  const { violations } = await Reflect.get(window, 'axe').run({ preload: false, resultTypes: ['violations'] });
  return violations.map(({ id, nodes }) => `${id}: ${nodes.map(node => node.target)}`);
};

/**
 * Looks at the page on a phone, a laptop and a large screen, light and dark, and returns the faults of its layout.
 * If SCREENSHOTS names a folder, it leaves a picture of each there.
 * @param {Page} page
 * @param {string} what
 * @param {{ withAxe?: boolean }} options axe takes about a second of CPU, so it sees only two of the six.
 */
export const lookAt = async (page, what, { withAxe = false } = {}) => {
  const before = page.viewportSize();
  // The policy of the page forbids scripts in elements; the protocol of the browser may run them.
  if (withAxe) await page.evaluate(axe);
  const faults = [];
  for (const width of [390, 1280, 1920]) {
    await page.setViewportSize({ width, height: 900 });
    for (const colorScheme of /** @type {const} */ (['dark', 'light'])) {
      await page.emulateMedia({ colorScheme });
      const found = await page.evaluate(layoutFaults, width === 390 ? TAP_TARGET : 0);
      const isForAxe = width === (colorScheme === 'dark' ? 390 : 1280);
      if (withAxe && isForAxe) found.push(...(await page.evaluate(axeFaults)));
      faults.push(...found.map(fault => `${what}, ${colorScheme}, ${width} px: ${fault}`));
      const folder = process.env.SCREENSHOTS;
      if (folder) await page.screenshot({ path: join(folder, `${what}-${colorScheme}-${width}.png`), fullPage: true });
    }
  }
  if (before) await page.setViewportSize(before);
  return faults;
};

/**
 * Fails where the layout has a fault, or axe finds one.
 * @param {Page} page
 * @param {string} what
 */
export const assertAccessible = async (page, what) => assert.deepEqual(await lookAt(page, what, { withAxe: true }), []);

/**
 * Opens the console's printed link, and then one of its addresses, such as `/n/shop/events#type=invoice.paid`.
 * @param {Page} page
 * @param {string} link
 * @param {string} address
 */
export const open = async (page, link, address) => {
  await page.goto(link);
  await page.getByRole('heading', { level: 1 }).waitFor();
  await visit(page, address);
};

/**
 * Goes to an address of the open console, as a link would.
 * @param {Page} page
 * @param {string} address
 */
export const visit = (page, address) =>
  page.evaluate(href => {
    history.pushState(null, '', href);
    dispatchEvent(new PopStateEvent('popstate'));
  }, address);

/**
 * Follows a link of the navigation or of the tabs.
 * @param {Page} page
 * @param {string} name
 */
export const go = async (page, name) => {
  const link = page.getByRole('navigation').getByRole('link', { name, exact: true });
  const menu = page.getByRole('button', { name: 'Menu', pressed: false });
  if (!(await link.isVisible()) && (await menu.isVisible())) await menu.click();
  await link.click();
};
