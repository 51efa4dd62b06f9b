// Makes elements, with Preact. All text of senders and receivers reaches the page through `h`, and so stays text.

import { plain } from './text.js';
import { createElement } from './vendor/preact.js';

export { Component, Fragment, createRef, render } from './vendor/preact.js';

/**
 * What an element may contain. `false`, `null` and `undefined` are left out, but the number 0 is shown.
 * @typedef {import('./vendor/preact.js').ComponentChildren} Children
 */

/**
 * @param {Children} child
 * @returns {Children}
 */
const escaped = child => {
  if (typeof child === 'string') return plain(child);
  return Array.isArray(child) ? child.map(escaped) : child;
};

/** Preact's `h`, which also shows the invisible characters of its children. */
export const h = /** @type {typeof createElement} */ (
  (/** @type {string} */ type, /** @type {{}} */ props, /** @type {Children[]} */ ...children) =>
    createElement(type, props, ...children.map(escaped))
);

/**
 * Joins the names of classes, without those that are false or absent.
 * @param {(string | false | null | undefined)[]} names
 */
export const classes = (...names) => names.filter(Boolean).join(' ') || undefined;
