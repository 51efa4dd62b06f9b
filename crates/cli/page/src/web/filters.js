// The form above the lists of events. Its values live in the address.

import { changed, link, namespace, parameters, viewName } from './address.js';
import { offer, refresh, the } from './dom.js';
import { hasLevel, objects } from './server.js';

/** @import { Selection, UndeliveredRequest } from './types.js' */

/** The fields besides `ingestor`. */
const FILTERS = ['destination', 'type', 'id', 'text', 'where', 'time', 'since', 'until', 'outcome'];

const form = the('filters', HTMLFormElement);

/** Number of times that the form was sent. */
let searches = 0;

/** The `searchKey` whose values the form has got. */
let filledFor = '';

/** @param {string} name */
const field = name => /** @type {HTMLInputElement & HTMLSelectElement} */ (form.elements.namedItem(name));

const showTimeFields = () => {
  for (const name of ['since', 'until']) field(name).hidden = field('time').value !== 'range';
};

/** Shows the filters of the address. What the user has typed since stays. */
export const fillForm = () => {
  const wanted = parameters();
  const ingestors = objects.ingestors.map(it => it.name);
  const destinations = objects.ingestors.flatMap(it => [...it.destinations, it.hasMapping ? 'observations' : '']);
  offer(field('ingestor'), ingestors, wanted.ingestor ?? '', 'All Ingestors');
  offer(field('destination'), destinations.sort(), wanted.destination ?? '', 'All Destinations');
  if (filledFor === searchKey()) return;
  filledFor = searchKey();
  for (const name of FILTERS) field(name).value = wanted[name] ?? '';
  const hint = hasLevel('payloads') ? 'Text in the body or the ids' : 'Text in the ids';
  [field('text').placeholder, field('text').ariaLabel] = [hint, hint];
  field('where').hidden = !hasLevel('payloads');
  for (const name of ['id', 'outcome']) field(name).hidden = viewName() !== 'events';
  showTimeFields();
};

export const isFiltered = () => FILTERS.some(name => parameters()[name]);

/** Gateways don't select undelivered events by type. */
export const hasWantedType = (/** @type {{ type?: string }} */ { type }) =>
  !parameters().type || type === parameters().type;

/** Returns a text that changes with each new search, but not when an event is opened. */
export const searchKey = () => `${searches}${changed({ open: undefined, of: undefined })}`;

/**
 * Returns the filters on an event's time and content.
 * @returns {Selection}
 */
export const selection = () => {
  const { text: contains, where, time, since, until } = parameters();
  const utc = (/** @type {string | undefined} */ minute) => minute && `${minute}:00Z`;
  if (time === 'range') return { contains, where, since: utc(since), until: utc(until) };
  return { contains, where, since: time && new Date(Date.now() - Number(time) * 3_600_000).toISOString() };
};

/**
 * Returns the request for the waiting or the failed events that the filters find.
 * @param {string} outcome
 * @returns {UndeliveredRequest}
 */
export const undeliveredRequest = outcome => {
  const { ingestor, destination } = parameters();
  return { selection: { ...selection(), outcome, ingestor: ingestor && `${namespace()}/${ingestor}` }, destination };
};

/** Writes the form's values into the address. */
export const search = () => {
  const wanted = ['ingestor', ...FILTERS].map(name => [name, field(name).hidden ? '' : field(name).value.trim()]);
  const address = link(viewName(), Object.fromEntries(wanted));
  searches += 1;
  if (address === location.hash) refresh();
  else location.hash = address;
};

form.addEventListener('submit', submit => {
  submit.preventDefault();
  search();
});
for (const name of ['ingestor', 'destination', 'outcome']) field(name).addEventListener('input', search);
field('time').addEventListener('input', showTimeFields);
addEventListener('keydown', press => {
  const isTyping = press.target instanceof Element && press.target.matches('input, textarea, select');
  if (press.key !== '/' || isTyping || !form.checkVisibility()) return;
  press.preventDefault();
  field('text').focus();
});
