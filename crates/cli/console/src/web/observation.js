// One Observation: its severity and state, and the panel with all about it.

import { link } from './address.js';
import { Badge, Command, Facts } from './components.js';
import { fullTime, number } from './format.js';
import { describeKind } from './listing.js';
import { Panel } from './panel.js';
import { polled } from './polled.js';
import { get, route } from './server.js';
import { Fragment, classes, h } from './ui.js';

/**
 * @import { ObservationRow, OpenObservation, Severity } from './finding-answers.js'
 * @import { ViewProps } from './frame.js'
 */

/** The ends that prove that all is well. */
const GOOD_ENDS = ['Fixed', 'Resolved'];

/** @param {{ severity: Severity, hasEnded?: boolean }} props */
export const SeverityLabel = ({ severity, hasEnded }) =>
  h('span', { class: classes('severity', hasEnded ? 'has-ended' : `is-${severity}`) }, severity);

/** @param {{ row: ObservationRow }} props */
export const State = ({ row: { state, hasEnded } }) => {
  if (!hasEnded) return h(Badge, { tone: 'amber', quiet: true }, state);
  return h(Badge, GOOD_ENDS.includes(state) ? { tone: 'green' } : { tone: 'grey', icon: 'skip' }, state);
};

/** @param {string | null | undefined} time */
export const inUtc = time => time && `${fullTime(time)} UTC`;

/**
 * @param {OpenObservation} observation
 * @param {ViewProps} view
 */
const drawObservation = ({ row, category, createdAt, lifecycle, evidence, remediation, details }, view) => {
  const about = h(Facts, {
    pairs: [
      ['Severity', h(SeverityLabel, row)],
      ['State', row.state && [h(State, { row }), evidence && h('p', null, evidence)]],
      ['Resource', [row.resource, describeKind(row)].filter(Boolean).join(', ')],
      ['Source', row.source],
      ['Type', `${row.eventType} (${category})`],
      ['Events', row.count > 1 && number(row.count)],
      ['Detected', inUtc(row.detectedAt)],
      ['Last seen', inUtc(row.lastSeen)],
      ['Stored', inUtc(createdAt)],
      ['Opened', inUtc(lifecycle?.openedAt)],
      ['Changed', inUtc(lifecycle?.changedAt)],
      ['Ended', inUtc(lifecycle?.endedAt)],
      ['Ended by', lifecycle?.by],
    ],
  });
  const states = row.hasEnded ? 'all' : view.parameters.states;
  const everywhere = link('observations', { parameters: { finding: row.finding, states } });
  const toRemediation = remediation && link('remediations', { name: remediation });
  const command = `${view.me.kubectlPrefix} -n ${view.namespace} get observation ${row.name} -o yaml`;
  return h(
    Fragment,
    null,
    h(
      'section',
      null,
      h('h3', null, row.summary || row.finding),
      about,
      h(
        'div',
        { class: 'row wrap' },
        toRemediation && h('a', { class: 'button small', href: toRemediation }, 'Show the remediation'),
        h('a', { class: 'button small', href: everywhere }, 'Show this finding everywhere'),
      ),
    ),
    details.length > 0 &&
      h('section', { class: 'finding-details' }, h('h3', null, 'Details'), h(Facts, { pairs: details })),
    h('section', null, h(Command, { text: command })),
  );
};

/** @param {ViewProps} view */
export const ObservationPanel = view =>
  h(
    Panel,
    { label: 'Open Observation', title: view.name },
    polled({
      load: signal =>
        /** @type {Promise<OpenObservation>} */ (get(route(view.namespace, 'observations', view.name), { signal })),
      draw: observation => drawObservation(observation, view),
    }),
  );
