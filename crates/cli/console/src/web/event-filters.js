// The form above the lists of events. Its values live in the address, and the server reads them.

import { changed, go, here } from './address.js';
import { Button, Icon } from './components.js';
import { refresh } from './refresh.js';
import { Component, classes, createRef, h } from './ui.js';

/**
 * @import { Parameters } from './address.js'
 * @import { Choices, EventFilter } from './event-answers.js'
 * @typedef {{ parameters: Parameters, choices: Choices | undefined, types: string[] }} FormProps
 * @typedef {{ typed: Parameters, isUnfolded?: boolean }} FormState `typed` has the field that differs from the address.
 */

const FIELDS = ['ingestor', 'destination', 'type', 'id', 'text', 'where', 'time', 'since', 'until', 'outcome'];

/** @type {[string, string][]} */
const TIMES = [
  ['', 'All that is kept'],
  ['1h', 'Last hour'],
  ['24h', 'Last 24 hours'],
  ['7d', 'Last 7 days'],
  ['range', 'From … until …'],
];

/** @type {[string, string][]} */
const OUTCOMES = [
  ['', 'Any outcome'],
  ['sent', 'Sent'],
  ['skipped', 'Skipped'],
  ['unknown', 'Unknown'],
];

/** @param {Parameters} parameters */
export const isFiltered = parameters => FIELDS.some(name => parameters[name]);

/** Returns the link to this tab without its filters. */
export const unfiltered = () => changed(Object.fromEntries([...FIELDS, 'before'].map(name => [name, undefined])));

/**
 * Returns the filter of an address, for the list and for the buttons that change all of it.
 * @param {Parameters} parameters
 * @returns {EventFilter}
 */
export const filterOf = ({ tab, ingestor, destination, type, id, text, where, time, since, until, outcome }) => {
  const inUtc = (/** @type {string | undefined} */ minute) => minute && `${minute}Z`;
  const times = time === 'range' ? { since: inUtc(since), until: inUtc(until) } : { since: time };
  const wanted = tab ?? outcome;
  return { ingestor, destination, type, id, contains: text, where, ...times, outcomes: wanted ? [wanted] : [] };
};

/**
 * @param {string} any The title of the first choice, which has no value
 * @param {string[]} names
 * @returns {[string, string][]}
 */
const orAny = (any, names = []) => [['', any], ...names.map(name => /** @type {[string, string]} */ ([name, name]))];

/**
 * Searches whenever a field is changed and left, so that the list, and what "all" means, are those of the form.
 * @extends {Component<FormProps, FormState>}
 */
export class EventFilters extends Component {
  /** @type {FormState} */
  state = { typed: {} };
  /** @type {import('./vendor/preact.js').RefObject<HTMLInputElement | null>} */
  #text = createRef();

  /** @param {KeyboardEvent} press */
  #focusOnSlash = press => {
    const isTyping = press.target instanceof Element && press.target.closest('input, textarea, select, dialog');
    if (press.key !== '/' || isTyping || !this.#text.current?.offsetParent) return;
    press.preventDefault();
    this.#text.current.focus();
  };

  componentDidMount() {
    addEventListener('keydown', this.#focusOnSlash);
  }

  componentWillUnmount() {
    removeEventListener('keydown', this.#focusOnSlash);
  }

  /** @param {Event} change */
  #search = ({ target }) => {
    const { name, value } = /** @type {HTMLInputElement} */ (target);
    this.setState({ typed: {} });
    go(changed({ [name]: value.trim(), before: undefined }));
  };

  /** @param {SubmitEvent} submit */
  #searchAgain = submit => {
    submit.preventDefault();
    const first = changed({ before: undefined });
    if (first === here()) void refresh();
    else go(first);
  };

  /**
   * @param {string} name
   * @param {string} label
   * @param {object} attributes
   */
  #input(name, label, attributes) {
    const onInput = (/** @type {Event} */ { target }) =>
      this.setState({ typed: { [name]: /** @type {HTMLInputElement} */ (target).value } });
    const value = this.state.typed[name] ?? this.props.parameters[name] ?? '';
    const common = { key: name, name, value, onInput, spellcheck: false, autocapitalize: 'off', autocomplete: 'off' };
    return h('input', /** @type {{}} */ ({ 'aria-label': label, ...common, ...attributes }));
  }

  /**
   * @param {string} name
   * @param {string} label
   * @param {[string, string][]} choices
   */
  #select(name, label, choices) {
    const value = this.props.parameters[name] ?? '';
    const all = choices.some(([own]) => own === value) ? choices : [...choices, [value, value]];
    const options = all.map(([own, title]) => h('option', { key: own, value: own }, title));
    return h('select', { key: name, name, value, 'aria-label': label }, options);
  }

  render() {
    const { parameters, choices, types } = this.props;
    const searchesPayloads = choices?.searchesPayloads ?? true;
    const hint = searchesPayloads ? 'Text in the body or the ids' : 'Text in the ids';
    const hidden = FIELDS.filter(name => name !== 'text' && parameters[name]).length;
    const { isUnfolded = false } = this.state;
    const unfolds = {
      class: 'unfolds',
      pressed: isUnfolded,
      onClick: () => this.setState({ isUnfolded: !isUnfolded }),
    };
    const style = classes('filters event-filters', isUnfolded && 'is-unfolded');
    const isRange = parameters.time === 'range';
    const expression = { class: 'expression', placeholder: "CEL: body.type == 'invoice.paid'" };
    return h(
      'form',
      { class: style, role: 'search', onChange: this.#search, onSubmit: this.#searchAgain },
      this.#select('ingestor', 'Ingestor', orAny('All Ingestors', choices?.ingestors)),
      this.#select('destination', 'Destination', orAny('All Destinations', choices?.destinations)),
      this.#select('time', 'Time', TIMES),
      isRange && this.#input('since', 'From, in UTC', { type: 'datetime-local' }),
      isRange && this.#input('until', 'Until, in UTC', { type: 'datetime-local' }),
      !parameters.tab && this.#select('outcome', 'Outcome', OUTCOMES),
      this.#input('type', 'Type', {
        placeholder: 'Type',
        title: 'Such as invoice.* or push,release',
        list: 'event-types',
      }),
      h(
        'datalist',
        { id: 'event-types' },
        types.map(value => h('option', { key: value, value })),
      ),
      this.#input('id', 'Whole id of an event, a request or a delivery', { placeholder: 'Id' }),
      h(
        'label',
        { class: 'search' },
        h(Icon, { name: 'search' }),
        this.#input('text', hint, { placeholder: hint, ref: this.#text }),
      ),
      (searchesPayloads || parameters.where) && this.#input('where', 'CEL expression', expression),
      h(Button, unfolds, hidden ? `Filters (${hidden})` : 'Filters'),
      h('button', { class: 'primary' }, 'Search'),
    );
  }
}
