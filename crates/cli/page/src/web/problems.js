// Turns the statuses of a namespace into badges, and into one notice for each problem.

import { link, namespace } from './address.js';
import { badge, code, make, notice, quietBadge } from './dom.js';
import { count, shortTime, sum } from './format.js';
import { withHost } from './server.js';

/** @import { Entry, Health, HealthState, Ingestor, Objects } from './types.js' */

/** Reasons of an entry with which it may recover by itself. It is failing once it has `behindSince`. */
const PASSING = ['EventsFailing', 'GatewayMissing', 'ReceiverFails', 'SubscriberBehind', 'Unreachable'];

/** Reasons of an entry whose events wait without a failure, each with the end of a sentence about the Destination. */
const PACED = new Map([
  ['Paced', 'is saturated'],
  ['RateLimited', 'is at its rate limit'],
  ['WaitingForTurn', 'gets its events in order'],
]);

/** Reasons of a condition that only repeat what the entries of `status.destinations` say. */
const ABOUT_ENTRIES = ['DestinationBehind', 'Paused'];

/** The views that list what a problem is about, by its reason. */
const LISTS = new Map([
  ['DeadLetters', { view: 'letters', label: 'Show dead letters' }],
  ['RequestsRefused', { view: 'refused', label: 'Show refused requests' }],
]);

/**
 * @param {Entry | undefined} entry
 * @returns {HealthState}
 */
export const stateOfEntry = entry => {
  if (!entry?.reason || PACED.has(entry.reason)) return 'working';
  if (entry.reason === 'Disabled') return 'disabled';
  return entry.behindSince || !PASSING.includes(entry.reason) ? 'failing' : 'warning';
};

/** @param {HealthState} state */
export const drawState = state =>
  ({
    failing: badge('red', 'bad', 'Failing'),
    warning: badge('amber', 'alert', 'Degraded'),
    working: quietBadge('green', 'ok', 'Ready'),
    disabled: quietBadge('soft', 'skip', 'Disabled'),
  })[state];

/**
 * Returns whether an object's problem is that of one of these entries.
 * @param {Health} object
 * @param {Entry[]} entries
 */
const repeats = ({ reason, problem }, entries) =>
  entries.some(
    entry =>
      entry.reason &&
      ([entry.reason, ...ABOUT_ENTRIES].includes(reason ?? '') || (entry.message && problem?.includes(entry.message))),
  );

/**
 * An Ingestor still accepts events while a Destination fails.
 * @param {Ingestor} ingestor
 * @returns {HealthState}
 */
export const stateOfIngestor = ingestor =>
  ingestor.problem && repeats(ingestor, ingestor.status.destinations ?? []) ? 'warning' : ingestor.state;

/**
 * Ranks why events wait: a failure, then a saturated service, then what the spec asks for.
 * @param {Entry} entry
 */
const urgency = entry => (stateOfEntry(entry) === 'working' ? Number(entry.reason === 'Paced') : 2);

/**
 * @param {string} name
 * @param {{ ingestor: string, entry: Entry }[]} queues Those for this Destination that have a problem
 */
const drawDestinationProblem = (name, queues) => {
  const [{ entry }] = queues.toSorted(
    (a, b) => urgency(b.entry) - urgency(a.entry) || b.entry.backlog - a.entry.backlog,
  );
  const breaking = [entry, ...queues.map(queue => queue.entry)].find(it => it.breakingEvent);
  const state = stateOfEntry(entry);
  const since = queues.flatMap(queue => queue.entry.behindSince ?? []).sort()[0];
  const failing = since ? `has been failing since ${shortTime(since)}` : 'gets no events';
  const isStranded = entry.reason === 'GatewayMissing';
  const hindrance = entry.reason === 'SubscriberBehind' ? 'holds events for some teams' : 'fails on some events';
  const title = {
    failing,
    warning: isStranded ? 'has events in a missing gateway' : hindrance,
    disabled: 'is disabled',
    working: PACED.get(entry.reason ?? ''),
  }[state];
  const backlog = sum(queues.map(queue => queue.entry.backlog));
  const senders = queues.filter(queue => queue.entry.backlog).map(queue => queue.ingestor);
  const waiting = `${count(backlog, 'event')} from ${senders.join(', ')} ${backlog === 1 ? 'waits' : 'wait'} on disk`;
  const isRetried = state !== 'disabled' && state !== 'working' && !isStranded;
  const retried = isRetried ? ` and ${backlog === 1 ? 'is' : 'are'} retried` : '';
  const cause = entry.reason === 'ReceiverFails' ? 'Last answer: ' : `${entry.reason}: `;
  const href = link('waiting', { destination: name });
  const action = backlog > 0 && make('a', { class: 'button', href }, 'Show waiting events');
  return notice(
    { colour: state === 'failing' ? 'red' : 'amber', title: `${withHost(name)} ${title}`, action },
    make('p', {}, backlog > 0 && `${waiting}${retried}. `, cause, code(entry.message)),
    breaking && breaking !== entry && make('p', {}, code(breaking.message)),
  );
};

/**
 * @param {string} kind
 * @param {Health & { name: string }} object
 */
const drawObjectProblem = (kind, { name, state, reason, problem }) => {
  const list = LISTS.get(reason ?? '');
  const subject = kind === 'Destination' ? withHost(name) : name;
  const title = `The ${kind} ${subject} ${state === 'failing' ? 'doesn’t work' : 'has a warning'}`;
  const action =
    list && make('a', { class: 'button', href: link(list.view, { [kind.toLowerCase()]: name }) }, list.label);
  return notice({ colour: state === 'failing' ? 'red' : 'amber', title, action }, make('p', {}, problem));
};

/** @param {Ingestor} ingestor */
const drawDeadLetters = ({ name, status }) => {
  const action = make('a', { class: 'button', href: link('letters', { ingestor: name }) }, 'Show dead letters');
  const title = `The Ingestor ${name} has ${count(status.unhandledDeadLetters ?? 0, 'dead letter')}`;
  const advice = 'Retry them, or mark them as not needed with ';
  const command = `zen-fabric cancel --failed -n ${namespace()} --ingestor ${name}`;
  return notice({ colour: 'amber', title, action }, make('p', {}, advice, code(command)));
};

/**
 * Returns the notices, the failures first. A Destination's problem stands once, however many objects report it.
 * @param {Objects} objects
 */
export const drawProblems = ({ ingestors, destinations }) => {
  const queues = ingestors.flatMap(({ name, status }) =>
    (status.destinations ?? []).map(entry => ({ ingestor: name, entry })),
  );
  const troubled = queues.filter(({ entry }) => entry.reason && (entry.reason !== 'Disabled' || entry.backlog));
  const byDestination = Map.groupBy(troubled, queue => queue.entry.name);
  const hasOwnProblem = (/** @type {Ingestor} */ it) => it.problem && !repeats(it, it.status.destinations ?? []);
  const notices = [
    ...[...byDestination].map(([name, queues]) => drawDestinationProblem(name, queues)),
    ...ingestors.filter(hasOwnProblem).map(it => drawObjectProblem('Ingestor', it)),
    ...ingestors.filter(it => it.status.unhandledDeadLetters && it.reason !== 'DeadLetters').map(drawDeadLetters),
    ...destinations
      .filter(it => it.problem && !byDestination.has(it.name))
      .map(it => drawObjectProblem('Destination', it)),
  ];
  return notices.toSorted((a, b) => Number(b.matches('.bad')) - Number(a.matches('.bad')));
};
