// The counts of Observations by severity, source, namespace and type. A click on one filters the list.

import { count, number, sum } from './format.js';
import { FilterLink } from './listing.js';
import { SeverityLabel } from './observation.js';
import { h } from './ui.js';

/** @import { BySeverity, Facet, FoundObservations, Severity } from './finding-answers.js' */

/** @type {Severity[]} */
const SEVERITIES = ['critical', 'high', 'medium', 'low', 'info'];

/** @param {BySeverity} counts */
const totalOf = counts => sum(Object.values(counts));

/**
 * A bar with a part for each severity.
 * @param {{ counts: BySeverity, largest: number }} props `largest` is the count that fills the whole width.
 */
const Bar = ({ counts, largest }) => {
  const present = SEVERITIES.filter(severity => counts[severity]);
  const title = present.map(severity => `${counts[severity]} ${severity}`).join(', ');
  const parts = present.map(severity =>
    h('i', { class: `is-${severity}`, style: { width: `${((counts[severity] ?? 0) / largest) * 100}%` } }),
  );
  return h('span', { class: 'facet-bar', title, 'aria-hidden': 'true' }, parts);
};

/** @param {{ name: string, label: string, facet: Facet }} props `name` is that of its filter. */
const Values = ({ name, label, facet: { values, omitted } }) => {
  const largest = Math.max(...values.map(([, counts]) => totalOf(counts)));
  const links = values.map(([value, counts]) =>
    h(
      FilterLink,
      { key: value, name, value },
      h('span', { class: 'cut', title: value }, value),
      h(Bar, { counts, largest }),
      h('span', { class: 'number' }, number(totalOf(counts))),
    ),
  );
  return h(
    'div',
    { class: 'facet', role: 'group', 'aria-label': label },
    h('h2', null, count(values.length + omitted, label.toLowerCase())),
    h('div', null, links, omitted > 0 && h('p', { class: 'soft' }, `The search finds the other ${number(omitted)}.`)),
  );
};

/** @param {{ found: FoundObservations }} props */
export const Counts = ({ found: { severities, sources, namespaces, types } }) => {
  const tiles = SEVERITIES.map(severity =>
    h(
      FilterLink,
      { key: severity, name: 'severity', value: severity },
      h(SeverityLabel, { severity }),
      h('b', { class: severities[severity] ? undefined : 'soft' }, number(severities[severity] ?? 0)),
    ),
  );
  return h(
    'div',
    { class: 'card finding-counts' },
    h('div', { class: 'severities', role: 'group', 'aria-label': 'Severity' }, tiles),
    h(
      'div',
      { class: 'facets' },
      h(Values, { name: 'source', label: 'Source', facet: sources }),
      h(Values, { name: 'resourceNamespace', label: 'Namespace', facet: namespaces }),
      h(Values, { name: 'eventType', label: 'Type', facet: types }),
    ),
  );
};
