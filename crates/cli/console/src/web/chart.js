// Draws counts by minute or by hour as bars. Failures stand on the axis, so that their place tells them apart too.

import { minute, number, sum } from './format.js';
import { h } from './ui.js';

/** @import { Axis, Series } from './problem-answers.js' */

const HEIGHT = 140;
const GRID_LINES = 4;
const LABELS = 4;

/**
 * Returns the smallest round step with which the grid reaches `highest`.
 * @param {number} highest
 */
const gridStep = highest => {
  const least = Math.max(1, highest / GRID_LINES);
  const magnitude = 10 ** Math.floor(Math.log10(least));
  const steps = [1, 1.5, 2, 2.5, 3, 4, 5, 6, 8, 10].map(factor => factor * magnitude);
  return steps.find(step => Number.isInteger(step) && step >= least) ?? least;
};

/** @param {number} step */
const drawGrid = step =>
  Array.from({ length: GRID_LINES + 1 }, (_, line) => {
    const y = HEIGHT - (line * HEIGHT) / GRID_LINES + 0.5;
    const label = (line * step).toLocaleString('en', { notation: 'compact', maximumFractionDigits: 1 });
    return [h('line', { x2: '100%', y1: y, y2: y }), h('text', { x: -8, y: y + 3.5, 'text-anchor': 'end' }, label)];
  });

/**
 * Returns the place of a bar's edge, or with `offset` of a point within the bar.
 * @param {Axis} axis
 * @param {number} index
 */
const place = (axis, index, offset = 0) => `${((100 * (index + offset)) / axis.length).toFixed(2)}%`;

/** @param {Axis} axis */
const drawTimes = axis =>
  Array.from({ length: axis.length }, (_, index) => {
    const time = axis.start + index * axis.step;
    if (time % ((axis.step * axis.length) / LABELS) !== 0) return null;
    const x = place(axis, index, 0.36);
    const label = h('text', { x, y: HEIGHT + 19, 'text-anchor': 'middle' }, minute(time));
    return [h('line', { x1: x, x2: x, y1: HEIGHT, y2: HEIGHT + 5 }), label];
  });

/** @param {Axis} axis */
const drawNoData = axis => {
  const empty = Math.floor((axis.since - axis.start) / axis.step);
  const label = h('text', { x: place(axis, empty / 2), y: HEIGHT - 13, 'text-anchor': 'middle' }, 'No data');
  const edge = place(axis, empty);
  return empty > 0 && [h('line', { x1: edge, x2: edge, y1: 0, y2: HEIGHT }), empty >= axis.length / 8 && label];
};

/** @param {{ title: string, axis: Axis, series: Series, words: [string, string] }} props `words` name both counts. */
export const Chart = ({ title, axis, series, words: [goodWord, badWord] }) => {
  const periods = series.good.map((good, index) => ({ index, good, bad: series.bad[index] ?? 0 }));
  const step = gridStep(Math.max(...periods.map(period => period.good + period.bad)));
  // A single event among thousands must stay visible.
  const height = (/** @type {number} */ count) => count && Math.max(2, (count * HEIGHT) / (step * GRID_LINES));
  const describe = (/** @type {number} */ good, /** @type {number} */ bad) =>
    `${number(good)} ${goodWord.toLowerCase()}, ${number(bad)} ${badWord.toLowerCase()}`;
  /** @type {(period: typeof periods[number], count: number, bottom: number) => import('./ui.js').Children} */
  const bar = ({ index, good, bad }, count, bottom) => {
    const box = { x: place(axis, index), y: bottom - height(count), width: place(axis, 0.72), height: height(count) };
    const tip = `${minute(axis.start + index * axis.step)} · ${describe(good, bad)}`;
    return count > 0 && h('rect', { ...box, rx: 1 }, h('title', null, tip));
  };
  const goodBars = periods.map(period => bar(period, period.good, HEIGHT - (period.bad && height(period.bad) + 1)));
  const badBars = periods.map(period => bar(period, period.bad, HEIGHT));
  const keys = [h('span', { class: 'chart-key' }, goodWord), ' ', h('span', { class: 'chart-key is-bad' }, badWord)];
  const unit = h('span', { class: 'soft' }, axis.step === 60_000 ? 'per minute' : 'per hour');
  return h(
    'figure',
    null,
    h('figcaption', { class: 'row wrap' }, h('h2', null, title), unit, h('span', { class: 'end' }, keys)),
    h(
      'svg',
      { class: 'chart', role: 'img', 'aria-label': `${title}: ${describe(sum(series.good), sum(series.bad))}` },
      drawGrid(step),
      drawTimes(axis),
      drawNoData(axis),
      h('g', { class: 'chart-good' }, goodBars),
      h('g', { class: 'chart-bad' }, badBars),
    ),
  );
};
