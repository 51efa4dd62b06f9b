// The tabs Waiting and Dead letters. Both read the journals, so they need no history.

import { cancelButton } from './actions.js';
import { changed, link, parameters, viewName } from './address.js';
import { badge, button, code, facts, fill, listHead, make, quietBadge, refresh, remark, styled, the } from './dom.js';
import { closeDetail, drawDestination, drawDetailHead, drawTeams, fillDetail } from './event.js';
import { drawTime } from './events.js';
import { fillForm, hasWantedType, isFiltered, searchKey, undeliveredRequest } from './filters.js';
import { count, fullTime, sum, withoutNamespace } from './format.js';
import { drawPayload } from './payload.js';
import { describeNextAttempt, findCopies, retryButton, retryEvent } from './retry.js';
import { call, context, hasLevel, journalParameter, objects, read, readAll, readObjects, withHost } from './server.js';

/**
 * @import { KeptEvent, Letter, OpenDelivery, Payload } from './types.js'
 * @typedef {Omit<KeptEvent, 'deliveries'> & Omit<OpenDelivery, 'failures'> & { replayed?: boolean }} Row
 * @typedef {{ rows: Row[], cursors: Map<string, string>, pages: number, counts: string, failure?: string }} Listing
 * `cursors` has the gateways with more rows, and `counts` each gateway's number of events when the rows were read.
 */

/** Number of rows after which a gateway, which reads them from disk, is asked no further. */
const PAGE_SIZE = 100;

const list = the('list', HTMLElement);

/** @type {Listing | null} */
let listing = null;

/** The search that the form and the list are for. */
let shownKey = '';

/**
 * A sentence about the retry of a row, by its id.
 * @type {Map<string, string>}
 */
const results = new Map();

/**
 * The open row. Its payload is read and drawn once.
 * @type {{ id: string, payload: Node[], givenUpAt?: string } | null}
 */
let open = null;

const listsWaiting = () => viewName() === 'waiting';

/**
 * @param {string} gateway
 * @param {Letter} letter
 * @returns {Row}
 */
const rowOfLetter = (gateway, letter) => ({
  ...letter,
  gateway,
  ingestor: letter.ingestor.name ?? '',
  destination: letter.destination ?? 'observations',
  outcome: 'failed',
  bytes: letter.bodyBytes,
});

/**
 * @param {string} gateway
 * @param {string} cursor
 * @returns {Promise<{ rows: Row[], next?: string, firstFailure?: string } | null>}
 */
const readPage = async (gateway, cursor) => {
  // This route can't filter, but it also has the retried dead letters.
  if (!listsWaiting() && !isFiltered() && !parameters().ingestor) {
    const page = await read(gateway, 'letters', { query: { limit: `${PAGE_SIZE}`, ...(cursor && { after: cursor }) } });
    return page && { ...page, rows: page.items.map(letter => rowOfLetter(gateway, letter)) };
  }
  const body = { ...undeliveredRequest(listsWaiting() ? 'waiting' : 'failed'), cursor: cursor || undefined };
  const page = await read(gateway, 'undelivered', { body });
  return (
    page && {
      ...page,
      rows: page.events.filter(hasWantedType).map(event => ({ ...event, ...event.deliveries[0], gateway })),
    }
  );
};

/** @param {Listing} own */
const loadMore = async own => {
  const key = searchKey();
  const loadAt = async (/** @type {string} */ gateway) => {
    for (let added = 0; added < PAGE_SIZE && own.cursors.has(gateway) && key === searchKey();) {
      const page = await readPage(gateway, own.cursors.get(gateway) ?? '');
      if (page?.next) own.cursors.set(gateway, page.next);
      else own.cursors.delete(gateway);
      if (!page) return;
      own.rows.push(...page.rows);
      own.failure ??= page.firstFailure;
      added += page.rows.length;
    }
  };
  own.pages += 1;
  await Promise.all([...own.cursors.keys()].map(loadAt));
  // The oldest dead letters come first, since those expire first.
  const direction = listsWaiting() ? -1 : 1;
  own.rows.sort((a, b) => direction * (Date.parse(a.acceptedAt) - Date.parse(b.acceptedAt)));
};

/** @param {Row} row */
const drawState = ({ outcome, replayed, reason }) => {
  if (outcome === 'waiting') return badge('amber', 'wait', 'Waiting');
  if (outcome === 'sent') return quietBadge('green', 'ok', 'Arrived after all');
  return replayed ? quietBadge('soft', 'again', 'Retried') : badge('red', 'bad', reason ?? 'Failed');
};

/** @param {Row} row */
const drawCause = row => [
  row.outcome === 'waiting' && make('p', {}, describeNextAttempt(row)),
  row.message && remark(!row.reason && 'Latest failure of this queue: ', row.message),
  row.lastResponse && remark('Last response: ', row.lastResponse),
];

/** @param {Row} row */
const drawRow = row => {
  const { gateway, id, acceptedAt, eventId, type, ingestor, destination, replayed } = row;
  const retry = async () => {
    results.set(id, await retryEvent(gateway, id, () => (row.replayed = row.outcome === 'failed')));
    refresh();
  };
  const title = make('a', { class: 'cut', href: changed({ open: id }) }, make('b', {}, eventId));
  const way = `from ${withoutNamespace(ingestor) || 'a deleted Ingestor'} to ${withHost(destination)}`;
  const event = make('span', {}, title, make('small', {}, type && `${type} `, way));
  const result = results.get(id) && make('p', { role: 'status' }, results.get(id));
  const cause = make('div', {}, drawState(row), ...drawCause(row), result);
  const action = !replayed && retryButton(row, eventId, retry);
  return styled(
    'div',
    'line',
    drawTime(acceptedAt),
    event,
    styled('div', 'row', cause, action, cancelButton(gateway, row, eventId)),
  );
};

/** @param {Listing} own */
const drawList = own => {
  const { rows, cursors, failure } = own;
  const total = count(rows.filter(row => !row.replayed).length, listsWaiting() ? 'waiting event' : 'dead letter');
  const meaning = listsWaiting()
    ? 'An event has a row for each Destination that it waits for.'
    : 'A dead letter is an event on which a gateway has given up.';
  const warning = failure && ` The expression fails on some events, such as ${failure}`;
  const text = make('span', {}, `${total}${cursors.size ? ' so far' : ''}. ${meaning}`, warning);
  const more = cursors.size > 0 && button('small end', () => loadMore(own).finally(refresh), 'Show more');
  const head = rows.length > 0 && listHead(['Accepted', 'Event', 'State']);
  return styled('div', 'card', head, ...rows.map(drawRow), styled('div', 'row wrap foot', text, more));
};

/**
 * @param {Row} row
 * @param {NonNullable<typeof open>} own
 */
const drawDetail = (row, { payload, givenUpAt }) => {
  const { gateway, id, eventId, acceptedAt, destination, outcome, webhookId } = row;
  const ingestor = withoutNamespace(row.ingestor);
  const ids = facts([
    ['Accepted', fullTime(acceptedAt)],
    ['Given up', givenUpAt && fullTime(givenUpAt)],
    ['Gateway', gateway],
    ['webhook-id', webhookId && code(webhookId)],
    ['Dead letter', outcome === 'failed' && code(id)],
  ]);
  const mapping = link('mapping', { ingestor, letter: id, journal: journalParameter(gateway) });
  const isFixable = context.isAdminPort && destination === 'observations' && outcome === 'failed';
  const isKept = objects.ingestors.some(({ name, keepFor }) => name === ingestor && keepFor);
  const actions = styled(
    'span',
    'row end',
    isFixable && make('a', { class: 'button small', href: mapping }, 'Try a mapping'),
    isKept &&
      make('a', { class: 'button small', href: link('events', { ingestor, text: eventId }) }, 'Find its attempts'),
  );
  const head = styled('div', 'row wrap', drawDestination(destination), drawState(row), actions);
  return [
    drawDetailHead(eventId, ids),
    make('section', {}, head, drawTeams(row.subscribers), ...drawCause(row)),
    ...payload,
  ];
};

/**
 * @param {Row} row
 * @returns {Promise<Payload & { at?: string } | undefined>} Nothing if the event has left its queue
 */
const readPayload = async row => {
  if (!hasLevel('payloads')) return row;
  if (row.outcome !== 'waiting') return call(row.gateway, 'payload', { letter: row.id });
  return (await findCopies(row.gateway, row, 'waiting', true)).find(copy => copy.id === row.id);
};

/**
 * @param {Row | undefined} row
 * @param {() => boolean} isCurrent
 */
const showDetail = async (row, isCurrent) => {
  if (row && open?.id !== row.id) {
    const found = await readPayload(row);
    if (!isCurrent()) return;
    open = found
      ? { id: row.id, payload: drawPayload(found, row.bytes, parameters().text), givenUpAt: found.at }
      : null;
  }
  const own = open;
  if (row && own) fillDetail(row.id, row, () => drawDetail(row, own));
  else closeDetail();
};

/** Returns each gateway's number of events for this tab, as one text. */
const readCounts = async () => {
  const field = listsWaiting() ? 'waiting' : 'deadLetters';
  const answers = await readAll('traffic', {});
  return String(answers.map(({ gateway, answer }) => [gateway, sum(answer.destinations.map(row => row[field]))]));
};

/** @type {import('./page.js').Show} */
export const showUnsent = async ({ isEntry, isCurrent }) => {
  const isNewSearch = isEntry || shownKey !== searchKey();
  const [counts] = await Promise.all([readCounts(), isNewSearch && readObjects()]);
  if (!isCurrent()) return 0;
  if (isNewSearch) {
    [shownKey, listing, open] = [searchKey(), null, null];
    results.clear();
    fillForm();
    fill(list, 'searching', () => []);
  }
  // A list is read from disk, and a search of bodies may read them all. Only the times of attempts change by themselves.
  const isLive = listsWaiting() && !parameters().text && !parameters().where;
  if (!listing || (listing.pages === 1 && (isLive || listing.counts !== counts))) {
    const fresh = { rows: [], cursors: new Map(context.gateways.map(gateway => [gateway, ''])), pages: 0, counts };
    await loadMore(fresh);
    if (!isCurrent()) return 0;
    listing = fresh;
  }
  const own = listing;
  fill(list, [location.hash, own, own.cursors.size, [...results]], () => [drawList(own)]);
  const row = own.rows.find(({ id }) => id === parameters().open);
  await showDetail(row, isCurrent);
  return 3000;
};
