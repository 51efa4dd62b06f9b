// Shows the state of an event at one Destination, in a list and in the event's panel.

import { Badge, Prose } from './components.js';
import { clock, count, day } from './format.js';
import { serverNow } from './server.js';
import { Fragment, h } from './ui.js';

/**
 * @import { DeliveryRow } from './event-answers.js'
 * @import { Tone } from './frame.js'
 */

/** @type {Record<DeliveryRow['state'], { word: string, tone: Tone, icon: string }>} */
export const STATES = {
  sent: { word: 'Sent', tone: 'green', icon: 'ok' },
  waiting: { word: 'Waiting', tone: 'amber', icon: 'wait' },
  failed: { word: 'Failed', tone: 'red', icon: 'bad' },
  skipped: { word: 'Skipped', tone: 'grey', icon: 'skip' },
  unknown: { word: 'Unknown', tone: 'grey', icon: 'unknown' },
  cancelled: { word: 'Cancelled', tone: 'grey', icon: 'close' },
  'twin retried': { word: 'Twin retried', tone: 'grey', icon: 'again' },
};

/**
 * Writes a time to the second, and its day unless that is the day of `other`.
 * @param {string} time
 * @param {string | number} other
 */
export const timeBeside = (time, other) => (day(time) === day(other) ? clock(time) : `${day(time)}, ${clock(time)}`);

/** @param {{ delivery: DeliveryRow }} props */
export const State = ({ delivery }) => {
  const { word, tone, icon } = STATES[delivery.state];
  return h(Badge, { tone, icon, quiet: tone === 'green' || tone === 'grey' }, word);
};

/** @param {{ delivery: DeliveryRow }} props Its state, its Destination and its attempts, in one line if they fit */
export const Summary = ({ delivery }) => {
  const { destination, lastStatus, attemptCount } = delivery;
  const details = [lastStatus, attemptCount > 0 && count(attemptCount, 'attempt')].filter(Boolean).join(' · ');
  return h(
    'span',
    { class: 'delivery-summary' },
    h(State, { delivery }),
    ' ',
    h('span', null, destination),
    ' ',
    details && h('span', { class: 'soft number' }, details),
  );
};

/** @param {DeliveryRow} delivery */
const nextAttempt = ({ reason, nextAttemptAt }) => {
  if (reason) return `On hold: ${reason}.`;
  if (nextAttemptAt) return `Next attempt at ${timeBeside(nextAttemptAt, serverNow())}.`;
  return 'An attempt is under way, or it awaits its turn.';
};

/** @param {{ delivery: DeliveryRow, class?: string }} props Why it waits or has failed, and what comes next */
export const Cause = ({ delivery, class: style = '' }) => {
  const { id, state, reason, cause } = delivery;
  return h(
    Fragment,
    null,
    id && state === 'waiting' && h('p', null, nextAttempt(delivery)),
    reason && state === 'failed' && h('p', null, `Given up: ${reason}.`),
    cause && h(Prose, { class: `soft ${style}`, text: cause }),
  );
};
