// The view Fleet: the leader, the gateways, who serves which journal, and which core owns which buckets.

import { Facts, Notice, Prose } from './components.js';
import { clock, count, day, sentence } from './format.js';
import { View, polled } from './polled.js';
import { ProblemList, StateBadge, countOrDash } from './problems.js';
import { get } from './server.js';
import { table } from './table.js';
import { h } from './ui.js';

/**
 * @import { Buckets, Core, FleetAnswer, GatewayRow, JournalRow } from './problem-answers.js'
 * @import { Column } from './table.js'
 */

/** Number of lines in which a core's buckets are drawn. */
const LINES = 4;

/** @type {Column<{ state: string }>} */
const STATE = { title: 'State', class: 'tight', cell: ({ state }) => h(StateBadge, { state }) };

/** @type {Column<{ waiting: number | null }>} */
const WAITING = { title: 'Waiting', class: 'number', cell: row => countOrDash(row.waiting) };

/**
 * @param {string} name
 * @param {string | null} remark
 */
const drawName = (name, remark) => [
  h('b', null, name),
  remark && h('small', null, h(Prose, { text: remark, inline: true })),
];

/** @param {FleetAnswer['leader']} leader */
const drawLeader = ({ isAlive, text }) => {
  if (isAlive) return h(Notice, { tone: 'green', title: 'The leader is alive' }, h(Prose, { text: sentence(text) }));
  const title = isAlive === null ? 'The leader is unknown' : 'No core leads';
  return h(Notice, { tone: isAlive === null ? 'grey' : 'red', title }, h(Prose, { text: sentence(text) }));
};

/** @param {GatewayRow[]} rows */
const drawGateways = rows => {
  /** @type {Column<GatewayRow>[]} */
  const counts = [
    WAITING,
    { title: 'Dead letters', class: 'number', cell: row => countOrDash(row.deadLetters) },
    { title: 'Copies to', class: 'tight labelled', cell: row => row.copiesTo ?? '–' },
  ];
  /** @type {Column<GatewayRow>} */
  const name = { title: 'Gateway', cell: row => drawName(row.name, row.remark) };
  const columns = [name, STATE, ...(rows.some(row => row.waiting !== null) ? counts : [])];
  return table({ label: 'Gateways', class: 'fleet-table', rows, keyOf: row => row.name, columns });
};

/** @param {JournalRow[]} rows */
const drawJournals = rows => {
  /** @type {Column<JournalRow>[]} */
  const columns = [
    { title: 'Stored journal', cell: row => drawName(row.name, row.problem) },
    STATE,
    { title: 'Last taken by', class: 'labelled', cell: row => row.holder },
    { title: 'Epoch', class: 'number', cell: row => row.epoch },
    ...(rows.some(row => row.waiting !== null) ? [WAITING] : []),
  ];
  return table({ label: 'Stored journals', class: 'fleet-table', rows, keyOf: row => row.name, columns });
};

/**
 * Draws a cell for each bucket.
 * @param {Core} core
 * @param {Buckets} buckets
 */
const drawBuckets = ({ name, owned }, buckets) => {
  const [columns, taken] = [buckets.count / LINES, new Set(buckets.taken)];
  /** @type {(style: string, cells: number[]) => import('./ui.js').Children} */
  const path = (style, cells) => {
    const corners = cells.map(bucket => `M${(bucket % columns) * 3} ${Math.floor(bucket / columns) * 10}`);
    return h('path', { class: style, d: corners.map(corner => `${corner}h2.4v9h-2.4z`).join('') });
  };
  const attributes = {
    class: 'buckets',
    role: 'img',
    'aria-label': `${name} owns ${owned.length} of ${buckets.count} buckets`,
    viewBox: `0 0 ${columns * 3} ${LINES * 10 - 1}`,
    preserveAspectRatio: 'none',
  };
  const fresh = owned.filter(bucket => taken.has(bucket));
  return h('svg', attributes, path('is-owned', owned), path('is-taken', fresh));
};

/** @param {Core} core */
const describeCore = ({ leads, zone, build, buckets }) =>
  [leads && 'leads', zone && `zone ${zone}`, build, count(buckets, 'bucket')].filter(Boolean).join(' · ');

/**
 * @param {Core[]} rows
 * @param {Buckets | null} buckets
 */
const drawCores = (rows, buckets) => {
  const keys = [
    h('span', { class: 'chart-key' }, 'Owns the bucket'),
    ' ',
    h('span', { class: 'chart-key is-taken' }, 'Took it over in the last minute'),
  ];
  /** @type {Column<Core>[]} */
  const columns = [
    { title: 'Core', cell: row => drawName(row.name, describeCore(row)) },
    STATE,
    buckets
      ? { title: 'Buckets', class: 'wide fleet-buckets', cell: row => drawBuckets(row, buckets) }
      : { title: 'Backlog', class: 'number', cell: row => countOrDash(row.backlog) },
  ];
  return table({ label: 'Cores', class: 'fleet-table', rows, keyOf: row => row.name, columns, foot: buckets && keys });
};

/** @param {Buckets['takeovers']} rows */
const drawTakeovers = rows =>
  table({
    label: 'Takeovers',
    rows,
    keyOf: row => `${row.at} ${row.text}`,
    columns: [
      { title: 'Time, UTC', class: 'tight', cell: row => h('time', null, `${day(row.at)}, ${clock(row.at)}`) },
      { title: 'Takeover', cell: row => row.text },
    ],
  });

/** @type {(fact: [string, string]) => [string, import('./ui.js').Children]} */
const drawFact = ([label, text]) => [label, h(Prose, { text, inline: true })];

/** @param {FleetAnswer} answer */
const drawFleet = ({ leader, problems, facts, gateways, journals, cores, buckets }) => [
  drawLeader(leader),
  h(ProblemList, { problems }),
  facts.length > 0 && h('div', { class: 'card padded' }, h(Facts, { pairs: facts.map(drawFact) })),
  gateways.length > 0 && drawGateways(gateways),
  journals.length > 0 && drawJournals(journals),
  cores.length > 0 && drawCores(cores, buckets),
  buckets && buckets.takeovers.length > 0 && drawTakeovers(buckets.takeovers),
];

export const Fleet = () =>
  h(
    View,
    { title: 'Fleet' },
    polled({ load: signal => /** @type {Promise<FleetAnswer>} */ (get('/api/fleet', { signal })), draw: drawFleet }),
  );
