// Shows an answer that the refresh loop keeps fresh, with what it lacks and how old it is.

import { Button, Icon, Notice, Prose } from './components.js';
import { period, sentence } from './format.js';
import { Loop, refresh } from './refresh.js';
import { NoAnswer, Refusal, describe, serverNow } from './server.js';
import { Component, classes, h } from './ui.js';

/**
 * @import { Envelope, Missing } from './frame.js'
 * @import { Children } from './ui.js'
 */

/**
 * @template T
 * @typedef {object} PolledProps
 * @property {string} [key] Another key drops the answer at once. Give the name of a panel's object.
 * @property {unknown} [question] Anything that JSON can hold, such as the filter. When it changes, `load` runs at once.
 * @property {(signal: AbortSignal) => Promise<T>} load
 * @property {(answer: T, state: { isStale: boolean }) => Children} draw
 * @property {(answer: T | null) => void} [onAnswer] For what stands outside, such as a form's choices. Null: dropped.
 */

/** The loops of the view on the screen. @type {Set<Loop<any>>} */
const shown = new Set();

/** The `Age` on the screen. @type {Age | null} */
let age = null;

/** @param {unknown} failure */
const titleOf = failure => {
  if (failure instanceof NoAnswer) return 'The console doesn’t answer';
  const status = failure instanceof Refusal ? failure.status : 500;
  if (status === 401 || status === 403) return 'You may not see this';
  if (status === 404) return 'Not found';
  return status === 400 || status === 422 ? 'This request isn’t valid' : 'This can’t be read now';
};

/** @param {{ failure: unknown, hasRows: boolean }} props */
export const Failure = ({ failure, hasRows }) =>
  h(
    Notice,
    { tone: hasRows ? 'amber' : 'red', title: hasRows ? 'What you see may be out of date' : titleOf(failure) },
    h(Prose, { text: sentence(describe(failure)) }),
    hasRows && h('p', { class: 'soft' }, 'The console keeps trying.'),
  );

/** @param {{ missing: Missing[] }} props */
const Incomplete = ({ missing }) =>
  h(
    Notice,
    { title: 'This is incomplete' },
    missing.map(({ source, reason }) => h(Prose, { text: `${source}: ${reason}` })),
  );

/**
 * @template {Envelope} T
 * @extends {Component<PolledProps<T>>}
 */
export class Polled extends Component {
  /** @type {T | null} */
  #reported = null;

  /** @type {Loop<T>} */
  #loop = new Loop(
    signal => this.props.load(signal),
    () => this.#show(),
  );

  #show() {
    this.setState({});
    age?.setState({});
    if (this.#reported === this.#loop.answer) return;
    this.#reported = this.#loop.answer;
    this.props.onAnswer?.(this.#reported);
  }

  componentDidMount() {
    shown.add(this.#loop);
    this.#loop.start();
  }

  /** @param {PolledProps<T>} before */
  componentDidUpdate(before) {
    if (JSON.stringify(before.question) !== JSON.stringify(this.props.question)) this.#loop.supersede();
  }

  componentWillUnmount() {
    shown.delete(this.#loop);
    this.#loop.stop();
  }

  render() {
    const { answer, failure, isStale, isSuperseded } = this.#loop;
    const isAwaited = isSuperseded || !(answer || failure);
    return h(
      'div',
      { class: classes('polled stack', isStale && 'stale'), 'aria-busy': isAwaited },
      h(
        'div',
        { class: 'stack', role: 'status' },
        failure !== null && h(Failure, { failure, hasRows: answer !== null }),
        answer && answer.missing.length > 0 && h(Incomplete, { missing: answer.missing }),
      ),
      !answer && isAwaited && h('p', { class: 'loading' }, 'Loading…'),
      answer && this.props.draw(answer, { isStale }),
      answer?.notes.map(text => h('div', { class: 'note' }, h(Icon, { name: 'info' }), h(Prose, { text }))),
    );
  }
}

/**
 * Is `h(Polled, props)`, but lets the compiler pass the type of the answer from `load` to `draw`.
 * @template {Envelope} T
 * @param {PolledProps<T>} props
 */
export const polled = props => h(/** @type {typeof Polled<T>} */ (Polled), props);

/** @param {number} millis */
const ageInWords = millis => {
  if (millis < 10_000) return 'just now';
  return millis < 60_000 ? `${Math.floor(millis / 1000)} s ago` : `${period(millis)} ago`;
};

/** The age of the oldest answer on the screen, on a button that asks again. */
class Age extends Component {
  #ticks = 0;

  componentDidMount() {
    age = this;
    this.#ticks = window.setInterval(() => document.hidden || this.setState({}), 1000);
  }

  componentWillUnmount() {
    if (age === this) age = null;
    clearInterval(this.#ticks);
  }

  render() {
    const answered = [...shown].filter(loop => loop.answer);
    const oldest = Math.min(...answered.map(loop => loop.answer.asOf));
    const isStale = answered.some(loop => loop.isStale);
    const text = answered.length ? `${isStale ? 'Stale: from' : 'Updated'} ${ageInWords(serverNow() - oldest)}` : '';
    return h(
      'div',
      { class: classes('age row', isStale ? 'amber' : 'soft') },
      text,
      h(Button, { class: 'quiet', label: 'Refresh', onClick: refresh }, h(Icon, { name: 'again' })),
    );
  }
}

/**
 * A view: its heading with the age of its answers and its own controls, and its parts below each other.
 * @param {{ title: string, controls?: Children, class?: string, children?: Children }} props
 */
export const View = ({ title, controls, class: style, children }) =>
  h(
    'section',
    { class: classes('view stack', style) },
    h('header', null, h('h1', null, title), h(Age, null), controls && h('div', { class: 'row wrap' }, controls)),
    children,
  );
