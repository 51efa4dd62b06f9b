// The remediation rules of a namespace: whether each works, and what it has made and missed.

import { Badge, Prose } from './components.js';
import { count, number } from './format.js';
import { polled } from './polled.js';
import { get, route } from './server.js';
import { table } from './table.js';
import { h } from './ui.js';

/**
 * @import { Rule, RuleList } from './finding-answers.js'
 * @import { Tone } from './frame.js'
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

/** @param {Rule} rule */
const drawName = ({ name, problem }) => [h('b', null, name), problem && h(Prose, { class: 'soft', text: problem })];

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
