// One remediation: its phase, and the panel with its cause, its change and the buttons that decide on it.

import { link } from './address.js';
import { Badge, Button, Command, Facts, Notice, Prose } from './components.js';
import { Changes, DecisionDialog, Pending } from './decision.js';
import { openDialog } from './dialog.js';
import { sentence } from './format.js';
import { describeKind } from './listing.js';
import { inUtc } from './observation.js';
import { Panel } from './panel.js';
import { polled } from './polled.js';
import { get, route } from './server.js';
import { Fragment, h } from './ui.js';

/**
 * @import { OpenRemediation } from './finding-answers.js'
 * @import { Tone, ViewProps } from './frame.js'
 */

/**
 * How each phase is drawn, in the order of the filters.
 * @type {Map<string, { tone: Tone, icon?: string, quiet?: boolean }>}
 */
export const PHASES = new Map([
  ['Proposed', { tone: 'amber', icon: 'user' }],
  ['Pending', { tone: 'amber' }],
  ['Running', { tone: 'amber' }],
  ['Failed', { tone: 'red' }],
  ['Succeeded', { tone: 'green', quiet: true }],
  ['Undone', { tone: 'grey', icon: 'again', quiet: true }],
  ['Denied', { tone: 'grey', icon: 'skip', quiet: true }],
  ['Expired', { tone: 'grey', icon: 'wait', quiet: true }],
]);

/** @param {{ phase: string }} props */
export const Phase = ({ phase }) => h(Badge, PHASES.get(phase) ?? { tone: 'grey' }, phase);

/** @param {{ namespace: string, remediation: OpenRemediation }} props */
const Decisions = ({ namespace, remediation }) => {
  const buttons = remediation.offers.map(({ decision, unavailable }) => {
    const onClick = () => openDialog(h(DecisionDialog, { namespace, remediation, decision }));
    const style = decision === 'Approve' ? 'primary' : undefined;
    return h(Button, { key: decision, class: style, unavailable, onClick }, `${decision}…`);
  });
  const reason = remediation.offers.find(offer => offer.unavailable)?.unavailable;
  return h(
    Fragment,
    null,
    h('div', { class: 'row wrap plan-decisions' }, buttons),
    reason && h(Prose, { class: 'soft', text: sentence(reason) }),
  );
};

/** @param {{ status: string, grant: string }} props */
const MissingPermission = ({ status, grant }) =>
  h(
    'section',
    null,
    h(Notice, { tone: 'red', icon: 'lock', title: 'It lacks a permission' }, h('p', null, status)),
    h('p', null, 'This YAML grants it. Read it before you apply it, since the remediation’s author chose the target.'),
    h(Command, { text: grant, what: 'the YAML' }),
  );

/**
 * @param {OpenRemediation} remediation
 * @param {string} namespace
 */
const drawRemediation = (remediation, namespace) => {
  const { row, status, grant, changes, warning, irreversible, causeFilter, approvedBy, endedAt, offers } = remediation;
  const toCause = causeFilter && link('observations', { parameters: causeFilter });
  const about = h(Facts, {
    pairs: [
      ['Phase', h(Phase, row)],
      ['Status', !grant && h('span', { class: 'prose' }, sentence(status))],
      ['Target', `${row.resource}, ${describeKind(row)}`],
      ['Rule', row.rule],
      ['Cause', row.cause && [h('p', null, row.cause), toCause && h('a', { href: toCause }, 'Show the Observation')]],
      ['Created', inUtc(row.createdAt)],
      ['Expires', inUtc(row.expiresAt)],
      ['Approver', approvedBy],
      ['Ended', inUtc(endedAt)],
    ],
  });
  const commands = offers.map(
    ({ decision, command }) =>
      command && h(Command, { text: command, what: `the command to ${decision.toLowerCase()} it` }),
  );
  return h(
    Fragment,
    null,
    h('section', null, h(Pending, remediation), offers.length > 0 && h(Decisions, { namespace, remediation }), about),
    grant && h(MissingPermission, { status, grant }),
    h(
      'section',
      null,
      h('h3', null, 'Change'),
      changes.length ? h(Changes, { changes }) : h('p', null, row.change || 'It has no plan yet.'),
      irreversible && h(Notice, { title: irreversible }),
      warning && h(Notice, { title: 'Warning' }, h('p', null, warning)),
    ),
    commands.some(Boolean) && h('section', null, h('h3', null, 'In a terminal'), commands),
  );
};

/** @param {ViewProps} view */
export const RemediationPanel = ({ namespace, name }) =>
  h(
    Panel,
    { label: 'Open remediation', title: name },
    polled({
      load: signal => /** @type {Promise<OpenRemediation>} */ (get(route(namespace, 'remediations', name), { signal })),
      draw: remediation => drawRemediation(remediation, namespace),
    }),
  );
