// The tab Dead letters: the events on which a gateway has given up, the oldest first, since those expire first.

import { changed, link, parameters } from './address.js';
import { badge, button, code, facts, fill, icon, listHead, make, quietBadge, remark, styled, the } from './dom.js';
import { closeDetail, drawDetailHead, fillDetail } from './event.js';
import { drawTime } from './events.js';
import { count, fullTime, sum } from './format.js';
import { drawPayload } from './payload.js';
import { call, context, describe, hasLevel, read, readAll, journalParameter } from './server.js';

/**
 * @import { Letter } from './types.js'
 * @typedef {{ gateway: string, letter: Letter, result?: string }} Row `result` is a sentence about a replay.
 */

/** Number of dead letters that are read at once from each gateway, which reads them from disk. */
const PAGE_SIZE = 100;

/** @type {Row[]} */
let rows = [];

/**
 * The cursor of each gateway that has more dead letters.
 * @type {Map<string, string>}
 */
let cursors = new Map();

/** Each gateway's number of dead letters when `rows` were read. */
let loadedAt = '';

const refresh = () => dispatchEvent(new Event('refresh'));

const loadMore = async () => {
  const [ownRows, ownCursors] = [rows, cursors];
  const loadOne = async (/** @type {[string, string]} */ [gateway, after]) => {
    const page = await read(gateway, 'letters', { query: { limit: String(PAGE_SIZE), ...(after && { after }) } });
    ownRows.push(...(page?.items ?? []).map(letter => ({ gateway, letter })));
    if (page?.next) ownCursors.set(gateway, page.next);
    else ownCursors.delete(gateway);
  };
  await Promise.all([...ownCursors].map(loadOne));
  ownRows.sort((a, b) => Date.parse(a.letter.at) - Date.parse(b.letter.at));
};

/** @param {Row} row */
const replay = async row => {
  try {
    const { warning } = await call(row.gateway, 'replay', { letter: row.letter.id, body: {} });
    [row.letter.replayed, row.result] = [true, warning];
  } catch (error) {
    row.result = `The replay has failed: ${describe(error)}`;
  }
  refresh();
};

/** @param {Letter} letter */
const ingestorOf = letter => letter.ingestor.name?.split('/')[1] ?? 'a deleted Ingestor';

/** @param {Row} row */
const drawRow = row => {
  const { id, at, eventId, destination, reason, message, replayed } = row.letter;
  const title = make('a', { class: 'cut', href: changed({ open: id }) }, make('b', {}, eventId));
  const way = make('small', {}, `from ${ingestorOf(row.letter)} to ${destination ?? 'observations'}`);
  const state = replayed ? quietBadge('soft', 'again', 'Replayed') : badge('red', 'bad', reason);
  const cause = make('div', {}, state, remark(message), row.result && make('p', { role: 'status' }, row.result));
  const label = [icon('again'), 'Replay', styled('span', 'unseen', ` ${eventId}`)];
  const action = !replayed && hasLevel('resend') && button('small end', () => replay(row), ...label);
  return styled('div', 'line', drawTime(at), make('span', {}, title, way), styled('div', 'row', cause, action));
};

const drawList = () => {
  const waiting = count(rows.filter(row => !row.letter.replayed).length, 'dead letter');
  const text = `${waiting}${cursors.size ? ' so far' : ''}. A dead letter is an event on which a gateway has given up.`;
  const more = cursors.size > 0 && button('small end', () => loadMore().finally(refresh), 'Show newer ones');
  const head = rows.length > 0 && listHead(['Given up', 'Event', 'Cause']);
  return styled(
    'div',
    'card',
    head,
    ...rows.map(drawRow),
    styled('div', 'row wrap foot', make('span', {}, text), more),
  );
};

/**
 * @param {Row} row
 * @param {Letter} letter With its payload, if the user may see that
 */
const drawLetter = ({ gateway }, letter) => {
  const { id, eventId, acceptedAt, at, destination, reason, message } = letter;
  const mapping = link('mapping', { ingestor: ingestorOf(letter), letter: id, journal: journalParameter(gateway) });
  const fix =
    context.isAdminPort && !destination && make('a', { class: 'button small end', href: mapping }, 'Try a mapping');
  const ids = facts([
    ['Accepted', fullTime(acceptedAt)],
    ['Given up', fullTime(at)],
    ['Gateway', gateway],
    ['Dead letter', code(id)],
  ]);
  const head = styled(
    'div',
    'row wrap',
    make('h3', {}, destination ?? 'observations'),
    badge('red', 'bad', reason),
    fix,
  );
  return [
    drawDetailHead(eventId, ids),
    make('section', {}, head, remark(message)),
    ...drawPayload(letter, letter.bodyBytes),
  ];
};

/** @type {import('./page.js').Show} */
export const showLetters = async ({ isEntry, isRefresh, isCurrent }) => {
  const { open } = parameters();
  // A list is read from disk and logged, so it is read again only when the counts change.
  const counts = (await readAll('traffic', {})).map(({ gateway, answer }) => [
    gateway,
    sum(answer.destinations.map(row => row.deadLetters)),
  ]);
  if (!isCurrent()) return 0;
  const hasPaged = rows.length > PAGE_SIZE * context.gateways.length;
  if (isEntry || (String(counts) !== loadedAt && !hasPaged)) {
    const results = new Map(rows.map(row => [row.letter.id, row.result]));
    [rows, cursors, loadedAt] = [[], new Map(context.gateways.map(gateway => [gateway, ''])), ''];
    await loadMore();
    if (!isCurrent()) return 0;
    loadedAt = String(counts);
    for (const row of rows) row.result = results.get(row.letter.id);
  }
  fill(the('list', HTMLElement), [location.hash, rows, cursors.size], () => [drawList()]);
  const row = rows.find(row => row.letter.id === open);
  if (!row) closeDetail();
  if (row && (isEntry || !isRefresh)) {
    const letter = hasLevel('payloads') ? await call(row.gateway, 'payload', { letter: row.letter.id }) : row.letter;
    if (isCurrent()) fillDetail(letter.id, null, () => drawLetter(row, letter));
  }
  return 3000;
};
