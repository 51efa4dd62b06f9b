// What the views Observations and Remediations share: their requests, search, filters and pages.

import { changed, go, opened, place } from './address.js';
import { Empty, Icon } from './components.js';
import { count, number } from './format.js';
import { get, post, route } from './server.js';
import { Pager } from './table.js';
import { Component, createRef, h } from './ui.js';

/**
 * @import { Parameters } from './address.js'
 * @import { Listing, Page, Subject } from './finding-answers.js'
 * @import { Children } from './ui.js'
 */

/**
 * Asks for a page of a list. A search's text goes into a body, since proxies log URLs.
 * @param {string} namespace
 * @param {'observations' | 'remediations'} kind
 * @param {Parameters} filter
 * @param {AbortSignal} signal
 */
export const askList = (namespace, kind, filter, signal) =>
  filter.text
    ? post(route(namespace, 'search', kind), filter, { signal })
    : get(route(namespace, kind), { query: filter, signal });

/**
 * Returns the link to the first page of this view with other filters.
 * @param {Parameters} changes
 */
export const filtered = changes => opened('', { cursor: undefined, ...changes });

/**
 * A link that sets a filter, or removes it if it is set.
 * @param {{ name: string, value: string, class?: string, children?: Children }} props
 */
export const FilterLink = ({ name, value, class: style, children }) => {
  const isChosen = place().parameters[name] === value;
  const href = filtered({ [name]: isChosen ? undefined : value });
  return h('a', { class: style, href, 'aria-current': isChosen ? true : undefined }, children);
};

/** @typedef {{ label: string, placeholder: string, text: string }} SearchProps `text` is that of the address. */

/**
 * Searches on Enter, and when the focus leaves. So what it shows is always what the list is filtered by.
 * @extends {Component<SearchProps>}
 */
export class Search extends Component {
  /** @type {import('./vendor/preact.js').RefObject<HTMLInputElement | null>} */
  #input = createRef();

  /** @param {KeyboardEvent} event */
  #focusOnSlash = event => {
    const isTyping = event.target instanceof Element && event.target.closest('input, select, textarea, dialog');
    if (event.key !== '/' || isTyping) return;
    event.preventDefault();
    this.#input.current?.focus();
  };

  /** @param {Event} event */
  #search = event => {
    event.preventDefault();
    const text = this.#input.current?.value.trim() ?? '';
    if (text !== this.props.text) go(filtered({ text }));
  };

  #showText() {
    if (this.#input.current) this.#input.current.value = this.props.text;
  }

  componentDidMount() {
    addEventListener('keydown', this.#focusOnSlash);
    this.#showText();
  }

  /** @param {SearchProps} before */
  componentDidUpdate(before) {
    if (before.text !== this.props.text) this.#showText();
  }

  componentWillUnmount() {
    removeEventListener('keydown', this.#focusOnSlash);
  }

  render() {
    const { label, placeholder } = this.props;
    const input = { 'aria-label': label, placeholder, enterkeyhint: 'search', spellcheck: false };
    return h(
      'form',
      { class: 'search', onSubmit: this.#search },
      h(Icon, { name: 'search' }),
      h('input', { ...input, ref: this.#input, onChange: this.#search }),
    );
  }
}

/** @param {Subject} subject */
export const describeKind = ({ kind, resourceNamespace }) => [kind, resourceNamespace].filter(Boolean).join(' in ');

/** @param {{ listing: Listing }} props Says that the counts still grow. */
export const Counting = ({ listing: { state, listed, remaining } }) =>
  state === 'reading' &&
  h(
    'p',
    { class: 'amber', role: 'status' },
    `Counting: ${number(listed)} ${remaining === null ? 'so far' : `of ${number(listed + remaining)}`}…`,
  );

/** @param {{ page: Page<unknown>, noun: string }} props Says which rows these are, and leads to the others. */
export const Pages = ({ page: { rows, skipped, total, newer, older }, noun }) => {
  const turned = (/** @type {string | null} */ cursor) => (cursor === null ? null : changed({ cursor }));
  const range = rows.length < total ? `${number(skipped + 1)} to ${number(skipped + rows.length)} of ` : '';
  return h(Pager, { newer: turned(newer), older: turned(older) }, `${range}${count(total, noun)}`);
};

/**
 * Says why a list has no rows. Only a complete list proves that there are none.
 * @param {{ listing: Listing, plural: string, children?: Children }} props
 */
export const NoRows = ({ listing: { state, listed }, plural, children }) => {
  if (state === 'reading' || state === 'incomplete') {
    return listed > 0 && h(Empty, { title: `None of the first ${number(listed)} ${plural} matches` }, children);
  }
  const title = listed ? `No ${plural} match these filters` : `No ${plural} in ${place().namespace}`;
  return h(Empty, { title }, children);
};
