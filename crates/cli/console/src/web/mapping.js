// The view Mapping: tries a changed mapping on real events. Nothing in the cluster changes.

import { changed, go, link, settle } from './address.js';
import { startChange } from './change-flow.js';
import { Button, Copy, Empty, Icon, Notice, Prose } from './components.js';
import { count } from './format.js';
import { View, polled } from './polled.js';
import { get, post, route } from './server.js';
import { Component, classes, h } from './ui.js';

/**
 * @import { Case, Mappings, Tried } from './change-answers.js'
 * @import { ViewProps } from './frame.js'
 * @typedef {{ namespace: string, ingestor: string, parameters: ViewProps['parameters'] }} BenchProps
 */

/** Pause in typing after which the text is tried, in milliseconds. Each trial fetches events from all gateways. */
const TYPING_PAUSE = 300;

/** The parameters of the address that narrow the events, named as in a filter. */
const FILTERS = ['type', 'since', 'until', 'where', 'contains'];

const ADVICE = 'Nothing in the cluster changes. Copy the YAML into your file, below `spec:`, and apply it.';

/**
 * An edit is kept for as long as its tab is open.
 * @param {{ namespace: string, ingestor: string }} owner
 */
const draftKey = ({ namespace, ingestor }) => `mapping ${namespace}/${ingestor}`;

/** @param {Event} event Of a field */
const valueOf = event => /** @type {HTMLInputElement} */ (event.currentTarget).value;

/** @param {{ tried: Tried, namespace: string }} props */
const Verdict = ({ tried: { mistakes, losesEvents, heading, cases, retry }, namespace }) => {
  const action =
    retry &&
    h(
      Button,
      {
        unavailable: retry.action.unavailable,
        onClick: () => startChange({ namespace, verb: retry.action.verb, filter: retry.filter }),
      },
      h(Icon, { name: 'again' }),
      `Retry ${count(retry.count, 'dead letter')}`,
    );
  const tone = mistakes.length ? 'amber' : losesEvents ? 'red' : cases.length ? 'green' : 'grey';
  const title = mistakes.length ? 'This mapping can’t be used yet.' : heading;
  return h(Notice, { tone, title, action }, h(Prose, { text: ADVICE }));
};

/** @param {Case} tried */
const drawCase = ({ id, name, eventType, before, after, isLost, isChosen }) =>
  h(
    'li',
    { key: id },
    h(
      'button',
      { type: 'button', 'aria-current': isChosen || undefined, onClick: () => settle(changed({ event: id })) },
      h('span', { class: 'cut' }, name, eventType && h('small', { class: 'soft' }, ` ${eventType}`)),
      h('span', { class: isLost ? 'red' : 'soft' }, before && before !== after ? `${before} → ${after}` : after),
    ),
  );

/**
 * One item for each line of the text, which is empty if that gives no value.
 * @param {string[]} lines
 * @param {Tried} tried
 */
const drawValues = (lines, { values, mistakes }) =>
  lines.map((_, index) => {
    const mistake = mistakes.find(({ line }) => line === index + 1);
    const value = mistake
      ? { text: mistake.message, isError: true }
      : values.findLast(({ line }) => line === index + 1);
    return h(
      'li',
      { class: classes(value?.isError && 'red'), title: value?.text, 'data-line': index + 1 },
      value?.text,
    );
  });

/**
 * @param {string} title
 * @param {string} hint
 * @param {import('./ui.js').Children} [controls]
 */
const cardHead = (title, hint, controls) =>
  h('header', { class: 'row wrap' }, h('h2', null, title), h('small', { class: 'soft' }, hint), controls);

/** @extends {Component<BenchProps>} */
class Bench extends Component {
  /** `draft` is the edited text, and `asked` the one that is tried. Null: the mapping in force. */
  state = { draft: sessionStorage.getItem(draftKey(this.props)), asked: sessionStorage.getItem(draftKey(this.props)) };

  #typing = 0;

  /** @type {Tried | null} */
  #tried = null;

  /** @type {string | null} */
  #inForce = null;

  /** The last trial without mistakes, whose results stay in view while the text has some. @type {Tried | null} */
  #lastUsable = null;

  componentWillUnmount() {
    clearTimeout(this.#typing);
  }

  /** @param {string | null} draft */
  #edit(draft) {
    if (draft === null) sessionStorage.removeItem(draftKey(this.props));
    else sessionStorage.setItem(draftKey(this.props), draft);
    this.setState({ draft });
    clearTimeout(this.#typing);
    this.#typing = window.setTimeout(() => this.setState({ asked: draft }), draft === null ? 0 : TYPING_PAUSE);
  }

  /** @param {Tried | null} tried */
  #take = tried => {
    if (tried && !tried.mistakes.length) this.#lastUsable = tried;
    // Once the edit is applied, the editor follows the Ingestor again.
    if (tried && tried.inForce === this.state.draft) this.#edit(null);
    this.#tried = tried;
    this.#inForce = tried?.inForce ?? this.#inForce;
    this.setState({});
  };

  /** @param {string} text */
  #drawEditor(text) {
    const tried = this.#tried;
    const lines = text.split('\n');
    const controls = h(
      'div',
      { class: 'row end' },
      this.state.draft !== null &&
        h(Button, { class: 'small', onClick: () => this.#edit(null) }, 'Back to the mapping in force'),
      h(Copy, { text: text.replace(/^(?=.)/gm, '  '), what: 'the YAML' }),
    );
    const mistakes = tried?.mistakes.map(({ line, message }) =>
      h('li', null, h(Prose, { text: line ? `Line ${line}: ${message}` : message })),
    );
    return h(
      'section',
      { class: 'card mapping-text', 'aria-label': 'Mapping' },
      cardHead('Mapping', 'and each line’s value', controls),
      h(
        'div',
        { class: 'mapping-editor' },
        h('pre', { class: 'soft', 'aria-hidden': 'true' }, lines.map((_, index) => index + 1).join('\n')),
        h('textarea', {
          'aria-label': 'Mapping as YAML',
          spellcheck: false,
          autocapitalize: 'off',
          wrap: 'off',
          rows: lines.length + 1,
          value: text,
          onInput: (/** @type {Event} */ event) => this.#edit(valueOf(event)),
        }),
        h('ol', { 'aria-label': 'Value of each line' }, tried && drawValues(lines, tried)),
      ),
      h('div', { class: 'mapping-mistakes red', role: 'status' }, h('ul', null, mistakes)),
    );
  }

  /** @param {Tried} usable */
  #drawResults(usable) {
    const style = classes('card', usable !== this.#tried && 'mapping-outdated');
    return h(
      'div',
      { class: 'mapping-results' },
      h(
        'section',
        { class: style, 'aria-label': 'Events' },
        cardHead('Events', 'in force → changed'),
        h('ul', { class: 'mapping-cases' }, usable.cases.map(drawCase)),
      ),
      h(
        'section',
        { class: style, 'aria-label': 'Observation' },
        cardHead('Observation', 'of the chosen event'),
        h('pre', { class: classes(!usable.hasObservation && 'red'), tabIndex: 0 }, usable.observation),
      ),
    );
  }

  render() {
    const { namespace, ingestor, parameters } = this.props;
    const narrowed = FILTERS.filter(name => parameters[name]).map(name => [name, parameters[name]]);
    const question = { text: this.state.asked, chosen: parameters.event, filter: Object.fromEntries(narrowed) };
    const text = this.state.draft ?? this.#inForce;
    const usable = this.#tried && this.#lastUsable;
    return h(
      'div',
      { class: 'stack' },
      narrowed.length > 0 &&
        h(
          'p',
          null,
          `Only events with ${narrowed.map(pair => pair.join(' ')).join(', ')}. `,
          h('a', { href: link('mapping', { parameters: { ingestor } }) }, 'Try all'),
        ),
      polled({
        question,
        load: signal =>
          /** @type {Promise<Tried>} */ (post(route(namespace, 'ingestors', ingestor, 'try'), question, { signal })),
        draw: tried => h(Verdict, { tried, namespace }),
        onAnswer: this.#take,
      }),
      // The editor stands outside, so that a failed request doesn't take it from under the user's hands.
      text !== null &&
        h(
          'div',
          { class: 'mapping-bench' },
          this.#drawEditor(text),
          usable && usable.cases.length > 0 && this.#drawResults(usable),
        ),
    );
  }
}

/** @extends {Component<ViewProps>} */
export class Mapping extends Component {
  state = { ingestors: /** @type {string[]} */ ([]) };

  /** @param {Mappings} answer */
  #drawAbsence = ({ ingestors }) => {
    const { namespace } = this.props;
    if (ingestors.length || this.props.parameters.ingestor) return null;
    const text = 'A mapping turns the requests of a webhook into Observations. It begins with `spec.normalize`.';
    return h(Empty, { icon: 'code', title: `No Ingestor of ${namespace} has a mapping to try` }, h(Prose, { text }));
  };

  render() {
    const { namespace, parameters } = this.props;
    const ingestor = parameters.ingestor || this.state.ingestors[0];
    const names = [...new Set([...this.state.ingestors, ingestor])];
    /** @param {string} name */
    const option = name => {
      const isEdited = name !== ingestor && sessionStorage.getItem(draftKey({ namespace, ingestor: name })) !== null;
      return h('option', { value: name }, isEdited ? `${name} (edited)` : name);
    };
    const choice = h(
      'select',
      {
        'aria-label': 'Ingestor',
        value: ingestor,
        onInput: event => go(link('mapping', { parameters: { ingestor: valueOf(event) } })),
      },
      ingestor && names.map(option),
    );
    return h(
      View,
      { title: 'Mapping', class: 'mapping', controls: ingestor && choice },
      polled({
        load: signal => /** @type {Promise<Mappings>} */ (get(route(namespace, 'mappings'), { signal })),
        draw: this.#drawAbsence,
        onAnswer: answer => answer && this.setState({ ingestors: answer.ingestors }),
      }),
      ingestor && h(Bench, { key: ingestor, namespace, ingestor, parameters }),
    );
  }
}
