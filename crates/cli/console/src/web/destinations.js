// The overview's open Destination, and its list of those that stand under no Ingestor.

import { go, link, opened } from './address.js';
import { Facts, Notice, Prose } from './components.js';
import { number, shortTime } from './format.js';
import { asksToClose } from './panel.js';
import { StateBadge } from './problems.js';
import { SuspendButton } from './suspend.js';
import { table } from './table.js';
import { Component, createRef, h } from './ui.js';

/**
 * @import { DestinationRow, Flow } from './problem-answers.js'
 * @typedef {{ namespace: string, name: string, destination: DestinationRow | undefined, flows: Flow[] }} OpenProps
 */

/** @param {DestinationRow} destination */
const describeKind = ({ isNotified, isInFlow }) => {
  if (isNotified) return 'Notifications about Observations';
  return isInFlow ? 'Forwarded events' : 'Nothing, until an Ingestor names it';
};

/**
 * @param {string} name
 * @param {Flow[]} flows
 */
const drawSenders = (name, flows) =>
  flows.flatMap(flow =>
    flow.targets
      .filter(target => target.name === name)
      .map(({ waiting }) => h('div', null, `${flow.name ?? 'Deleted Ingestors'}: ${number(waiting)} waiting`)),
  );

/**
 * @param {DestinationRow} destination
 * @param {OpenProps} props
 */
const drawDetails = (destination, { namespace, name, flows }) => {
  const { to, sent, remarks, isInFlow, subscribers, awaySubscribers, action } = destination;
  /** @type {(tab: string, words: string) => import('./ui.js').Children} */
  const toEvents = (tab, words) =>
    isInFlow && h('a', { class: 'button', href: link('events', { parameters: { tab, destination: name } }) }, words);
  /** @type {[string, import('./ui.js').Children][]} */
  const pairs = [
    ['Gets', describeKind(destination)],
    ['Receiver', to],
    ['Sent so far', number(sent)],
    ['From', isInFlow && drawSenders(name, flows)],
    ['Subscribers', to === 'subscribers' && (subscribers.join(', ') || 'none is ready')],
    ['Away', awaySubscribers.map(it => `${it.name} (since ${shortTime(it.since)})`).join(', ')],
  ];
  return [
    remarks.map(text => h(Prose, { text })),
    h(Facts, { pairs }),
    h(
      'div',
      { class: 'row wrap' },
      toEvents('waiting', 'Show waiting events'),
      toEvents('failed', 'Show dead letters'),
      h(SuspendButton, { namespace, destination: name, action }),
    ),
  ];
};

/**
 * It takes the focus when it opens, since its link may be a screen below.
 * @extends {Component<OpenProps>}
 */
export class OpenDestination extends Component {
  /** @type {import('./vendor/preact.js').RefObject<HTMLElement | null>} */
  #card = createRef();

  /** @param {KeyboardEvent} event */
  #closeOnEscape = event => asksToClose(event) && go(opened(''));

  componentDidMount() {
    addEventListener('keydown', this.#closeOnEscape);
    this.#card.current?.focus();
  }

  componentWillUnmount() {
    removeEventListener('keydown', this.#closeOnEscape);
  }

  render() {
    const { namespace, name, destination } = this.props;
    const close = h(
      'a',
      { class: 'button small end', href: opened(''), 'aria-label': 'Close the Destination' },
      'Close',
    );
    if (!destination) {
      const title = `No Destination ${name} is listed in ${namespace}`;
      return h(Notice, { tone: 'grey', title, action: close }, h('p', null, 'It may have been deleted or renamed.'));
    }
    return h(
      'article',
      { class: 'card padded stack open-destination', 'aria-label': 'Open Destination', tabIndex: -1, ref: this.#card },
      h('div', { class: 'row' }, h('h2', null, name), h(StateBadge, { state: destination.state }), close),
      drawDetails(destination, this.props),
    );
  }
}

/** @param {{ namespace: string, destinations: DestinationRow[] }} props */
export const OtherDestinations = ({ namespace, destinations }) => {
  const rows = destinations.filter(it => !it.isInFlow);
  if (!rows.length) return null;
  return table({
    label: 'Other Destinations',
    rows,
    keyOf: row => row.name,
    hrefOf: row => opened(row.name),
    columns: [
      { title: 'Other Destinations', class: 'wide', cell: row => [h('b', null, row.name), h('small', null, row.to)] },
      { title: 'Gets', class: 'minor', cell: describeKind },
      { title: 'State', class: 'tight', cell: ({ state }) => h(StateBadge, { state }) },
      { title: 'Sent so far', class: 'number', cell: row => number(row.sent) },
      {
        title: 'Action',
        class: 'actions',
        cell: ({ name, action }) => h(SuspendButton, { namespace, destination: name, action }),
      },
    ],
  });
};
