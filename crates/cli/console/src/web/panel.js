// The details of one object, beside its list or, in a narrow window, in its place.

import { go, opened } from './address.js';
import { Icon } from './components.js';
import { Component, classes, createRef, h } from './ui.js';

/** @import { Children } from './ui.js' */

/** @param {KeyboardEvent} event An Escape that a dialog or a field takes doesn't count. */
export const asksToClose = event =>
  event.key === 'Escape' && !event.defaultPrevented && !document.querySelector('dialog[open]');

/**
 * Puts a list and its panel side by side. Where the panel replaces the list, it also hides the view's `.filters`.
 * @param {{ panel?: Children, children?: Children }} props
 */
export const Split = ({ panel, children }) =>
  h('div', { class: classes('split', Boolean(panel) && 'is-open') }, h('div', { class: 'stack' }, children), panel);

/**
 * @typedef {object} PanelProps
 * @property {Children} title
 * @property {string} label The name for screen readers, such as "Open event"
 * @property {string} [closed] The link that closes it; by default this place without its open object
 * @property {Children} [children]
 */

/**
 * Takes the focus when it opens, closes on Escape, and gives the focus back. Give it its object's name as `key`.
 * @extends {Component<PanelProps>}
 */
export class Panel extends Component {
  /** @type {import('./vendor/preact.js').RefObject<HTMLElement | null>} */
  #element = createRef();
  #opener = document.activeElement;
  #scrolled = scrollY;

  get #closed() {
    return this.props.closed ?? opened('');
  }

  /** @param {KeyboardEvent} event */
  #closeOnEscape = event => asksToClose(event) && go(this.#closed);

  componentDidMount() {
    addEventListener('keydown', this.#closeOnEscape);
    const element = this.#element.current;
    element?.focus({ preventScroll: true });
    if (element && getComputedStyle(element).position !== 'sticky') scrollTo(0, 0);
  }

  componentWillUnmount() {
    removeEventListener('keydown', this.#closeOnEscape);
    const opener = this.#opener;
    const wasHidden = opener instanceof HTMLElement && !opener.offsetParent;
    // The list is shown again only when this drawing has ended.
    queueMicrotask(() => {
      if (!(opener instanceof HTMLElement) || !opener.isConnected || document.activeElement !== document.body) return;
      if (wasHidden) scrollTo(0, this.#scrolled);
      opener.focus({ preventScroll: true });
    });
  }

  render() {
    const { title, label, children } = this.props;
    const icon = h(Icon, { name: 'close' });
    const close = h('a', { class: 'button quiet', href: this.#closed, 'aria-label': 'Close', title: 'Close' }, icon);
    return h(
      'article',
      { class: 'card panel', 'aria-label': label, tabIndex: -1, ref: this.#element },
      h('header', null, h('h2', null, title), close),
      h('div', { class: 'stack' }, children),
    );
  }
}
