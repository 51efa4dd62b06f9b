// The overview's list of which Ingestor sends where.

import { changed, link, opened } from './address.js';
import { Badge, Copy, Prose } from './components.js';
import { number } from './format.js';
import { StateBadge, countOrDash } from './problems.js';
import { SuspendButton } from './suspend.js';
import { classes, h } from './ui.js';

/**
 * @import { Parameters } from './address.js'
 * @import { DestinationRow, Flow, Target } from './problem-answers.js'
 * @typedef {{ namespace: string, range: string, destinations: DestinationRow[], chosen?: string }} Context
 * `chosen` is the Ingestor to which the charts are limited.
 */

/** The name under which an Ingestor's own Observations stand among its Destinations. */
const OBSERVATIONS = 'observations';

/** @param {Element | null} element The Ingestor to which a problem's link has led */
const reveal = element => void requestAnimationFrame(() => element?.scrollIntoView({ block: 'nearest' }));

/**
 * @param {string} label
 * @param {number | null} value
 * @param {Parameters} parameters Those of the events that it counts
 * @param {string} [tone] Marks a value above 0
 */
const drawNumber = (label, value, parameters, tone) =>
  h(
    'a',
    { class: classes('number', value ? tone : 'soft'), href: link('events', { parameters }) },
    h('small', null, label),
    ' ',
    value && tone ? h('b', null, number(value)) : countOrDash(value),
  );

/**
 * @param {Flow} flow
 * @param {Target} target
 * @param {Context} context
 */
const drawTarget = (flow, { name, state, sent, failed, waiting, deadLetters, remarks }, context) => {
  const { namespace, range } = context;
  const destination = context.destinations.find(it => it.name === name);
  const own = { ingestor: flow.name ?? undefined, destination: name };
  const title = h('b', null, name);
  return h(
    'li',
    { key: name, class: 'flow-target' },
    h(
      'div',
      null,
      destination ? h('a', { href: opened(name, { ingestor: undefined }) }, title) : title,
      h('small', { class: 'soft' }, name === OBSERVATIONS ? 'in the cluster' : destination?.to),
    ),
    h('span', null, h(StateBadge, { state })),
    drawNumber('Sent', sent, { ...own, outcome: 'sent', time: range }),
    // Without a time, since an event of yesterday may fail today.
    drawNumber('Failures', failed, own, state === 'Ready' ? undefined : 'red'),
    drawNumber('Waiting', waiting, { ...own, tab: 'waiting' }, 'amber'),
    drawNumber('Dead letters', deadLetters, { ...own, tab: 'failed' }, 'red'),
    h(
      'span',
      { class: 'flow-action' },
      destination && h(SuspendButton, { namespace, destination: name, action: destination.action }),
    ),
    remarks.map(text => h(Prose, { text, class: 'soft' })),
  );
};

/**
 * @param {Flow} flow
 * @param {string} ingestor
 * @param {string} range
 */
const drawRequests = ({ accepted, refused, keepFor, state }, ingestor, range) =>
  h(
    'div',
    { class: 'soft end' },
    h('a', { href: link('events', { parameters: { ingestor, time: range } }) }, `${countOrDash(accepted)} accepted`),
    ' · ',
    h(
      'a',
      { class: refused ? 'amber' : undefined, href: link('events', { parameters: { ingestor, tab: 'refused' } }) },
      `${countOrDash(refused)} refused`,
    ),
    state !== 'Missing' && ` · ${keepFor ? `kept for ${keepFor}` : 'no history'}`,
  );

/**
 * @param {Flow} flow
 * @param {Context} context
 */
const drawFlow = (flow, context) => {
  const { name, state, url, subscription, targets } = flow;
  const isChosen = name === context.chosen;
  const chooser = {
    href: changed({ ingestor: isChosen ? undefined : (name ?? undefined) }),
    title: isChosen ? 'Show all in the charts' : 'Show only this Ingestor in the charts',
  };
  return h(
    'li',
    { key: name ?? '', class: classes('flow', isChosen && 'is-chosen'), ref: isChosen ? reveal : undefined },
    h(
      'div',
      { class: 'row wrap' },
      h('h3', null, name ? h('a', chooser, name) : 'Deleted Ingestors'),
      state === 'Missing' ? h(Badge, { tone: 'grey', icon: 'skip' }, 'Deleted') : h(StateBadge, { state }),
      name && drawRequests(flow, name, context.range),
    ),
    subscription && h('div', { class: 'flow-source soft' }, `Subscribes to ${subscription}`),
    url && h('div', { class: 'flow-source row soft' }, url, h(Copy, { text: url, what: `the URL of ${name}` })),
    targets.length > 0 &&
      h(
        'ul',
        null,
        targets.map(target => drawTarget(flow, target, context)),
      ),
  );
};

/** @param {{ flows: Flow[] } & Context} props */
export const Flows = ({ flows, ...context }) => {
  const period = context.range === '24h' ? '24 h' : '1 h';
  const numbers = [`Sent, ${period}`, `Failures, ${period}`, 'Waiting', 'Dead letters'];
  return h(
    'div',
    { class: 'card flows' },
    h('h2', { class: 'unseen' }, 'Ingestors'),
    h(
      'div',
      { class: 'flow-target flow-head', 'aria-hidden': 'true' },
      h('span', null, 'Ingestor, and its Destinations'),
      h('span', null, 'State'),
      numbers.map(title => h('span', { class: 'number' }, title)),
    ),
    h(
      'ul',
      null,
      flows.map(flow => drawFlow(flow, context)),
    ),
  );
};
