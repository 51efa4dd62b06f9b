// The last request that each Ingestor has refused for each reason, and its dropped repeats.

import { Empty, Prose } from './components.js';
import { count, dayAndMinute } from './format.js';
import { polled } from './polled.js';
import { get, route } from './server.js';
import { table } from './table.js';
import { h } from './ui.js';

/** @import { DroppedRepeats, OverviewAnswer, RefusedRequests } from './problem-answers.js' */

const SOURCE =
  'From the Ingestors’ statuses, which may be ten seconds old. The bodies of refused requests aren’t kept.';

/**
 * @param {string} first
 * @param {string} second
 */
const twoLines = (first, second) => [h('b', null, first), h('small', null, second)];

/** @param {{ lastTime: string }} row */
const drawTime = ({ lastTime }) => h('time', { dateTime: lastTime }, dayAndMinute(lastTime));

/** @param {{ rows: RefusedRequests[] }} props */
export const Refusals = ({ rows }) =>
  rows.length > 0 &&
  table({
    label: 'Refused requests',
    class: 'refusals',
    rows,
    keyOf: row => `${row.ingestor}/${row.reason}`,
    columns: [
      { title: 'Refused', cell: row => twoLines(row.reason, `${count(row.count, 'request')} to ${row.ingestor}`) },
      {
        title: 'Last request',
        class: 'wide',
        cell: row => [
          h(Prose, { text: row.message }),
          h('small', null, `from ${row.client}, request id ${row.requestID}`),
        ],
      },
      { title: 'Time', class: 'tight', cell: drawTime },
    ],
    foot: SOURCE,
  });

/** @param {DroppedRepeats[]} rows */
const drawRepeats = rows =>
  rows.length > 0 &&
  table({
    label: 'Dropped repeats',
    class: 'refusals',
    rows,
    keyOf: row => row.ingestor,
    columns: [
      { title: 'Acknowledged, but dropped', cell: row => twoLines(count(row.count, 'repeat'), `to ${row.ingestor}`) },
      {
        title: 'Last repeated id',
        class: 'wide',
        cell: row => twoLines(row.lastID, `${count(row.withOtherBody, 'repeat')} had another body`),
      },
      { title: 'Time', class: 'tight', cell: drawTime },
    ],
  });

/** @param {{ namespace: string, ingestor?: string }} props The tab Refused of the view Events */
export const Refused = ({ namespace, ingestor }) =>
  polled({
    question: ingestor,
    load: signal =>
      /** @type {Promise<OverviewAnswer>} */ (get(route(namespace, 'overview'), { query: { ingestor }, signal })),
    draw: ({ refusals, repeats }) => [
      refusals.length
        ? h(Refusals, { rows: refusals })
        : h(Empty, { title: `No refused requests${ingestor ? ` to ${ingestor}` : ''}` }, h('p', null, SOURCE)),
      drawRepeats(repeats),
    ],
  });
