// The view Remediations: what was proposed and why, what became of it, and the rules behind it.

import { opened } from './address.js';
import { ago, number, period } from './format.js';
import { Counting, FilterLink, NoRows, Pages, Search, askList, describeKind } from './listing.js';
import { Split } from './panel.js';
import { View, polled } from './polled.js';
import { PHASES, Phase, RemediationPanel } from './remediation.js';
import { Rules } from './rules.js';
import { serverNow } from './server.js';
import { table } from './table.js';
import { h } from './ui.js';

/**
 * @import { RemediationList, RemediationRow } from './finding-answers.js'
 * @import { ViewProps } from './frame.js'
 */

/** @param {RemediationRow} row */
const describeTime = ({ expiresAt, createdAt }) => {
  if (!expiresAt) return createdAt && ago(createdAt);
  const left = Date.parse(expiresAt) - serverNow();
  return left > 0 ? `expires in ${period(left)}` : 'has expired';
};

/** @param {RemediationRow} row */
const drawCause = ({ name, cause, rule, change, obstacle }) => [
  h('b', null, cause || name),
  h('small', null, [rule, change].filter(Boolean).join(' · ')),
  obstacle && h('span', { class: 'red' }, obstacle),
];

/** @param {{ counts: RemediationList['found']['phases'], chosen?: string }} props */
const Phases = ({ counts, chosen }) => {
  const phases = [...PHASES.keys()].filter(phase => counts[phase] || phase === chosen);
  const chips = phases.map(phase =>
    h(
      FilterLink,
      { key: phase, name: 'phase', value: phase, class: 'finding-chip' },
      phase,
      h('b', null, number(counts[phase] ?? 0)),
    ),
  );
  return chips.length > 0 && h('div', { class: 'row wrap', role: 'group', 'aria-label': 'Phase' }, chips);
};

/**
 * @param {RemediationList} answer
 * @param {string} open The name of the remediation in the panel
 */
const drawRows = ({ listing, found: { page } }, open) => {
  const advice = h('p', null, 'A RemediationRule proposes a change when an Observation matches it.');
  if (!page.total) return h(NoRows, { listing, plural: 'remediations' }, listing.listed === 0 && advice);
  return table({
    label: 'Remediations',
    class: 'finding-table',
    rows: page.rows,
    keyOf: row => row.name,
    hrefOf: row => opened(row.name),
    linkColumn: 1,
    isCurrent: row => row.name === open,
    columns: [
      { title: 'Phase', class: 'tight', cell: row => h(Phase, row) },
      { title: 'Cause and change', class: 'wide', cell: drawCause },
      {
        title: 'Target',
        class: 'finding-subject',
        cell: row => [h('b', null, row.resource), h('small', null, describeKind(row))],
      },
      { title: 'Time', class: 'tight finding-time', cell: row => h('time', { class: 'soft' }, describeTime(row)) },
    ],
    foot: h(Pages, { page, noun: 'remediation' }),
  });
};

/** @param {ViewProps} view */
export const Remediations = view => {
  const { namespace, name, parameters } = view;
  const list = polled({
    question: parameters,
    load: signal => /** @type {Promise<RemediationList>} */ (askList(namespace, 'remediations', parameters, signal)),
    draw: answer => [
      h(Counting, answer),
      h(Phases, { counts: answer.found.phases, chosen: parameters.phase }),
      drawRows(answer, name),
    ],
  });
  const search = { label: 'Search remediations', placeholder: 'Target, rule or cause', text: parameters.text ?? '' };
  return h(
    View,
    { title: 'Remediations' },
    h('div', { class: 'filters' }, h(Search, search)),
    h(Split, { panel: name && h(RemediationPanel, { ...view, key: name }) }, list, h(Rules, { namespace })),
  );
};
