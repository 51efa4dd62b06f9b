// The view Events: searches the accepted events of one Ingestor, and lists them with their deliveries.

import { changed, link, parameters, settle } from './address.js';
import { badge, button, fill, listHead, make, notice, offer, quietBadge, remark, styled, the } from './dom.js';
import { OUTCOMES, closeDetail, showEvent } from './event.js';
import { clock, count, day, dayAndMinute } from './format.js';
import { Search } from './search.js';
import { Refusal, context, describe, hasLevel, readObjects, sourceNoun } from './server.js';
import { keepForCommand } from './start.js';

/** @import { Delivery, Ingestor, KeptEvent, Selection } from './types.js' */

const FILTERS = ['text', 'where', 'time', 'since', 'until', 'outcome'];

const form = the('filters', HTMLFormElement);
const list = the('list', HTMLElement);

/** @type {Ingestor[]} */
let ingestors = [];

/**
 * The search on the screen, and the address that it is for.
 * @type {{ search: Search, address: string, isLoading: boolean, error?: unknown } | null}
 */
let shown = null;

/** @param {string} name */
const field = name => /** @type {HTMLInputElement & HTMLSelectElement} */ (form.elements.namedItem(name));

const showTimeFields = () => {
  for (const name of ['since', 'until']) field(name).hidden = field('time').value !== 'range';
};

const fillForm = () => {
  const wanted = parameters();
  for (const name of FILTERS) field(name).value = wanted[name] ?? '';
  const hint = hasLevel('payloads') ? 'Text in the body or the ids' : 'Text in the ids';
  [field('text').placeholder, field('text').ariaLabel] = [hint, hint];
  field('where').hidden = !hasLevel('payloads');
  showTimeFields();
};

/** @returns {Selection} */
const selection = () => {
  const { text: contains, where, time, since, until, outcome } = parameters();
  const utc = (/** @type {string | undefined} */ minute) => minute && `${minute}:00Z`;
  if (time === 'range') return { contains, where, outcome, since: utc(since), until: utc(until) };
  return { contains, where, outcome, since: time && new Date(Date.now() - Number(time) * 3_600_000).toISOString() };
};

/** @param {string} time */
export const drawTime = time => make('time', {}, make('span', {}, day(time)), make('small', {}, clock(time)));

/** @param {Delivery} delivery */
const drawOutcome = ({ destination, outcome, failures }) => {
  const { colour, symbol } = OUTCOMES[outcome];
  if (outcome === 'waiting' || outcome === 'failed') return badge(colour, symbol, `${destination} ${outcome}`);
  const words = outcome === 'sent' && failures ? `sent on try ${failures + 1}` : outcome;
  return quietBadge(colour, symbol, `${destination} `, styled('span', 'soft', words));
};

/** @param {KeptEvent} event */
const drawRow = ({ id, acceptedAt, type, eventId, deliveries }) =>
  make(
    'a',
    { class: 'line', href: changed({ open: id }), 'aria-current': id === parameters().open ? 'true' : null },
    drawTime(acceptedAt),
    make('span', {}, type && styled('b', 'cut', type), styled('code', 'soft cut', eventId)),
    styled('span', 'outcomes', ...deliveries.map(drawOutcome)),
  );

/**
 * Says which events the search has covered.
 * @param {Search} search
 */
const coverage = ({ progress, ingestor }) => {
  const sources = context.isAdminPort
    ? `Searched only ${context.gateways.join(', ')}.`
    : `Searched ${progress.length} of ${count(context.gateways.length, sourceNoun())}.`;
  const hasPlacement = ingestors.some(it => it.name === ingestor && it.hasPlacement);
  const searched = hasPlacement ? `${sources} Events that other regions have stored are only listed there.` : sources;
  if (progress.some(it => it.incomplete))
    return `${searched} ${ingestor} has no history, so these are only recent events.`;
  const since = Math.max(...progress.map(it => Date.parse(it.completeSince)));
  return progress.length ? `${searched} The history is complete since ${dayAndMinute(since)}.` : searched;
};

/** @param {Search} search */
const drawNothingFound = search => {
  const { contains, since } = search.selection;
  const isFiltered = Object.values(search.selection).some(Boolean);
  const what = contains ? `contains “${contains}”` : isFiltered ? 'matches' : 'is kept';
  const ingestor = ingestors.find(({ name }) => name === search.ingestor);
  const refusal = ingestor?.status.refusedRequests?.find(it => !since || Date.parse(it.lastTime) >= Date.parse(since));
  const last = refusal && `the last on ${dayAndMinute(refusal.lastTime)} (${refusal.reason})`;
  return notice(
    { symbol: 'search', colour: 'soft', title: `No event of ${search.ingestor} ${what}` },
    remark(
      coverage(search),
      last && ` The Ingestor also refused requests in this time, ${last}. Their bodies aren’t kept.`,
    ),
  );
};

/**
 * @param {Search} search
 * @param {unknown} error
 */
const drawFailure = (search, error) => {
  const lacksHistory = ingestors.some(({ name, keepFor }) => name === search.ingestor && !keepFor);
  if (lacksHistory && error instanceof Refusal && error.status === 404) {
    const purpose = remark('With a history you can find events, see their delivery attempts, and resend them:');
    const title = `${search.ingestor} keeps no history`;
    return notice({ symbol: 'search', colour: 'soft', title }, purpose, keepForCommand(search.ingestor));
  }
  return notice({ title: 'This search has failed' }, remark(describe(error)));
};

/**
 * @param {Search} search
 * @param {boolean} isLoading
 */
const drawFoot = (search, isLoading) => {
  const events = count(search.events.length, 'event');
  if (!isLoading && !search.hasMore) return styled('p', 'foot', `${events}. ${coverage(search)}`);
  const reached = isLoading
    ? search.progress
        .map(it => it.reached)
        .sort()
        .at(-1)
    : search.events.at(-1)?.acceptedAt;
  const text = make('span', {}, `${events} so far.`, reached && ` Searched back to ${dayAndMinute(reached)}.`);
  const more = isLoading ? styled('span', 'end', 'Searching…') : button('small end', load, 'Show older events');
  return styled('div', 'row wrap foot', text, more);
};

const drawList = () => {
  if (!shown) return;
  const { search, isLoading, error } = shown;
  const warnings = [...search.warnings];
  const data = [location.hash, search.events, search.progress, warnings, isLoading, error && describe(error)];
  fill(list, data, () => {
    if (error) return [drawFailure(search, error)];
    const warning =
      warnings.length > 0 && notice({ title: 'Some events may be missing' }, ...warnings.map(it => remark(it)));
    if (!search.events.length && !isLoading) return [warning, drawNothingFound(search)];
    const head = listHead(['Accepted', 'Event', 'Deliveries']);
    return [warning, styled('div', 'card', head, ...search.events.map(drawRow), drawFoot(search, isLoading))];
  });
};

const searchAddress = () => changed({ open: undefined });

/** Adds a page to the search on the screen. It goes on while the user opens an event, and ends with another search. */
const load = async () => {
  const own = shown;
  if (!own) return;
  const drawIfShown = () => {
    const isShown = shown === own && own.address === searchAddress();
    if (isShown) drawList();
    return isShown;
  };
  own.isLoading = true;
  drawIfShown();
  await own.search.loadMore(drawIfShown).catch(error => (own.error = error));
  own.isLoading = false;
  if (!drawIfShown() && shown === own) shown = null;
};

/** Replaces the list by a new one without a step between, unless the user has gone on. */
const reload = async (/** @type {() => boolean} */ isCurrent) => {
  const old = shown;
  if (!old) return;
  const search = new Search(old.search.ingestor, selection());
  /** @type {unknown} */
  const error = await search.loadMore(isCurrent).catch(error => error);
  if (error && !(error instanceof Refusal)) throw error;
  if (isCurrent() && shown === old && old.search.pages === 1) shown = { ...old, search, error };
};

/** Returns the events that the list shows for an Ingestor. */
export const listedEvents = (/** @type {string} */ ingestor) =>
  shown?.search.ingestor === ingestor ? shown.search.events : [];

/** @type {import('./page.js').Show} */
export const showEvents = async ({ isEntry, isRefresh, isCurrent }) => {
  const isNewSearch = isEntry || shown?.address !== searchAddress();
  if (isNewSearch) ({ ingestors } = await readObjects());
  if (!isCurrent()) return 0;
  const lastEvent = (/** @type {Ingestor} */ it) => it.status.lastEventTime ?? '';
  const [busiest] = ingestors.toSorted((a, b) => lastEvent(b).localeCompare(lastEvent(a)));
  const name = parameters().ingestor ?? busiest?.name;
  if (!name) {
    closeDetail();
    fill(list, null, () => [notice({ symbol: 'search', colour: 'soft', title: 'This namespace has no Ingestor' })]);
    return 3000;
  }
  if (isNewSearch) {
    settle({ ingestor: name });
    offer(
      field('ingestor'),
      ingestors.map(it => it.name),
      name,
    );
    fillForm();
    shown = { search: new Search(name, selection()), address: searchAddress(), isLoading: true };
  }
  const isFiltered = FILTERS.some(filter => parameters()[filter]);
  const isLive = isRefresh && !isFiltered && shown?.search.pages === 1 && !shown.isLoading;
  const open = parameters().open;
  const ingestor = ingestors.find(it => it.name === name);
  const [, event] = await Promise.all([
    isNewSearch ? load() : isLive ? reload(isCurrent) : drawList(),
    open ? showEvent({ name, hasMapping: ingestor?.hasMapping ?? false }, open, isCurrent) : closeDetail(),
  ]);
  if (!isCurrent()) return 0;
  // The open event is refreshed also where the list isn't.
  const row = event && shown?.search.events.find(it => it.id === event.id);
  if (row) row.deliveries = event.deliveries;
  drawList();
  return 3000;
};

const search = () => {
  const wanted = FILTERS.map(name => [name, field(name).hidden ? '' : field(name).value.trim()]);
  const address = link('events', { ingestor: field('ingestor').value, ...Object.fromEntries(wanted) });
  shown = null;
  if (address === location.hash) dispatchEvent(new Event('refresh'));
  else location.hash = address;
};

form.addEventListener('submit', submit => {
  submit.preventDefault();
  search();
});
field('ingestor').addEventListener('input', search);
field('time').addEventListener('input', showTimeFields);
addEventListener('keydown', press => {
  const isTyping = press.target instanceof Element && press.target.matches('input, textarea, select');
  if (press.key !== '/' || isTyping || !form.checkVisibility()) return;
  press.preventDefault();
  field('text').focus();
});
