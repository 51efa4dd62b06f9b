// The remediation rules of a namespace: whether each works, what it has made and missed, and what waits.

import { Badge, Prose } from './components.js';
import { count, number } from './format.js';
import { polled } from './polled.js';
import { get, route } from './server.js';
import { table } from './table.js';
import { h } from './ui.js';

/**
 * @import { Rule, RuleList } from './finding-answers.js'
 * @import { Tone } from './frame.js'
 * @import { Column } from './table.js'
 */

/**
 * The title of each state, and how it is drawn. A status doesn't show whether a core still runs, so none is green.
 * @type {Record<Rule['state'], [string, { tone: Tone, icon?: string, quiet?: boolean }]>}
 */
const STATES = {
  failing: ['Not working', { tone: 'red' }],
  atLimit: ['At its limit', { tone: 'amber' }],
  warning: ['Warning', { tone: 'amber', icon: 'alert' }],
  pending: ['Pending', { tone: 'grey', icon: 'wait', quiet: true }],
  ready: ['Ready', { tone: 'grey', icon: 'ok', quiet: true }],
  disabled: ['Disabled', { tone: 'grey', icon: 'skip', quiet: true }],
};

/** @param {Rule['waiting'][number]} waiting */
const describeWaiting = ({ observation, supersedes, waitsFor }) =>
  `\`${observation}\` waits for ${waitsFor ? `the Job \`${waitsFor}\` to end` : 'its Job to start'}` +
  (supersedes ? `, in place of ${count(supersedes, 'older Observation')}.` : '.');

/** @param {Rule} rule */
const drawName = ({ name, problem, waiting, waitingCount }) => {
  const more = waitingCount - waiting.length;
  const lines = [problem, ...waiting.map(describeWaiting), more > 0 ? `And ${number(more)} more.` : null];
  return [h('b', null, name), lines.map(text => text && h(Prose, { class: 'soft', text }))];
};

/**
 * The columns that only rules with `debounce` fill.
 * @type {Column<Rule>[]}
 */
const DEBOUNCE_COLUMNS = [
  {
    title: 'Waiting',
    class: 'number',
    cell: ({ superseded, waitingCount }) => (superseded === null && !waitingCount ? '–' : number(waitingCount)),
  },
  { title: 'Superseded', class: 'number', cell: ({ superseded }) => (superseded === null ? '–' : number(superseded)) },
];

/** @param {RuleList} answer */
const drawRules = ({ found: { page } }) =>
  page.total > 0 &&
  table({
    label: 'Rules',
    rows: page.rows,
    keyOf: rule => rule.name,
    columns: [
      { title: 'State', class: 'tight', cell: ({ state }) => h(Badge, STATES[state][1], STATES[state][0]) },
      { title: 'Rule', class: 'wide', cell: drawName },
      ...(page.rows.some(rule => rule.superseded !== null || rule.waitingCount) ? DEBOUNCE_COLUMNS : []),
      { title: 'Made', class: 'number', cell: rule => number(rule.made) },
      { title: 'Failed', class: 'number', cell: rule => number(rule.failed) },
      {
        title: 'Missed',
        class: 'number',
        cell: ({ missed }) => h('span', { class: missed ? 'red' : '' }, number(missed)),
      },
    ],
    foot: `${page.rows.length < page.total ? `The first ${page.rows.length} of ` : ''}${count(page.total, 'rule')}`,
  });

/** @param {{ namespace: string }} props */
export const Rules = ({ namespace }) =>
  polled({
    load: signal => /** @type {Promise<RuleList>} */ (get(route(namespace, 'rules'), { signal })),
    draw: drawRules,
  });
