// The view Remediations: what was proposed and why, what it changes, and the commands that decide on it.

import { link, namespace, parameters } from './address.js';
import { badge, code, facts, fill, listHead, make, notice, quietBadge, remark, styled, the } from './dom.js';
import { ago, count, fullTime, number, period } from './format.js';
import {
  ListView,
  clusterCommand,
  describeKind,
  drawEmpty,
  drawListProblem,
  drawPages,
  filterLink,
  objectRow,
  pauseFor,
  twoLines,
} from './listing.js';
import { drawRuleProblem, drawRules } from './rules.js';
import { ask, context } from './server.js';

/** @import { FieldChange, Listed, OpenRemediation, RemediationRow, Remediations } from './types.js' */

/** How each phase is drawn, in the order of the filters. */
const PHASES = new Map([
  ['Proposed', { draw: badge, colour: 'amber', symbol: 'user' }],
  ['Pending', { draw: badge, colour: 'amber', symbol: 'wait' }],
  ['Running', { draw: badge, colour: 'amber', symbol: 'wait' }],
  ['Failed', { draw: badge, colour: 'red', symbol: 'bad' }],
  ['Succeeded', { draw: quietBadge, colour: 'green', symbol: 'ok' }],
  ['Undone', { draw: quietBadge, colour: 'soft', symbol: 'again' }],
  ['Denied', { draw: quietBadge, colour: 'soft', symbol: 'skip' }],
  ['Expired', { draw: quietBadge, colour: 'soft', symbol: 'wait' }],
]);

/** Age at which the overview counts the proposals again, in seconds. */
const COUNT_EVERY = 30;

const view = new ListView('remediations', 'remediation');

/** @param {string} phase */
const drawPhase = phase => {
  const { draw, colour, symbol } = PHASES.get(phase) ?? { draw: quietBadge, colour: 'soft', symbol: 'unknown' };
  return draw(colour, symbol, phase);
};

/** @param {string} time */
const describeExpiry = time => {
  const left = Date.parse(time) - Date.now();
  return left > 0 ? `expires in ${period(left)}` : 'has expired';
};

/** @param {Remediations['phases']} counts */
const drawPhases = counts =>
  [...PHASES.keys()]
    .filter(phase => counts[phase] || phase === parameters().phase)
    .map(phase => filterLink('phase', phase, phase, make('b', {}, number(counts[phase] ?? 0))));

/** @param {RemediationRow} row */
const drawRow = row =>
  objectRow(
    row.name,
    styled('span', 'row', drawPhase(row.phase)),
    twoLines(row.summary || row.eventType || row.name, [row.rule, row.change].filter(Boolean).join(' · ')),
    twoLines(row.resource, describeKind(row)),
    styled('time', 'soft', row.expiresAt ? describeExpiry(row.expiresAt) : ago(row.createdAt)),
  );

/** @param {Listed<Remediations>} answer */
const drawList = ({ listing, found }) => {
  if (!found.total) {
    const advice = remark('A RemediationRule proposes a change when an Observation matches it.');
    return drawEmpty(listing, 'remediations', advice);
  }
  const head = listHead(['Phase', 'Cause and change', 'Target', 'Time'], 'finding');
  return styled('div', 'card', head, ...found.rows.map(drawRow), drawPages(found, 'remediation'));
};

/** @param {FieldChange} change */
const drawChange = ({ path, before, after }) =>
  styled(
    'div',
    'diff',
    make('pre', {}, path),
    before && styled('pre', 'red', `− ${before}`),
    after && styled('pre', 'green', `+ ${after}`),
  );

/**
 * @param {string} name
 * @param {string} decision
 * @param {string[]} flags
 */
const drawDecision = (name, decision, ...flags) =>
  make(
    'section',
    {},
    make('h3', {}, `To ${decision} it`),
    clusterCommand(['zen-fabric', 'approve', `${namespace()}/${name}`, ...flags], `the command to ${decision} it`),
  );

/** @param {OpenRemediation} remediation */
const drawOpen = ({ row, changes, message, warning, approvedBy, endedAt, canUndo }) => {
  const about = facts([
    ['Phase', drawPhase(row.phase)],
    ['Status', message],
    ['Warning', warning],
    ['Target', `${row.resource}, ${describeKind(row)}`],
    ['Rule', row.rule],
    ['Cause', [row.eventType, row.summary].filter(Boolean).join(': ')],
    ['Created', `${fullTime(row.createdAt)} UTC`],
    ['Expires', row.expiresAt && `${fullTime(row.expiresAt)} UTC`],
    ['Approver', approvedBy],
    ['Ended', endedAt && `${fullTime(endedAt)} UTC`],
  ]);
  const diff = changes?.length ? changes.map(drawChange) : [make('p', {}, row.change || 'It has no plan.')];
  const isRedacted = changes?.some(({ before, after }) => before?.includes('…') || after?.includes('…'));
  const isProposed = row.phase === 'Proposed';
  return [
    view.drawHead(row.name, about),
    make(
      'section',
      {},
      make('h3', {}, 'Change'),
      ...diff,
      isRedacted && remark(code('…'), ' is text that may be secret. The command shows the whole patch before it asks.'),
    ),
    isProposed && drawDecision(row.name, 'approve'),
    isProposed && drawDecision(row.name, 'deny', '--deny'),
    canUndo && drawDecision(row.name, 'undo', '--undo'),
  ];
};

/** @type {import('./page.js').Show} */
export const showRemediations = async visit => {
  const query = view.begin(visit);
  const [answer, rules] = await Promise.all([
    ask('/ui/remediations', { query }),
    ask('/ui/rules', { query }),
    view.showOpen(query => ask('/ui/remediation', { query }), drawOpen, visit.isCurrent),
  ]);
  if (!visit.isCurrent()) return 0;
  const { listing, found } = answer;
  view.showProgress(listing);
  view.fill('problems', [listing.problem, rules.listing.problem, rules.found], () => [
    drawListProblem(listing, 'remediations'),
    drawListProblem(rules.listing, 'rules'),
    ...rules.found.rows.map(drawRuleProblem),
  ]);
  view.fill('phases', found.phases, () => drawPhases(found.phases));
  view.fill('list', [found, listing.state, listing.listed, rules.found], () => [
    drawList(answer),
    drawRules(rules.found),
  ]);
  return pauseFor(listing, rules.listing);
};

/** @param {Listed<Remediations>} answer The proposals */
const drawProposals = ({ listing, found }) => {
  const title = `${listing.state === 'complete' ? '' : 'At least '}${count(found.total, 'open proposal')}`;
  const action = make('a', { class: 'button', href: link('remediations', { phase: 'Proposed' }) }, 'Show proposals');
  const expiresAt = found.rows[0]?.expiresAt;
  return (
    found.total > 0 &&
    notice({ symbol: 'user', title, action }, expiresAt && remark(`The oldest ${describeExpiry(expiresAt)}.`))
  );
};

/**
 * Fills the overview's part about proposals and rules.
 * @type {import('./page.js').Show}
 */
export const showProposals = async ({ isEntry, isCurrent }) => {
  if (!context.clusterFlags || !context.namespaces.includes(namespace())) return Infinity;
  const query = { namespace: namespace(), phase: 'Proposed', maxAge: String(isEntry ? 0 : COUNT_EVERY) };
  const [proposals, rules] = await Promise.all([ask('/ui/remediations', { query }), ask('/ui/rules', { query })]);
  if (!isCurrent()) return 0;
  // A team that only forwards events needs no right to remediations, so only their own view mentions a refusal.
  fill(the('proposals', HTMLElement), [proposals, rules], () => [
    proposals.listing.state === 'incomplete' && drawListProblem(proposals.listing, 'remediations'),
    rules.listing.state === 'incomplete' && drawListProblem(rules.listing, 'rules'),
    ...rules.found.rows.map(drawRuleProblem),
    drawProposals(proposals),
  ]);
  return pauseFor(proposals.listing, rules.listing);
};
