// The view Overview: a namespace's problems, its traffic at all gateways, and which Ingestor sends where.

import { suspendButton } from './actions.js';
import { changed, link, parameters } from './address.js';
import { drawChart } from './chart.js';
import { button, copyButton, fill, icon, make, notice, remark, styled, the } from './dom.js';
import { number, shortTime, sum } from './format.js';
import { drawProblems, drawState, stateOfEntry, stateOfIngestor } from './problems.js';
import { showProposals } from './remediations.js';
import { WITH_FAILURES } from './search.js';
import { context, readAll, readObjects } from './server.js';
import { drawStart, subscribedTo } from './start.js';

/**
 * @import { Axis } from './chart.js'
 * @import { Attempts, Ingestor, Objects, Requests, Traffic } from './types.js'
 * @typedef {{ gateway: string, answer: Traffic }[]} Answers
 * @typedef {{ axis: Axis, requests: Requests[], attempts: Attempts[] }} Merged
 */

const HOUR = {
  name: '1h',
  hours: '1',
  label: '1 hour',
  short: '1 h',
  words: 'in the last hour',
  step: 60_000,
  length: 60,
};
const DAY = {
  name: '24h',
  hours: '24',
  label: '24 hours',
  short: '24 h',
  words: 'in the last 24 hours',
  step: 3_600_000,
  length: 24,
};

const chosenRange = () => (parameters().range === DAY.name ? DAY : HOUR);

/**
 * Puts the counts of all gateways on one axis: a minute may end between two answers.
 * @param {Answers} answers
 * @param {Objects} objects
 * @returns {Merged}
 */
const merge = (answers, objects) => {
  const { step, length } = chosenRange();
  const until = Math.max(...answers.map(({ answer }) => Date.parse(answer.until)));
  const since = Math.min(...answers.map(({ answer }) => Date.parse(answer.since)));
  const merged = /** @type {Merged} */ ({
    axis: { start: until - step * length, step, length, since },
    requests: [],
    attempts: [],
  });
  const onlyForward = objects.ingestors.filter(ingestor => !ingestor.hasMapping).map(ingestor => ingestor.name);
  for (const { answer } of answers) {
    const lag = Math.round((until - Date.parse(answer.until)) / step);
    for (const { name, accepted, refused } of answer.ingestors) {
      merged.requests.push({ name, accepted: accepted.slice(lag), refused: refused.slice(lag) });
    }
    for (const row of answer.destinations) {
      if (row.name === 'observations' && onlyForward.includes(row.ingestor) && !row.deadLetters) continue;
      merged.attempts.push({ ...row, sent: row.sent.slice(lag), failed: row.failed.slice(lag) });
    }
  }
  return merged;
};

/** @param {Requests[]} rows */
const totalRequests = rows => ({
  accepted: sum(rows.flatMap(row => row.accepted)),
  refused: sum(rows.flatMap(row => row.refused)),
});

/** @param {Attempts[]} rows */
const totalAttempts = rows => ({
  sent: sum(rows.flatMap(row => row.sent)),
  failed: sum(rows.flatMap(row => row.failed)),
  waiting: sum(rows.map(row => row.waiting)),
  deadLetters: sum(rows.map(row => row.deadLetters)),
});

/**
 * @param {{ label: string, value: number, period: string, href: string }} tile
 * @param {{ symbol: string, colour: string }} [alarm] Marks a value above 0
 */
const drawTile = ({ label, value, period, href }, alarm) => {
  const shown = value > 0 ? alarm : undefined;
  const title = styled('span', 'row', label, shown && icon(shown.symbol, shown.colour));
  return make('a', { href }, title, styled('b', shown?.colour ?? '', number(value)), styled('small', 'soft', period));
};

/**
 * Only the history lists the events that wait to become Observations.
 * @param {Attempts[]} rows
 * @param {import('./address.js').Parameters} filters
 */
const linkToWaiting = (rows, filters) =>
  rows.some(row => row.name === 'observations' && row.waiting)
    ? link('events', { ...filters, outcome: 'waiting' })
    : link('waiting', filters);

/** @param {Merged} merged */
const drawTiles = ({ axis, requests, attempts }) => {
  const { accepted, refused } = totalRequests(requests);
  const { waiting, deadLetters } = totalAttempts(attempts);
  const period = axis.since > axis.start ? `since ${shortTime(axis.since)}` : chosenRange().words;
  const toWaiting = linkToWaiting(attempts, {});
  return styled(
    'div',
    'tiles',
    drawTile({ label: 'Accepted', value: accepted, period, href: link('events', { time: chosenRange().hours }) }),
    drawTile({ label: 'Refused', value: refused, period, href: link('refused') }),
    drawTile(
      { label: 'Waiting', value: waiting, period: 'right now', href: toWaiting },
      { symbol: 'wait', colour: 'amber' },
    ),
    drawTile(
      { label: 'Dead letters', value: deadLetters, period: 'not yet retried', href: link('letters') },
      { symbol: 'bad', colour: 'red' },
    ),
  );
};

/**
 * Leaves the counts of the row that the user has chosen, or else all.
 * @param {Merged} merged
 * @returns {Merged}
 */
const ofChosenRow = ({ axis, requests, attempts }) => {
  const { ingestor, destination } = parameters();
  if (!ingestor) return { axis, requests, attempts };
  return {
    axis,
    requests: requests.filter(row => row.name === ingestor),
    attempts: attempts.filter(row => row.ingestor === ingestor && (!destination || row.name === destination)),
  };
};

const drawChosenRow = () => {
  const { ingestor, destination } = parameters();
  if (!ingestor) return false;
  const all = make('a', { href: changed({ ingestor: undefined, destination: undefined }) }, 'Show all');
  const target = destination ? ` and its deliveries to ${destination}` : '';
  return styled('p', 'foot', `The charts show only ${ingestor}${target}. `, all);
};

/**
 * Returns a row's name as a link that filters the charts, or ends the filter if the row is the chosen one.
 * @param {{ ingestor: string, destination: string }} row
 */
const drawChooser = ({ ingestor, destination }) => {
  const isChosen = parameters().ingestor === ingestor && parameters().destination === destination;
  const href = changed(isChosen ? { ingestor: undefined, destination: undefined } : { ingestor, destination });
  const title = isChosen ? 'Show all in the charts' : 'Show only this row in the charts';
  return make('a', { href, title, 'aria-current': String(isChosen) }, make('b', {}, destination));
};

/** @param {Merged} merged */
const drawCharts = ({ axis, requests, attempts }) => {
  const series = (/** @type {string} */ word, /** @type {number[][]} */ rows) => ({
    word,
    counts: Array.from({ length: axis.length }, (_, index) => sum(rows.map(row => row[index] ?? 0))),
  });
  const [accepted, refused] = [requests.map(row => row.accepted), requests.map(row => row.refused)];
  const [sent, failed] = [attempts.map(row => row.sent), attempts.map(row => row.failed)];
  return styled(
    'div',
    'charts',
    drawChart('Requests', axis, series('Accepted', accepted), series('Refused', refused)),
    drawChart('Delivery attempts', axis, series('Sent', sent), series('Failed', failed)),
  );
};

/**
 * Says which counts the charts lack.
 * @param {Answers} answers
 * @param {Axis} axis
 */
const drawGaps = (answers, axis) => {
  const gaps = answers.flatMap(({ gateway, answer }) => [
    Date.parse(answer.since) > Math.max(axis.start, axis.since + axis.step) &&
      `${gateway} has counted only since its start at ${shortTime(answer.since)}.`,
    answer.incomplete && `${gateway} had no memory for the counts of some Ingestors.`,
  ]);
  return gaps.some(Boolean) && styled('p', 'foot', gaps.filter(Boolean).join(' '));
};

/**
 * @param {string} label
 * @param {number} value
 * @param {string} href
 * @param {string} colour Marks a value above 0
 */
const drawNumber = (label, value, href, colour = '') => {
  const text = value && colour ? make('b', {}, number(value)) : number(value);
  return make('a', { class: `number ${value ? colour : 'soft'}`, href }, make('small', {}, label), text);
};

/**
 * @param {Ingestor} ingestor
 * @param {string} name The Destination
 * @param {Attempts[]} rows
 */
const drawTarget = (ingestor, name, rows) => {
  const entry = ingestor.status.destinations?.find(entry => entry.name === name);
  const state = name === 'observations' && stateOfIngestor(ingestor) === 'failing' ? 'failing' : stateOfEntry(entry);
  const { sent, failed, waiting, deadLetters } = totalAttempts(rows);
  const own = { ingestor: ingestor.name, destination: name };
  // Without a time, since an event of yesterday may fail today.
  const toFailures = link('events', { ...own, outcome: WITH_FAILURES });
  const host = name === 'observations' ? 'in the cluster' : entry?.to;
  return styled(
    'div',
    'target',
    styled(
      'div',
      'row',
      styled('div', 'cut', drawChooser(own), styled('small', 'soft cut', host)),
      suspendButton(name),
    ),
    make('span', {}, drawState(state)),
    drawNumber('Sent', sent, link('events', { ...own, outcome: 'sent', time: chosenRange().hours })),
    drawNumber('Failures', failed, toFailures, state === 'working' ? '' : 'red'),
    drawNumber('Waiting', waiting, linkToWaiting(rows, own), 'amber'),
    drawNumber('Dead letters', deadLetters, link('letters', own), 'red'),
  );
};

/**
 * @param {Objects['destinations'][number] | undefined} destination
 * @returns {HTMLElement | false}
 */
const drawSubscribers = destination => {
  if (destination?.status.to !== 'subscribers') return false;
  const { subscribers = [], awaySubscribers = [] } = destination.status;
  const away = awaySubscribers.map(({ name, since }) => `${name} (since ${shortTime(since)})`);
  return styled(
    'div',
    'subscribers',
    make('p', {}, make('b', {}, 'Subscribers: '), subscribers.join(', ') || 'none is ready'),
    away.length > 0 && make('p', {}, styled('b', 'amber', 'Away: '), away.join(', ')),
  );
};

/**
 * @param {Ingestor} ingestor
 * @param {Merged} merged
 * @param {Objects['destinations']} destinations
 */
const drawFlow = (ingestor, merged, destinations) => {
  const { name, status, keepFor } = ingestor;
  const { accepted, refused } = totalRequests(merged.requests.filter(row => row.name === name));
  const attempts = merged.attempts.filter(row => row.ingestor === name);
  const leftOver = attempts.filter(row => row.waiting || row.deadLetters).map(row => row.name);
  const targets = new Set([...ingestor.destinations, ...(ingestor.hasMapping ? ['observations'] : []), ...leftOver]);
  const title = make('h3', {}, make('a', { href: link('events', { ingestor: name }) }, name));
  const shared = subscribedTo(ingestor);
  const url = shared ? undefined : status.endpoint;
  const source = styled(
    'div',
    'source',
    styled('div', 'row', title, drawState(stateOfIngestor(ingestor))),
    shared && styled('div', 'row soft', styled('span', 'cut', `Subscribes to ${shared}`)),
    url && styled('div', 'row soft', styled('span', 'cut', url), copyButton(url, `the URL of ${name}`)),
    remark(
      make(
        'a',
        { href: link('events', { ingestor: name, time: chosenRange().hours }) },
        `${number(accepted)} accepted`,
      ),
      ' · ',
      make('a', { href: link('refused', { ingestor: name }) }, `${number(refused)} refused`),
      ` · ${keepFor ? `kept for ${keepFor}` : 'no history'}`,
    ),
  );
  const rowsOf = (/** @type {string} */ target) => attempts.filter(row => row.name === target);
  return styled(
    'div',
    'flow',
    source,
    make(
      'div',
      {},
      ...[...targets].flatMap(it => [
        drawTarget(ingestor, it, rowsOf(it)),
        drawSubscribers(destinations.find(({ name }) => name === it)),
      ]),
    ),
  );
};

/**
 * @param {Objects} objects
 * @param {Merged} merged
 */
const drawFlows = ({ ingestors, destinations, incomplete }, merged) => {
  const { short } = chosenRange();
  const numbers = [`Sent, ${short}`, `Failures, ${short}`, 'Waiting', 'Dead letters'].map(it =>
    styled('span', 'number', it),
  );
  const columns = styled('div', 'target', make('span', {}, 'Destination'), make('span', {}, 'State'), ...numbers);
  const troubledFirst = ingestors.toSorted((a, b) => Number(Boolean(b.problem)) - Number(Boolean(a.problem)));
  return styled(
    'div',
    'card',
    styled('h2', 'unseen', 'Ingestors'),
    make('div', { class: 'flow head', 'aria-hidden': 'true' }, make('span', {}, 'Ingestor'), columns),
    ...troubledFirst.map(ingestor => drawFlow(ingestor, merged, destinations)),
    incomplete && styled('p', 'foot', 'The namespace has more objects than this page shows.'),
  );
};

/** @param {boolean} isShown */
const drawRanges = isShown => {
  const ranges = the('range', HTMLElement);
  ranges.hidden = !isShown;
  fill(ranges, chosenRange(), () =>
    [HOUR, DAY].map(range => {
      const choice = button('', () => location.assign(changed({ range: range.name })), range.label);
      choice.ariaPressed = String(range === chosenRange());
      return choice;
    }),
  );
};

/** @type {import('./page.js').Show} */
const showTraffic = async ({ isCurrent }) => {
  const [objects, answers] = await Promise.all([
    readObjects(),
    readAll('traffic', { query: { range: chosenRange().name } }),
  ]);
  if (!isCurrent()) return 0;
  const merged = merge(answers, objects);
  const { accepted, refused } = totalRequests(merged.requests);
  const hadRequests = objects.ingestors.some(({ status }) => status.lastEventTime || status.refusedRequests?.length);
  const isNew = !hadRequests && accepted + refused === 0 && answers.length > 0;
  drawRanges(!isNew && !context.gatewayProblem);
  fill(the('problems', HTMLElement), [objects, location.hash], () => drawProblems(objects));
  fill(the('traffic', HTMLElement), [objects, isNew || answers, location.hash], () => {
    if (context.gatewayProblem) {
      const advice = remark('To see events, correct this and start “zen-fabric ui” again.');
      return [
        notice({ title: 'This page has started without gateways' }, make('p', {}, context.gatewayProblem), advice),
      ];
    }
    if (isNew) return [drawStart(objects.ingestors)];
    // Without an answer, zeros would be a guess.
    if (!answers.length) return [];
    const charts = drawCharts(ofChosenRow(merged));
    const traffic = styled('div', 'card', drawTiles(merged), charts, drawChosenRow(), drawGaps(answers, merged.axis));
    return [traffic, drawFlows(objects, merged)];
  });
  return isNew ? 2000 : 10_000;
};

/** @type {import('./page.js').Show} */
export const showOverview = async visit => Math.min(...(await Promise.all([showTraffic(visit), showProposals(visit)])));
