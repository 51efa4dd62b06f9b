// The view Fleet, on admin ports: which core owns which buckets, the last takeovers, and who serves which journal.

import { badge, code, fill, listHead, make, notice, remark, styled, the } from './dom.js';
import { drawTime } from './events.js';
import { count, sum } from './format.js';
import { ask, context } from './server.js';

/** @import { Core, Fleet, Store, StoredJournal } from './types.js' */

const LINES = 4;

/** The last of the page's journals is the local one, which has the gateway's name. */
const gatewayName = () => context.gateways.at(-1)?.replace(/-local$/, '');

/**
 * Draws a cell for each bucket.
 * @param {Core} core
 * @param {Fleet} fleet
 */
const drawBuckets = (core, { buckets, taken }) => {
  const canvas = document.createElement('canvas');
  const [columns, style] = [buckets / LINES, getComputedStyle(document.documentElement)];
  [canvas.width, canvas.height] = [columns * 3, LINES * 10 - 1];
  const pen = canvas.getContext('2d');
  const [owned, fresh] = [new Set(core.owned), new Set(taken)];
  for (let bucket = 0; pen && bucket < buckets; bucket += 1) {
    pen.fillStyle = style.getPropertyValue(!owned.has(bucket) ? '--sunken' : fresh.has(bucket) ? '--blue' : '--bar');
    pen.fillRect((bucket % columns) * 3, Math.floor(bucket / columns) * 10, 2, 9);
  }
  [canvas.role, canvas.ariaLabel] = ['img', `${core.name} owns ${owned.size} of ${buckets} buckets`];
  return canvas;
};

/**
 * @param {Core} core
 * @param {Fleet} fleet
 */
const drawCore = (core, fleet) => {
  const about = [
    core.zone && `zone ${core.zone}`,
    core.leads && 'leads',
    core.state,
    count(core.owned.length, 'bucket'),
  ];
  const name = make('span', {}, make('b', {}, core.name), make('small', {}, about.filter(Boolean).join(' · ')));
  return styled('div', 'line core', name, drawBuckets(core, fleet));
};

/** @param {Fleet} fleet */
const drawVerdict = ({ buckets, cores, store }) => {
  const free = buckets - sum(cores.map(core => core.owned.length));
  const about = remark(`Each core works on the Ingestors of its buckets. This is what ${gatewayName()} sees.`);
  if (free) return notice({ title: `${count(free, 'bucket')} without an owner` }, about);
  const copies = store?.secondCopies;
  if (copies?.state === 'Made' && copies.peers.every(peer => peer.problem)) {
    return notice(
      {
        colour: copies.peers.length ? 'red' : 'amber',
        title: `No gateway would take second copies of ${gatewayName()}`,
      },
      remark('Without the store, its undelivered events get 503. ', code('zen-fabric check'), ' says why.'),
    );
  }
  const title = cores.length ? 'Every bucket has an owner' : 'This process does all the work';
  return notice({ symbol: 'ok', colour: 'green', title }, about);
};

/** @param {StoredJournal} journal */
const drawService = ({ name, holder, state }) => {
  if (state === 'Unserved') return badge('red', 'bad', 'Not served');
  if (state === 'Restoring') return badge('amber', 'wait', 'Restoring');
  const isAdopted = state === 'Adopted' || (state === 'Elsewhere' && holder !== name);
  return badge('green', 'ok', isAdopted ? 'Adopted' : 'Served');
};

/** @param {StoredJournal} journal */
const drawJournal = journal => {
  const { name, holder, epoch, waiting, state, problem } = journal;
  const about = make('small', {}, `epoch ${epoch} · ${count(waiting, 'waiting event')}`);
  const gateway = make(
    'span',
    {},
    state === 'Unserved' ? `last held by ${holder}` : holder,
    problem && make('p', {}, problem),
  );
  return styled(
    'div',
    'line wide',
    styled('span', 'row', drawService(journal)),
    make('span', {}, make('b', {}, name), about),
    gateway,
  );
};

/** @param {Store} store */
const drawStore = ({ journals, localWaiting, problem, warnings = [], setAside = [], external = [] }) => {
  const local = `The local journal of this gateway has ${count(localWaiting, 'undelivered event')}.`;
  const head = listHead(['State', 'Stored journal', 'Gateway'], 'wide');
  const notes = [
    ...(problem ? [`Problem: ${problem}`] : []),
    ...setAside.map(({ name, reason }) => `The cache ${name} is set aside, and may be the only copy: ${reason}`),
    ...warnings.map(warning => `Warning: ${warning}`),
    ...external.map(({ name, state, problem: why }) => `External store ${name}: ${state}${why ? `, ${why}` : ''}.`),
    local,
  ];
  return styled('div', 'card', head, ...journals.map(drawJournal), ...notes.map(note => styled('p', 'foot', note)));
};

/** @param {string} url */
const drawLeftStore = url =>
  notice(
    { colour: url ? 'red' : 'amber', title: `${gatewayName()} runs without ${url || 'its earlier store'}` },
    remark(
      "It hasn't seen that store drained, and events that wait there aren't delivered. Set the store again, and drain it. ",
      code('zen-fabric check'),
      ' says more.',
    ),
  );

/** @param {Fleet} fleet */
const drawFleet = fleet => {
  const keys = [
    styled('span', 'key', 'Owns the bucket'),
    ' ',
    styled('span', 'key taken', 'Took it over in the last minute'),
  ];
  const cores = fleet.cores.map(core => drawCore(core, fleet));
  const takeovers = fleet.takeovers.map(([at, text]) =>
    styled('div', 'line core', drawTime(new Date(at).toISOString()), make('span', {}, text)),
  );
  return [
    fleet.leftStore !== null && drawLeftStore(fleet.leftStore),
    drawVerdict(fleet),
    cores.length > 0 &&
      styled('div', 'card', listHead(['Core', 'Buckets'], 'core'), ...cores, styled('p', 'foot', ...keys)),
    fleet.store && drawStore(fleet.store),
    takeovers.length > 0 && styled('div', 'card', listHead(['Time', 'Takeover'], 'core'), ...takeovers),
  ];
};

/** @type {import('./page.js').Show} */
export const showFleet = async () => {
  const fleet = await ask('/page/fleet');
  fill(the('cores', HTMLElement), [fleet, matchMedia('(prefers-color-scheme: dark)').matches], () => drawFleet(fleet));
  return 1000;
};
