// The small parts that views are made of.

import { describe } from './server.js';
import { Component, Fragment, classes, h, render } from './ui.js';

/**
 * @import { Tone } from './frame.js'
 * @import { Children } from './ui.js'
 */

/** Time for which the message of a success stays, in milliseconds. */
const ANNOUNCE_FOR = 8000;

/** Time for which a button shows that it has copied, in milliseconds. */
const COPIED_FOR = 1500;

/** @type {Record<Tone, string>} */
const ICONS = { red: 'bad', amber: 'wait', green: 'ok', blue: 'info', grey: 'unknown' };

/** @param {{ name: string, tone?: Tone }} props `name` is a symbol of page.html, without `i-`. */
export const Icon = ({ name, tone }) =>
  h('svg', { class: classes('icon', tone), 'aria-hidden': 'true' }, h('use', { href: `#i-${name}` }));

/**
 * A state, as a colour, an icon and a word. A quiet one needs nobody, and colours only its icon.
 * @param {{ tone: Tone, icon?: string, quiet?: boolean, title?: string, children?: Children }} props
 */
export const Badge = ({ tone, icon = ICONS[tone], quiet, title, children }) =>
  h('span', { class: classes('badge', quiet ? 'plain' : tone), title }, h(Icon, { name: icon, tone }), children);

/** @param {{ tone?: Tone, icon?: string, title: Children, action?: Children, children?: Children }} props */
export const Notice = ({ tone = 'amber', icon, title, action, children }) =>
  h(
    'div',
    { class: `notice is-${tone}` },
    h(Icon, { name: icon ?? (tone === 'amber' || tone === 'red' ? 'alert' : ICONS[tone]), tone }),
    h('div', null, h('h2', null, title), children),
    action && h('div', { class: 'row wrap' }, action),
  );

/**
 * A message of the server, with what stands between backticks as code. With `inline`, it is no paragraph.
 * @param {{ text: string, inline?: boolean, class?: string }} props
 */
export const Prose = ({ text, inline, class: style }) =>
  h(
    inline ? 'span' : 'p',
    { class: classes('prose', style) },
    text.split(/`([^`]+)`/).map((part, index) => (index % 2 ? h('code', null, part) : part)),
  );

/**
 * @typedef {object} ButtonProps
 * @property {() => unknown} onClick If it returns a promise, further clicks do nothing until that has settled.
 * @property {string} [class] `primary`, `danger`, `small` or `quiet`
 * @property {string} [label] The name for screen readers, where the children don't say it
 * @property {string | null} [unavailable] Why it does nothing. A click says so, since a phone shows no tooltip.
 * @property {boolean} [pressed]
 * @property {Children} [children]
 */

/**
 * A button that keeps the focus while it is busy, and that a double click sets off once.
 * @extends {Component<ButtonProps>}
 */
export class Button extends Component {
  #isBusy = false;

  #click = async () => {
    if (this.props.unavailable) return announce(this.props.unavailable, 'grey');
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.setState({});
    try {
      await this.props.onClick();
    } catch (error) {
      announce(describe(error), 'red');
    } finally {
      this.#isBusy = false;
      this.setState({});
    }
  };

  render() {
    const { class: style, label, unavailable, pressed, children } = this.props;
    const attributes = {
      class: style,
      title: unavailable ?? label,
      'aria-label': label,
      'aria-pressed': pressed,
      'aria-disabled': this.#isBusy || unavailable ? true : undefined,
    };
    return h('button', { type: 'button', onClick: this.#click, ...attributes }, children);
  }
}

/** @typedef {{ text: string, what: string }} CopyProps `what` ends the button's name, such as "the URL". */

/** @extends {Component<CopyProps>} */
export class Copy extends Component {
  state = { isCopied: false };

  #copy = async () => {
    if (!navigator.clipboard) throw new Error('The browser copies only on HTTPS or localhost. Select the text.');
    await navigator.clipboard.writeText(this.props.text);
    this.setState({ isCopied: true });
    setTimeout(() => this.setState({ isCopied: false }), COPIED_FOR);
  };

  render() {
    const icon = this.state.isCopied ? h(Icon, { name: 'ok', tone: 'green' }) : h(Icon, { name: 'copy' });
    return h(Button, { class: 'quiet', label: `Copy ${this.props.what}`, onClick: this.#copy }, icon);
  }
}

/**
 * Keeps a line from breaking inside a flag, as it would after each hyphen.
 * @param {string} text
 */
const withWholeFlags = text =>
  text
    .split(/((?<= )--?[a-z][a-z-]{0,20})/)
    .map((part, index) => (index % 2 ? h('span', { class: 'flag' }, part) : part));

/** @param {{ text: string, what?: string }} props A command or some YAML, with a button that copies it */
export const Command = ({ text, what = 'the command' }) =>
  h('div', { class: 'code' }, h('pre', null, withWholeFlags(text)), h(Copy, { text, what }));

/** @param {{ pairs: [string, Children][] }} props Those without a value are left out. */
export const Facts = ({ pairs }) =>
  h(
    'dl',
    { class: 'facts' },
    pairs
      .filter(([, value]) => value || value === 0)
      .map(([name, value]) => h(Fragment, null, h('dt', null, name), h('dd', null, value))),
  );

/** @param {{ label: string, tabs: { title: Children, href: string, isCurrent: boolean }[] }} props */
export const Tabs = ({ label, tabs }) =>
  h(
    'nav',
    { class: 'tabs', 'aria-label': label },
    tabs.map(({ title, href, isCurrent }) => h('a', { href, 'aria-current': isCurrent ? 'page' : undefined }, title)),
  );

/**
 * A few choices side by side, each as its value and its title.
 * @param {{ label: string, choices: [string, string][], value: string, onChange: (value: string) => void }} props
 */
export const Switch = ({ label, choices, value, onChange }) =>
  h(
    'div',
    { class: 'switch', role: 'group', 'aria-label': label },
    choices.map(([own, title]) => h(Button, { pressed: own === value, onClick: () => onChange(own) }, title)),
  );

/** @param {{ title: string, icon?: string, children?: Children }} props What stands in place of a list without rows */
export const Empty = ({ title, icon = 'inbox', children }) =>
  h('div', { class: 'card empty' }, h(Icon, { name: icon, tone: 'grey' }), h('h2', null, title), children);

let announcement = 0;

/**
 * Says how an action has ended, at the bottom of the window. Red and amber stay until they are dismissed.
 * @param {string} text
 * @param {Tone} tone
 */
export const announce = (text, tone = 'green') => {
  const region = /** @type {HTMLElement} */ (document.getElementById('announcements'));
  const dismiss = () => render(null, region);
  const close = h(Button, { class: 'quiet', label: 'Dismiss', onClick: dismiss }, h(Icon, { name: 'close' }));
  const icon = h(Icon, { name: tone === 'grey' ? 'info' : ICONS[tone], tone });
  render(h('div', { class: 'announcement' }, icon, h(Prose, { text }), close), region);
  clearTimeout(announcement);
  if (tone !== 'red' && tone !== 'amber') announcement = window.setTimeout(dismiss, ANNOUNCE_FOR);
};
