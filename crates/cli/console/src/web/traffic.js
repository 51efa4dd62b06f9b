// The overview's totals and charts, with what they lack.

import { link } from './address.js';
import { Chart } from './chart.js';
import { Icon } from './components.js';
import { count, shortTime } from './format.js';
import { countOrDash } from './problems.js';
import { h } from './ui.js';

/**
 * @import { Tone } from './frame.js'
 * @import { OverviewAnswer } from './problem-answers.js'
 * @import { Children } from './ui.js'
 */

/**
 * @param {{ label: string, value: number | null, words: string, parameters: Record<string, string> }} tile
 * @param {{ name: string, tone: Tone }} [alarm] Marks a value above 0
 */
const drawTile = ({ label, value, words, parameters }, alarm) => {
  const shown = value ? alarm : undefined;
  return h(
    'a',
    { href: link('events', { parameters }) },
    h('span', { class: 'row' }, label, shown && h(Icon, shown)),
    h('b', { class: shown?.tone }, countOrDash(value)),
    h('small', { class: 'soft' }, value === null ? 'unknown' : words),
  );
};

/** @param {TrafficProps} props */
const drawTiles = ({ answer: { totals, charts }, range, gateway }) => {
  const { basis, accepted, refused, waiting, deadLetters } = totals;
  const whole = range === '24h' ? 'in the last 24 hours' : 'in the last hour';
  const period = charts && charts.axis.since > charts.axis.start ? `since ${shortTime(charts.axis.since)}` : whole;
  const limit = { journals: '', someJournals: ', incomplete', oneGateway: `, only at ${gateway}`, statuses: '' }[basis];
  const now = basis === 'someJournals' || basis === 'statuses' ? 'as last known' : `right now${limit}`;
  return h(
    'div',
    { class: 'traffic-tiles' },
    drawTile({ label: 'Accepted', value: accepted, words: period + limit, parameters: { time: range } }),
    drawTile({ label: 'Refused', value: refused, words: period + limit, parameters: { tab: 'refused' } }),
    drawTile(
      { label: 'Waiting', value: waiting, words: now, parameters: { tab: 'waiting' } },
      { name: 'wait', tone: 'amber' },
    ),
    drawTile(
      { label: 'Dead letters', value: deadLetters, words: `not yet retried${limit}`, parameters: { tab: 'failed' } },
      { name: 'bad', tone: 'red' },
    ),
  );
};

/** @param {OverviewAnswer} answer */
const describeGaps = ({ charts, totals: { basis, waitingEverywhere } }) => [
  ...(charts?.axis.late ?? []).map(it => `${it.journal} has counted only since its start at ${shortTime(it.since)}.`),
  ...(charts?.axis.outOfMemory ?? []).map(journal => `${journal} had no memory for the counts of some Ingestors.`),
  ...(waitingEverywhere === null
    ? []
    : [`All gateways have ${count(waitingEverywhere, 'waiting event')}, by the statuses.`]),
  ...(basis === 'someJournals'
    ? ['Waiting includes what the statuses last knew of the journals that don’t answer.']
    : []),
  ...(basis === 'statuses'
    ? ['No gateway was heard. Waiting is from the statuses, which may be five minutes old.']
    : []),
];

/**
 * @typedef {object} TrafficProps
 * @property {OverviewAnswer} answer
 * @property {string} range
 * @property {string | null} gateway The one whose own page this is
 * @property {Children} [choice] Says what the charts are limited to
 */

/** @param {TrafficProps} props */
export const Traffic = props => {
  const { charts } = props.answer;
  const gaps = describeGaps(props.answer);
  return h(
    'div',
    { class: 'card traffic' },
    drawTiles(props),
    charts &&
      h(
        'div',
        { class: 'traffic-charts' },
        h(Chart, {
          title: 'Incoming events',
          axis: charts.axis,
          series: charts.requests,
          words: ['Accepted', 'Refused'],
        }),
        h(Chart, { title: 'Delivery attempts', axis: charts.axis, series: charts.attempts, words: ['Sent', 'Failed'] }),
      ),
    charts && props.choice,
    gaps.length > 0 && h('p', { class: 'foot' }, gaps.join(' ')),
  );
};
