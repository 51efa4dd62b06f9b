// Retries waiting and failed events with the same webhook-id: one, or all that the filters find.

import { parameters, viewName } from './address.js';
import { button, dialog, icon, make, remark, showDialog, styled, the } from './dom.js';
import { hasWantedType, search, undeliveredRequest } from './filters.js';
import { clock, count, day, number } from './format.js';
import { call, context, describe, hasLevel, withHost } from './server.js';

/**
 * @import { OpenDelivery, UndeliveredRequest } from './types.js'
 * @typedef {{ gateway: string, id: string, destination: string, state: string }} Target
 * @typedef {{ done: number, gone: number, remarks: Set<string> }} Tally
 */

/** Most ids that a gateway takes in one request. */
const MAX_IDS = 1000;

/** Most refusals and warnings that the dialog shows. Each event may have its own. */
const MAX_REMARKS = 5;

/** Reason of a dead letter whose `expireAfter` has passed. Only a retry of that one event sends it. */
const EXPIRED = 'Expired';

/** Reason of a dead letter that `zen-fabric cancel` has made. It too is only retried by itself. */
const CANCELLED = 'Skipped';

const retryAllButton = the('retry-all', HTMLButtonElement);

/**
 * Yields all pages of one gateway's waiting or failed events.
 * @param {string} gateway
 * @param {UndeliveredRequest} request
 */
async function* pagesOf(gateway, request) {
  /** @type {string | undefined} */
  let cursor;
  do {
    const page = await call(gateway, 'undelivered', { body: { ...request, cursor } });
    yield page;
    cursor = page.next;
  } while (cursor);
}

/**
 * Returns the waiting or failed copies of one event. Its time spares the gateway reading the others.
 * @param {string} gateway
 * @param {{ ingestor: string, eventId: string, acceptedAt: string }} event
 * @param {string} outcome
 */
export const findCopies = async (gateway, { ingestor, eventId, acceptedAt }, outcome, payloads = false) => {
  const until = new Date(Date.parse(acceptedAt) + 1).toISOString();
  const request = { selection: { ingestor, since: acceptedAt, until, outcome }, id: eventId, payloads };
  const copies = [];
  for await (const { events } of pagesOf(gateway, request)) copies.push(...events);
  return copies;
};

/** @param {Pick<OpenDelivery, 'nextAttemptAt' | 'reason'>} delivery One that waits */
export const describeNextAttempt = ({ nextAttemptAt: at, reason }) => {
  if (at) return `Next attempt at ${clock(at)}${day(at) === day(Date.now()) ? '' : ` on ${day(at)}`}.`;
  return reason ? `No attempt is scheduled for it: ${reason}.` : 'It is being sent, or waits for its turn.';
};

/**
 * @param {string} gateway
 * @param {string[]} ids
 * @param {Tally} tally Gets the results
 */
const retryAt = async (gateway, ids, tally, goOn = () => true) => {
  try {
    for (let start = 0; start < ids.length && goOn();) {
      const { results, warnings } = await call(gateway, 'retry', { body: { ids: ids.slice(start, start + MAX_IDS) } });
      for (const result of results) {
        if (result === 'notSelected') tally.remarks.add('Not sent, and cancelled: those for which `when` is false.');
        else if (typeof result === 'string') tally[result] += 1;
        else tally.remarks.add(`Not retried: ${result.refused}.`);
      }
      for (const warning of warnings) tally.remarks.add(`Warning: ${warning}.`);
      start += results.length;
    }
  } catch (error) {
    tally.remarks.add(`The retry has failed at ${gateway}: ${describe(error)}.`);
  }
};

/**
 * Retries one event, and returns a sentence about the result.
 * @param {string} gateway
 * @param {string} id
 */
export const retryEvent = async (gateway, id, onRetried = () => {}) => {
  const tally = { done: 0, gone: 0, remarks: new Set() };
  await retryAt(gateway, [id], tally);
  if (tally.done) onRetried();
  const gone = tally.gone ? 'Not retried: it was sent, retried or removed meanwhile.' : '';
  return [tally.done ? `Retried at ${clock(Date.now())}.` : gone, ...tally.remarks].join(' ');
};

/**
 * Makes the button that retries one event. It asks first only for an expired one.
 * @param {Pick<OpenDelivery, 'destination' | 'outcome' | 'reason'>} delivery
 * @param {string} what The end of the button's name
 * @param {() => Promise<void>} retry
 */
export const retryButton = ({ destination, outcome, reason }, what, retry) => {
  const ask = () => {
    const action = button('primary', () => retry().finally(() => dialog.close()), 'Retry');
    const effect = remark(`${withHost(destination)} gets it later than its “expireAfter” allows.`);
    showDialog({ title: 'Retry this expired event?', action }, effect);
  };
  const label = [icon('again'), 'Retry now', styled('span', 'unseen', ` ${what}`)];
  const isHeld = outcome === 'waiting' && reason;
  return (
    hasLevel('resend') &&
    !isHeld &&
    outcome !== 'sent' &&
    button('small end', reason === EXPIRED ? ask : retry, ...label)
  );
};

/** Returns the outcomes of the present list that can be retried. */
const listedOutcomes = () => {
  const { outcome } = parameters();
  const ofHistory = ['waiting', 'failed'].filter(it => !outcome || it === outcome);
  return { events: ofHistory, waiting: ['waiting'], letters: ['failed'] }[viewName()] ?? [];
};

/**
 * Lists all that the filters find, also beyond the pages on the screen.
 * @param {(found: number) => boolean} goOn
 */
const findTargets = async goOn => {
  const found = {
    targets: /** @type {Target[]} */ ([]),
    expired: 0,
    cancelled: 0,
    delivered: 0,
    failures: 0,
    remarks: new Set(),
  };
  const requests = listedOutcomes().map(undeliveredRequest);
  // A sender's repeat at another gateway has the same webhook-id, and one of their dead letters is enough.
  const webhookIds = new Set();
  const findAt = async (/** @type {string} */ gateway) => {
    for (const request of requests) {
      for await (const { events, failures } of pagesOf(gateway, request)) {
        for (const { id, destination, outcome, reason, webhookId } of events
          .filter(hasWantedType)
          .flatMap(event => event.deliveries)) {
          // The gateway marks the dead letters whose events have arrived after all.
          found.delivered += Number(outcome === 'sent');
          if (outcome === 'sent') continue;
          const key = webhookId && `${destination} ${webhookId}`;
          if (key && outcome === 'failed' && webhookIds.has(key)) continue;
          found.expired += Number(reason === EXPIRED);
          found.cancelled += Number(reason === CANCELLED);
          if (reason === EXPIRED || reason === CANCELLED) continue;
          webhookIds.add(key);
          found.targets.push({ gateway, id, destination, state: outcome });
        }
        found.failures += failures;
        if (!goOn(found.targets.length)) return;
      }
    }
  };
  const findOrSay = (/** @type {string} */ gateway) =>
    findAt(gateway).catch(error => found.remarks.add(`Events of ${gateway} are missing: ${describe(error)}.`));
  await Promise.all(context.gateways.map(findOrSay));
  return found;
};

/**
 * Opens the dialog for work that ends when it is closed. The returned function shows a count, and says whether to go on.
 * @param {string} title
 */
const showProgress = title => {
  const progress = remark();
  showDialog({ title, dismiss: 'Stop' }, progress);
  return (/** @type {number} */ events) => {
    progress.textContent = `${count(events, 'event')} so far.`;
    return dialog.open && progress.isConnected;
  };
};

/**
 * Retries only what was counted: events that have come since stay as they are.
 * @param {Target[]} targets
 * @param {import('./dom.js').Child[]} omissions
 */
const retryAll = async (targets, omissions) => {
  const goOn = showProgress('Retrying…');
  const tally = { done: 0, gone: 0, remarks: new Set() };
  for (const [gateway, own] of Map.groupBy(targets, target => target.gateway)) {
    const ids = own.map(target => target.id);
    await retryAt(gateway, ids, tally, () => goOn(tally.done));
  }
  const { done, gone, remarks } = tally;
  if (goOn(done)) search();
  showDialog(
    { title: `Retried ${number(done)} of ${count(targets.length, 'event')}`, dismiss: 'Close' },
    gone > 0 && remark(`Sent, retried or removed meanwhile: ${count(gone, 'event')}.`),
    ...[...remarks].slice(0, MAX_REMARKS).map(text => remark(text)),
    remarks.size > MAX_REMARKS && remark(`And ${count(remarks.size - MAX_REMARKS, 'more message')}.`),
    ...omissions,
  );
};

/** @param {Target[]} targets */
const drawCounts = targets => {
  const items = [...Map.groupBy(targets, target => target.destination)].map(([name, own]) => {
    const counts = [...Map.groupBy(own, it => it.state)].map(([state, all]) => `${number(all.length)} ${state}`);
    return make('li', {}, make('b', {}, withHost(name)), `: ${counts.join(', ')}`);
  });
  return make('ul', {}, ...items);
};

const confirmRetryAll = async () => {
  // A filter that is typed but not yet searched for counts too.
  search();
  const goOn = showProgress('Counting the events…');
  const { targets, expired, cancelled, delivered, failures, remarks } = await findTargets(goOn);
  if (!goOn(targets.length)) return;
  const omissions = [
    expired > 0 && remark(`Skipped: ${count(expired, 'expired event')}, which you can only retry one by one.`),
    cancelled > 0 && remark(`Skipped: ${count(cancelled, 'cancelled event')}, which you can only retry one by one.`),
    delivered > 0 && remark(`Skipped: ${count(delivered, 'event')} that arrived after all.`),
    failures > 0 && remark(`Skipped: ${count(failures, 'event')} on which the expression fails.`),
    ...[...remarks].map(text => styled('p', 'red', text)),
  ];
  if (!targets.length) return showDialog({ title: 'Found nothing to retry', dismiss: 'Close' }, ...omissions);
  const action = button('primary', () => retryAll(targets, omissions), 'Retry');
  const effect = remark('Each keeps its webhook-id.');
  showDialog(
    { title: `Retry ${count(targets.length, 'event')} now?`, action },
    drawCounts(targets),
    effect,
    ...omissions,
  );
};

export const offerRetryAll = () => {
  retryAllButton.hidden = !hasLevel('resend') || !listedOutcomes().length;
};

retryAllButton.addEventListener('click', confirmRetryAll);
