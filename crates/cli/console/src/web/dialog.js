// Asks a question in front of the page.

import { Button } from './components.js';
import { Component, createRef, h, render } from './ui.js';

/** @import { Children } from './ui.js' */

/**
 * @typedef {object} DialogProps
 * @property {Children} title
 * @property {() => void} onClose Must stop drawing the dialog. Escape calls it too.
 * @property {string} [dismiss] The name of the button that closes it
 * @property {Children} [action] The buttons beside that one
 * @property {Children} [children]
 */

/**
 * Is open for as long as it is drawn. The focus starts on the button that changes nothing.
 * @extends {Component<DialogProps>}
 */
export class Dialog extends Component {
  /** @type {import('./vendor/preact.js').RefObject<HTMLDialogElement | null>} */
  #element = createRef();
  #opener = document.activeElement;

  #focusDismiss() {
    /** @type {HTMLElement | null | undefined} */ (this.#element.current?.querySelector('footer button'))?.focus();
  }

  componentDidMount() {
    this.#element.current?.showModal();
    this.#focusDismiss();
  }

  componentDidUpdate() {
    if (!this.#element.current?.contains(document.activeElement)) this.#focusDismiss();
  }

  componentWillUnmount() {
    const opener = this.#opener;
    queueMicrotask(() => opener instanceof HTMLElement && opener.focus({ preventScroll: true }));
  }

  render() {
    const { title, onClose, dismiss = 'Cancel', action, children } = this.props;
    return h(
      'dialog',
      { class: 'card', 'aria-labelledby': 'question', onClose, ref: this.#element },
      h('h2', { id: 'question' }, title),
      children,
      h('footer', null, h(Button, { onClick: onClose }, dismiss), action),
    );
  }
}

const region = () => /** @type {HTMLElement} */ (document.getElementById('dialogs'));

export const closeDialog = () => render(null, region());

/** Closes any dialog as Escape does, so that its owner hears of it. */
export const dismissDialog = () => document.querySelector('dialog')?.close();

/**
 * Draws a `Dialog`, or a component around one, outside the view. So it stays when a refresh removes its row.
 * @param {Children} dialog Its `onClose` is `closeDialog`.
 */
export const openDialog = dialog => render(dialog, region());
