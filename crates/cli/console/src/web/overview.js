// The view Overview: a namespace's problems, its traffic at all gateways, and which Ingestor sends where.

import { changed, go, opened } from './address.js';
import { Notice, Prose, Switch } from './components.js';
import { OpenDestination, OtherDestinations } from './destinations.js';
import { Flows } from './flows.js';
import { sentence } from './format.js';
import { View, polled } from './polled.js';
import { Doubt, ProblemList } from './problems.js';
import { Refusals } from './refused.js';
import { get, route } from './server.js';
import { FirstSteps } from './start.js';
import { Traffic } from './traffic.js';
import { h } from './ui.js';

/**
 * @import { ViewProps } from './frame.js'
 * @import { OverviewAnswer } from './problem-answers.js'
 */

/** @type {[string, string][]} */
const RANGES = [
  ['1h', '1 hour'],
  ['24h', '24 hours'],
];

/**
 * Says to what the charts are limited.
 * @param {string | undefined} ingestor
 * @param {string | undefined} destination
 */
const drawChoice = (ingestor, destination) => {
  const parts = [ingestor && `the Ingestor ${ingestor}`, destination && `the deliveries to ${destination}`];
  const all = h('a', { href: opened('', { ingestor: undefined }) }, 'Show all');
  const words = parts.filter(Boolean).join(' and ');
  return words && h('p', { class: 'foot' }, `The charts show only ${words}. `, all);
};

/**
 * @param {OverviewAnswer} answer
 * @param {ViewProps} props
 * @param {string} range
 */
const drawOverview = (answer, { namespace, name, parameters: { ingestor }, me }, range) => {
  const { doubt, problems, start, noAccess, flows, destinations, refusals } = answer;
  const destination = destinations.find(it => it.name === name);
  const choice = drawChoice(ingestor, destination?.isNotified ? undefined : name);
  const withoutCounts = { tone: /** @type {const} */ ('grey'), icon: 'lock', title: 'You may not see the traffic' };
  return [
    h(Doubt, { doubt }),
    name && h(OpenDestination, { key: name, namespace, name, destination, flows }),
    h(ProblemList, { problems }),
    noAccess && h(Notice, withoutCounts, h(Prose, { text: sentence(noAccess) })),
    start && h(FirstSteps, { start }),
    (!start || start.hasTraffic) && h(Traffic, { answer, range, gateway: me.gateway, choice }),
    flows.length > 0 && h(Flows, { flows, namespace, range, destinations, chosen: ingestor }),
    h(OtherDestinations, { namespace, destinations }),
    h(Refusals, { rows: refusals }),
  ];
};

/** @param {ViewProps} props */
export const Overview = props => {
  const range = props.parameters.range === '24h' ? '24h' : '1h';
  const query = { range, ingestor: props.parameters.ingestor, destination: props.name };
  const onChange = (/** @type {string} */ range) => go(changed({ range }));
  return h(
    View,
    { title: 'Overview', controls: h(Switch, { label: 'Period', choices: RANGES, value: range, onChange }) },
    polled({
      question: query,
      load: signal =>
        /** @type {Promise<OverviewAnswer>} */ (get(route(props.namespace, 'overview'), { query, signal })),
      draw: answer => drawOverview(answer, props, range),
    }),
  );
};
