// The view Observations: the findings and alerts of a namespace, with counts that filter them.

import { go, opened } from './address.js';
import { Badge, Command, Icon, Switch } from './components.js';
import { Counts } from './facets.js';
import { ago, count, number } from './format.js';
import { Counting, FilterLink, NoRows, Pages, Search, askList, describeKind, filtered } from './listing.js';
import { ObservationPanel, SeverityLabel, State, inUtc } from './observation.js';
import { Split } from './panel.js';
import { View, polled } from './polled.js';
import { table } from './table.js';
import { Fragment, h } from './ui.js';

/**
 * @import { Parameters } from './address.js'
 * @import { ObservationLine, ObservationList } from './finding-answers.js'
 * @import { ViewProps } from './frame.js'
 * @import { Column } from './table.js'
 */

/** The label of each filter that a click on its chip removes, by its parameter. */
const FILTERS = {
  severity: 'Severity',
  source: 'Source',
  resourceNamespace: 'Namespace',
  resource: 'Resource',
  eventType: 'Type',
  finding: 'Finding',
  detectedAt: 'Detected',
  text: 'Text',
};

/**
 * The parameter and the label of each switch, and the titles of its values.
 * @type {[string, string, Record<string, string>][]}
 */
const SWITCHES = [
  ['states', 'State', { '': 'Not ended', open: 'Open', ended: 'Ended', all: 'All' }],
  ['lines', 'Rows', { '': 'Each', byFinding: 'By finding' }],
  ['order', 'Order', { '': 'Most severe', newest: 'Newest' }],
];

/** @param {{ parameters: Parameters }} props */
const Filters = ({ parameters }) => {
  const switches = SWITCHES.map(([name, label, titles]) =>
    h(Switch, {
      label,
      choices: Object.entries(titles),
      value: parameters[name] ?? '',
      onChange: value => go(filtered({ [name]: value })),
    }),
  );
  const chips = Object.entries(FILTERS).map(([name, label]) => {
    const value = parameters[name];
    const text = h(
      'span',
      { class: 'cut' },
      h('span', { class: 'unseen' }, 'Remove the filter '),
      `${label}: ${value}`,
    );
    return value && h(FilterLink, { name, value, class: 'finding-chip' }, text, h(Icon, { name: 'close' }));
  });
  const search = { label: 'Search Observations', placeholder: 'CVE, rule, workload, image or summary' };
  return h(
    'div',
    { class: 'filters' },
    h(Search, { ...search, text: parameters.text ?? '' }),
    switches,
    chips.some(Boolean) && h('div', { class: 'row wrap finding-chips' }, chips),
  );
};

/** @param {ObservationLine} line */
const drawState = ({ first, observations, ended }) => {
  if (observations === 1 || !ended) return first.state && h(State, { row: first });
  const text = ended === observations ? `All ${number(ended)} ended` : `${number(ended)} ended`;
  return h(Badge, { tone: 'grey', icon: 'skip', quiet: ended < observations }, text);
};

/**
 * @param {ObservationLine} line
 * @param {boolean} isByFinding
 */
const drawFinding = ({ first, observations }, isByFinding) => {
  const { summary, finding, source } = first;
  const [title, subtitle] = isByFinding || !summary ? [finding, summary] : [summary, finding];
  const events = observations === 1 && first.count > 1 && count(first.count, 'event');
  return [
    h('b', null, title),
    h('small', null, [source, subtitle, events].filter(Boolean).join(' · ')),
    observations === 1 && first.place && h('small', null, first.place),
  ];
};

/** @param {ObservationLine} line */
const drawResource = ({ first, observations, resources }) => {
  const title = resources > 1 ? count(resources, 'resource') : first.resource;
  const subtitle = observations > 1 ? count(observations, 'Observation') : describeKind(first);
  return Boolean(title || subtitle) && [h('b', null, title), h('small', null, subtitle)];
};

/** @param {ObservationLine} line */
const drawTime = ({ first: { detectedAt, lastSeen } }) => [
  detectedAt && h('time', { class: 'soft', title: inUtc(detectedAt) ?? '' }, ago(detectedAt)),
  lastSeen && h('small', { title: inUtc(lastSeen) ?? '' }, `last ${ago(lastSeen)}`),
];

/**
 * @param {ObservationList} answer
 * @param {ViewProps} view
 */
const drawNoRows = ({ listing, found, lacksIngestors }, { namespace, me }) =>
  h(
    NoRows,
    { listing, plural: 'Observations' },
    found.inOtherStates > 0 &&
      h(
        'a',
        { class: 'button', href: filtered({ states: 'all' }) },
        `Show ${number(found.inOtherStates)} in other states`,
      ),
    lacksIngestors === false && h('p', null, 'They appear here as soon as an Ingestor with a mapping reports any.'),
    lacksIngestors && [
      h(
        'p',
        null,
        'An Ingestor with a mapping creates them. This prints one for Falco, and likewise for trivy or kyverno:',
      ),
      h(Command, { text: `${me.program} init falco -n ${namespace}` }),
    ],
  );

/**
 * @param {ObservationList} answer
 * @param {ViewProps} view
 */
const drawRows = ({ found: { page, withoutFixes } }, { name, parameters }) => {
  const isByFinding = parameters.lines === 'byFinding';
  /** @type {Column<ObservationLine>[]} */
  const columns = [
    { title: 'Severity', class: 'tight', cell: ({ first }) => h(SeverityLabel, first) },
    { title: 'State', class: 'tight', cell: drawState },
    { title: 'Finding', class: 'wide', cell: line => drawFinding(line, isByFinding) },
    { title: 'Resource', class: 'finding-subject', cell: drawResource },
    { title: 'Detected', class: 'tight finding-time', cell: drawTime },
  ];
  const rows = table({
    label: 'Observations',
    class: 'finding-table',
    columns,
    rows: page.rows,
    keyOf: ({ first }) => (isByFinding ? first.finding : first.name),
    hrefOf: ({ first, observations }) =>
      observations > 1 ? filtered({ finding: first.finding, lines: undefined }) : opened(first.name),
    linkColumn: 2,
    isCurrent: ({ first, observations }) => observations === 1 && first.name === name,
    foot: h(Pages, { page, noun: isByFinding ? 'finding' : 'Observation' }),
  });
  const note =
    `The sources of ${count(withoutFixes, 'open finding')} show no fixes, as with every webhook. ` +
    'Such a finding stays open after its fix, until nothing has reported it for its whole period.';
  return h(Fragment, null, rows, withoutFixes > 0 && h('div', { class: 'note' }, h(Icon, { name: 'info' }), note));
};

/** @param {ViewProps} view */
export const Observations = view => {
  const { namespace, name, parameters } = view;
  const list = polled({
    question: parameters,
    load: signal => /** @type {Promise<ObservationList>} */ (askList(namespace, 'observations', parameters, signal)),
    draw: answer => [
      h(Counting, answer),
      answer.listing.listed > 0 && h(Counts, answer),
      answer.found.page.total ? drawRows(answer, view) : drawNoRows(answer, view),
    ],
  });
  return h(
    View,
    { title: 'Observations' },
    h(Filters, { parameters }),
    h(Split, { panel: name && h(ObservationPanel, { ...view, key: name }) }, list),
  );
};
