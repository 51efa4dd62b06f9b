// Shows one event beside the list: its deliveries with their attempts, and its payload.

import { link, opened } from './address.js';
import { EventActions } from './changes.js';
import { Facts, Icon, Notice, Prose } from './components.js';
import { Cause, STATES, State, timeBeside } from './delivery.js';
import { duration, fullTime, sentence } from './format.js';
import { Panel } from './panel.js';
import { PayloadView } from './payload.js';
import { polled } from './polled.js';
import { get, post, route } from './server.js';
import { Component, Fragment, h } from './ui.js';

/**
 * @import { Parameters } from './address.js'
 * @import { Acceptance, Attempt, DeliveryDetails, EventDetails, EventList, Payload } from './event-answers.js'
 * @import { Children } from './ui.js'
 * @typedef {{ namespace: string, id: string, parameters: Parameters }} EventProps
 * @typedef {{ title?: string }} EventState
 */

/** Time after which an event's details are read again although its rows are the same, in milliseconds. */
const READ_AGAIN_AFTER = 60_000;

/** @param {string | null} text */
const code = text => text && h('code', null, text);

/** @param {{ teams: DeliveryDetails['teams'] }} props */
const Teams = ({ teams }) => {
  const items = teams.map(({ label, outcome, names }) => {
    const { icon: name, tone } = STATES[outcome];
    return h('li', { key: label }, h(Icon, { name, tone }), h('b', null, label), h('p', null, names.join(', ')));
  });
  return h('ol', { class: 'attempts' }, items);
};

/**
 * @param {Attempt} attempt
 * @param {Attempt | undefined} previous
 * @param {string} acceptedAt
 */
const drawAttempt = ({ number, at, result, millis, answer, reply, sent, resent, gaveUp }, previous, acceptedAt) => {
  // Of a long failure only some attempts are stored.
  const followsGap = number > (previous?.number ?? 0) + 1;
  const marks = [followsGap && `Attempt ${number}`, resent && 'Resent', gaveUp && 'Given up'];
  const time = h('time', null, timeBeside(at, acceptedAt));
  return h(
    'li',
    { key: `${at} ${number}` },
    sent ? h(Icon, { name: 'ok', tone: 'green' }) : h(Icon, { name: 'bad', tone: 'red' }),
    h(
      'div',
      { class: 'row wrap' },
      h('b', null, result),
      marks.map(mark => mark && h('span', { class: 'badge' }, mark)),
      h('span', { class: 'soft number end' }, time, millis !== null && ` · ${duration(millis)}`),
    ),
    answer && h('pre', null, answer),
    reply && h('p', null, `${reply}.`),
  );
};

/**
 * Of failures in a row with the same result, only the last stands open, so that they don't push the body off the screen.
 * @param {{ attempts: Attempt[], acceptedAt: string }} props
 */
const Attempts = ({ attempts, acceptedAt }) => {
  /** @type {{ key: string, likeness: string, items: Children[] }[]} */
  const runs = [];
  for (const [index, attempt] of attempts.entries()) {
    const { at, result, answer, sent, webhookId, reply } = attempt;
    const likeness = JSON.stringify([result, answer, sent, webhookId, reply]);
    const item = drawAttempt(attempt, attempts[index - 1], acceptedAt);
    const run = runs.at(-1);
    if (!sent && run?.likeness === likeness) run.items.push(item);
    else runs.push({ key: at, likeness, items: [item] });
  }
  const items = runs.flatMap(({ key, items }) => {
    if (items.length < 3) return items;
    const summary = h('summary', { class: 'soft' }, `${items.length - 1} earlier attempts with the same result`);
    const folded = h('details', null, summary, h('ol', null, items.slice(0, -1)));
    return [h('li', { key }, h(Icon, { name: 'bad', tone: 'red' }), folded), items.at(-1)];
  });
  return h('ol', { class: 'attempts' }, items);
};

/** @param {DeliveryDetails} delivery */
const withoutAttempts = ({ destination, outcome, result, teams, id }) => {
  if (destination === 'observations') return result;
  if (teams.length || id) return null;
  return outcome === 'skipped' ? 'Its “when” was false, or it was added later.' : 'No attempt is on record.';
};

/** @param {{ namespace: string, row: Acceptance, delivery: DeliveryDetails }} props */
const Delivery = ({ namespace, row, delivery }) => {
  const { destination, host, id, outcome, attempts, changes, teams, webhookIds } = delivery;
  const remark = !attempts.length && withoutAttempts(delivery);
  const mapping = link('mapping', { parameters: { ingestor: row.ingestor, event: row.eventId } });
  const isTriable = destination === 'observations' && row.payload !== null;
  const last = attempts.at(-1);
  const isQuoted = last && delivery.cause?.endsWith(last.answer || last.result);
  /** @type {[string, Children][]} */
  const ids = webhookIds.map(webhookId => ['webhook-id', code(webhookId)]);
  return h(
    'section',
    { class: 'event-delivery' },
    h(
      'div',
      { class: 'row' },
      h('h3', null, destination, ' ', h('span', { class: 'soft' }, host)),
      h(State, { delivery }),
    ),
    teams.length > 0 && h(Teams, { teams }),
    attempts.length > 0 && h(Attempts, { attempts, acceptedAt: row.acceptedAt }),
    remark && h('p', { class: 'soft' }, remark),
    changes.map(({ action, user, at }) => h('p', { class: 'soft' }, `It was ${action} by ${user} on ${fullTime(at)}.`)),
    h(Cause, { delivery: isQuoted ? { ...delivery, cause: null } : delivery }),
    (ids.length > 0 || id) && h(Facts, { pairs: [...ids, ['Dead letter', outcome === 'failed' && code(id)]] }),
    h(EventActions, { namespace, row, delivery, explains: true }),
    isTriable && h('div', null, h('a', { class: 'button small', href: mapping }, 'Try a mapping')),
  );
};

/** @param {{ namespace: string, row: Acceptance, searched: string | undefined }} props */
const AcceptanceView = ({ namespace, row, searched }) => {
  const { heading, acceptedAt, ingestor, gateway, eventId, requestId, recordId, deliveries, payload, bytes } = row;
  const batch = link('events', { parameters: { ingestor, id: requestId ?? undefined } });
  /** @type {[string, Children][]} */
  const pairs = [
    ['Accepted', h('time', null, `${fullTime(acceptedAt)} UTC`)],
    ['Ingestor', ingestor],
    ['Gateway', gateway],
    ['Event id', code(eventId)],
    ['Request id', code(requestId)],
    ['Batch', row.isEntry && requestId && h('a', { href: batch }, 'Show all its entries')],
    ['Record', code(recordId)],
  ];
  return h(
    Fragment,
    null,
    h('section', null, heading && h('h3', null, heading), h(Facts, { pairs })),
    deliveries.map(delivery => h(Delivery, { namespace, row, delivery })),
    payload && h(PayloadView, { payload, bytes, searched }),
  );
};

/** @extends {Component<EventProps, EventState>} */
export class EventPanel extends Component {
  /** The payloads that have come, by their rows' keys. Each is read once. @type {Map<string, Payload | null>} */
  #payloads = new Map();

  /** The last details, and the event's rows of that time. @type {{ rows: string, event: EventDetails } | null} */
  #last = null;

  /**
   * Gateways log each reading of responses. So a refresh asks for the event's rows, and for its details if they differ.
   * @param {AbortSignal} signal
   * @returns {Promise<EventDetails>}
   */
  #load = async signal => {
    const { namespace, id, parameters } = this.props;
    const filter = { id, ingestor: parameters.of };
    /** @type {EventList} */
    const list = await post(route(namespace, 'events', 'search'), { filter }, { signal });
    const rows = JSON.stringify([list.rows, list.missing, list.choices.searchesPayloads]);
    const known = this.#last?.rows === rows ? this.#last.event : null;
    if (known?.acceptances.length && !known.missing.length && list.asOf - known.asOf < READ_AGAIN_AFTER) {
      return { ...known, asOf: list.asOf, pollAfter: list.pollAfter };
    }
    const event = await this.#read(signal);
    this.#last = { rows, event };
    return event;
  };

  /**
   * @param {AbortSignal} signal
   * @returns {Promise<EventDetails>}
   */
  #read = async signal => {
    const { namespace, id, parameters } = this.props;
    const payloads = this.#payloads;
    /** @type {(payload: boolean) => Promise<EventDetails>} */
    const ask = async payload => {
      const query = { ingestor: parameters.of, payload };
      /** @type {EventDetails} */
      const event = await get(route(namespace, 'events', id), { query, signal });
      if (event.whyNoPayloads) payloads.clear();
      else if (payload) for (const row of event.acceptances) payloads.set(row.key, row.payload);
      else if (event.acceptances.some(row => !payloads.has(row.key))) return ask(true);
      return event;
    };
    const event = await ask(payloads.size === 0);
    return {
      ...event,
      acceptances: event.acceptances.map(row => ({ ...row, payload: payloads.get(row.key) ?? null })),
    };
  };

  /** @param {EventDetails} event */
  #draw = ({ acceptances, whyNotFound, whyNoPayloads }) => {
    const { namespace, parameters } = this.props;
    if (whyNotFound) {
      const title = 'This event can’t be shown';
      return h(Notice, { tone: 'grey', icon: 'search', title }, h(Prose, { text: sentence(whyNotFound) }));
    }
    const locked = /** @type {const} */ ({ tone: 'grey', icon: 'lock', title: 'You may not see bodies or responses' });
    return [
      acceptances.map(row => h(AcceptanceView, { key: row.key, namespace, row, searched: parameters.text })),
      whyNoPayloads && h(Notice, locked, h(Prose, { text: sentence(whyNoPayloads) })),
    ];
  };

  /** @param {EventDetails | null} event */
  #name = event => {
    const [first] = event?.acceptances ?? [];
    if (first) this.setState({ title: first.type ?? first.id });
  };

  render() {
    const title = this.state.title ?? this.props.id;
    const details = polled({ load: this.#load, draw: this.#draw, onAnswer: this.#name });
    return h(Panel, { title, label: 'Open event', closed: opened('', { of: undefined }) }, details);
  }
}
