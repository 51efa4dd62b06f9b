// The view Events: its tabs, and the pages of accepted events, waiting events and dead letters.

import { changed, link, opened } from './address.js';
import { ChangeAll, EventActions } from './changes.js';
import { Button, Empty, Tabs } from './components.js';
import { Cause, Summary } from './delivery.js';
import { EventFilters, filterOf, isFiltered, unfiltered } from './event-filters.js';
import { EventPanel } from './event.js';
import { clock, count, day, dayAndMinute } from './format.js';
import { Split } from './panel.js';
import { View, polled } from './polled.js';
import { Refused } from './refused.js';
import { post, route } from './server.js';
import { Pager, table } from './table.js';
import { Component, classes, h } from './ui.js';

/**
 * @import { DeliveryRow, EventList, EventRow } from './event-answers.js'
 * @import { ViewProps } from './frame.js'
 * @import { Column } from './table.js'
 * @typedef {{ list?: EventList | null, outcomes?: string, searchedBackTo?: string | null }} ListState
 */

/** By the parameter `tab`, which for a list of events is their outcome. */
const TABS = new Map([
  ['', { title: 'Accepted', noun: 'event' }],
  ['waiting', { title: 'Waiting', noun: 'waiting event' }],
  ['failed', { title: 'Dead letters', noun: 'failed event' }],
  ['refused', { title: 'Refused', noun: 'request' }],
]);

/** A search of several steps pauses this many times as long as it took, as the server asks for one step. */
const PAUSE_FACTOR = 4;

/** @param {{ parameters: ViewProps['parameters'] }} props The filters stay when the tab changes. */
const EventTabs = ({ parameters }) => {
  const tabs = [...TABS].map(([tab, { title }]) => ({
    title,
    href: link('events', { parameters: { ...parameters, tab, before: undefined, of: undefined } }),
    isCurrent: tab === (parameters.tab ?? ''),
  }));
  return h(Tabs, { label: 'Kinds of events', tabs });
};

/**
 * @param {string} namespace
 * @param {EventRow} row
 * @param {DeliveryRow} delivery
 */
const drawUndelivered = (namespace, row, delivery) =>
  h(
    'div',
    { key: delivery.id ?? delivery.destination, class: 'undelivered' },
    h('div', null, h(Summary, { delivery }), h(Cause, { delivery, class: 'clamp' })),
    h(EventActions, { namespace, row, delivery }),
  );

/** @param {EventRow} row */
const drawNames = ({ type, id, ingestor }) => [
  type && h('b', null, type),
  ' ',
  h('span', { class: 'event-id' }, h('code', { class: 'clamp' }, id)),
  ' ',
  h('span', { class: 'soft' }, ingestor),
];

/**
 * @param {ViewProps} props
 * @returns {Column<EventRow>[]}
 */
const columnsOf = ({ namespace, parameters }) => {
  const drawDeliveries = (/** @type {EventRow} */ row) =>
    row.deliveries.map(delivery =>
      parameters.tab ? drawUndelivered(namespace, row, delivery) : h(Summary, { delivery }),
    );
  const drawTime = (/** @type {EventRow} */ { acceptedAt }) =>
    h('time', { dateTime: acceptedAt }, `${day(acceptedAt)} ${clock(acceptedAt)}`);
  return [
    { title: 'Accepted (UTC)', class: 'tight soft event-time', cell: drawTime },
    { title: 'Event', class: 'event-names', cell: drawNames },
    { title: 'Deliveries', class: 'wide', cell: row => h('div', { class: 'deliveries' }, drawDeliveries(row)) },
  ];
};

/** @extends {Component<ViewProps, ListState>} */
class Lists extends Component {
  /** The cursor of the newer page, by that of each page that the user has come to. @type {Map<string, string>} */
  #newer = new Map();
  /** The request whose long search the user has stopped, as JSON. */
  #stopped = '';

  get #request() {
    const { parameters } = this.props;
    return { filter: filterOf(parameters), before: parameters.before };
  }

  /**
   * The server pauses after two seconds. This goes on until there is something to show.
   * @param {AbortSignal} signal
   * @returns {Promise<EventList>}
   */
  #load = async signal => {
    const [request, beganAt] = [this.#request, Date.now()];
    /** @type {(before?: string) => Promise<EventList>} */
    const ask = before => post(route(this.props.namespace, 'events', 'search'), { ...request, before }, { signal });
    try {
      let list = await ask(request.before);
      const { asOf } = list;
      const goesOn = () => !list.rows.length && !list.missing.length && this.#stopped !== JSON.stringify(request);
      while (list.older && goesOn()) {
        this.setState({ searchedBackTo: list.searchedBackTo });
        const next = await ask(list.older);
        const notes = [...new Set([...list.notes, ...next.notes])];
        list = { ...next, asOf, notes, pollAfter: Math.max(next.pollAfter, PAUSE_FACTOR * (Date.now() - beganAt)) };
      }
      if (list.older) this.#newer.set(list.older, request.before ?? '');
      return list;
    } finally {
      if (this.state.searchedBackTo) this.setState({ searchedBackTo: null });
    }
  };

  /** @param {string} time */
  #drawProgress(time) {
    const stop = () => (this.#stopped = JSON.stringify(this.#request));
    const text = h('span', { class: 'soft' }, `Searching. Nothing back to ${dayAndMinute(time)}.`);
    return h('div', { class: 'row wrap' }, text, h(Button, { class: 'small', onClick: stop }, 'Stop'));
  }

  /**
   * @param {EventList} list
   * @param {string} noun
   */
  #drawPager({ rows, older, searchedBackTo }, noun) {
    const { before } = this.props.parameters;
    const links = {
      // After a reload, only the first page is known to be newer.
      newer: before && changed({ before: this.#newer.get(before) }),
      older: older && changed({ before: older }),
    };
    const extent = older || before ? ' on this page' : '';
    const reach = searchedBackTo && ` Searched back to ${dayAndMinute(searchedBackTo)}: Older goes on from there.`;
    return h(Pager, links, `${count(rows.length, noun)}${extent}.`, reach);
  }

  /** @param {EventList} list */
  #drawList = list => {
    const { name, parameters } = this.props;
    const { title, noun } = TABS.get(parameters.tab ?? '') ?? { title: 'Events', noun: 'event' };
    if (!list.rows.length && !list.older && !parameters.before) {
      const [hasFilter, where] = [isFiltered(parameters), list.missing.length ? ' where the search has answered' : ''];
      return h(
        Empty,
        { icon: 'search', title: `No ${noun} ${hasFilter ? 'matches' : 'is kept'}${where}` },
        hasFilter && h('a', { class: 'button', href: unfiltered() }, 'Clear the filters'),
      );
    }
    return table({
      label: title,
      class: classes('events', parameters.tab && 'has-causes'),
      columns: columnsOf(this.props),
      rows: list.rows,
      keyOf: row => row.key,
      hrefOf: row => opened(row.eventId, { of: row.ingestor }),
      linkColumn: 1,
      isCurrent: row => [row.eventId, row.id].includes(name) && row.ingestor === (parameters.of ?? row.ingestor),
      foot: this.#drawPager(list, noun),
    });
  };

  render() {
    const { namespace, name, parameters } = this.props;
    const { list, searchedBackTo } = this.state;
    const request = this.#request;
    const types = [...new Set(list?.rows.flatMap(row => row.type ?? []))].sort();
    const panel = name && h(EventPanel, { key: `${parameters.of}/${name}`, namespace, id: name, parameters });
    const { filter } = request;
    const outcomes = String(filter.outcomes);
    const onAnswer = (/** @type {EventList | null} */ list) => this.setState({ list, outcomes });
    // The verbs depend on the outcome: those of another tab would cancel other events.
    const actions = list && this.state.outcomes === outcomes ? list.actions : [];
    return h(
      View,
      { title: 'Events', controls: actions.length > 0 && h(ChangeAll, { namespace, filter, actions }) },
      h(EventTabs, { parameters }),
      h(EventFilters, { parameters, choices: list?.choices, types }),
      searchedBackTo && this.#drawProgress(searchedBackTo),
      h(
        Split,
        { panel },
        polled({ key: parameters.tab, question: request, load: this.#load, draw: this.#drawList, onAnswer }),
      ),
    );
  }
}

/** @param {ViewProps} props */
export const Events = props => {
  const { namespace, parameters } = props;
  if (parameters.tab !== 'refused') return h(Lists, props);
  const { ingestor } = parameters;
  const all = h('a', { href: changed({ ingestor: undefined }) }, 'Show all');
  return h(
    View,
    { title: 'Events' },
    h(EventTabs, { parameters }),
    ingestor && h('p', null, `Only ${ingestor} is shown. `, all),
    h(Refused, { namespace, ingestor }),
  );
};
