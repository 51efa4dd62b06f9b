// Shows what the gateway tells by /page/…. `tests/it/page.rs` checks the types.

/**
 * @typedef {{ id: string, at: number, ingestor: string, event: string, kind: string, word: string, rest: string, facts: [string, string][] }} Row
 * @typedef {{ urgency: string, label: string, kind: string, name: string, title: string, detail: string }} Need
 * @typedef {{ gateway: string, since: number, isRecording: boolean, isNew: boolean, headline: string, needs: Need[], omissions: string[],
 *   endpoints: [string, string | null][], rows: Row[], opened: Row | null, stored: { count: number, limit: number },
 *   forwarded: { sent: number, backlog: number } | null }} Events
 * @typedef {{ client: string, eventId: string, headers: [string, string][], query: string, payload: string }} Detail
 * @typedef {{ inForce: string, letters: string[], isInForce: boolean, heading: string, losesEvents: boolean, observation: string, hasObservation: boolean,
 *   mistakes: { line: number | null, message: string }[], values: { line: number, text: string, isError: boolean }[],
 *   cases: { id: string, event: string, before: string, after: string }[] }} Tried
 * @typedef {{ name: string, state: string, zone: string, leads: boolean, owned: number[] }} Core
 * @typedef {{ buckets: number, cores: Core[], taken: number[], takeovers: [number, string][] }} Fleet
 */

/** Time between an answer and the next question, in milliseconds. */
const PAUSE = 500;

// === elements ===

/** Finds an element that page.html has. @template {HTMLElement} T @param {string} id @param {new () => T} type */
const the = (id, type) => {
  const element = document.getElementById(id);
  if (!(element instanceof type)) throw new Error(`page.html has no ${type.name} ${id}`);
  return element;
};

/**
 * Shows control and direction characters as their codes, so that a sender's text can't change what stands around it.
 * @param {string} text
 */
const plain = text =>
  text.replace(/[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]/g,
    character => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);

/**
 * Makes an element. Strings become text, never markup.
 * @param {string} tag @param {Record<string, string | null>} attributes @param {(Node | string)[]} inside
 */
const make = (tag, attributes = {}, ...inside) => {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) if (value !== null) element.setAttribute(name, value);
  element.append(...inside.map(part => (typeof part === 'string' ? plain(part) : part)));
  return element;
};

/** @param {string} label @param {() => void} action @param {string} [style] */
const button = (label, action, style) => {
  const element = make('button', { type: 'button', class: style ?? null }, label);
  element.addEventListener('click', action);
  return element;
};

/** @param {string} text @param {string} [label] */
const copier = (text, label = 'Copy') => button(label, () => void navigator.clipboard.writeText(text), 'plain');

/** Makes a line of a list of facts. @param {string} name @param {(Node | string)[]} inside */
const fact = (name, ...inside) => make('li', {}, make('span', { class: 'soft' }, name), make('span', {}, ...inside));

/** What each part of the page was last drawn from. @type {Map<string, string>} */
const drawn = new Map();

/** Fills an element, unless it would stay the same: its focus and selected text would be lost. @param {string} id @param {unknown} from @param {() => Node[]} draw */
const fill = (id, from, draw) => {
  const text = JSON.stringify(from);
  if (drawn.get(id) === text) return;
  drawn.set(id, text);
  the(id, HTMLElement).replaceChildren(...draw());
};

/** @param {number} at */
const clock = at => new Date(at).toISOString().slice(11, 19);

// === the server ===

/** Takes the token out of the address. The printed link ends in it, and browsers don't send that part. */
const takeToken = () => {
  if (!/^#[\w-]{43}$/.test(location.hash)) return;
  sessionStorage.setItem('token', location.hash.slice(1));
  history.replaceState(null, '', location.pathname);
};

let lastAnswer = Date.now();

/** @param {string} path @param {object} [body] */
const ask = async (path, body) => {
  const answer = await fetch(path, {
    method: body ? 'POST' : 'GET',
    headers: { authorization: `Bearer ${sessionStorage.getItem('token')}`, 'content-type': 'application/json' },
    body: body ? JSON.stringify(body) : null,
  });
  lastAnswer = Date.now();
  if (answer.status === 401) throw new Error('This link is no longer valid. The command `zen-fabric page` prints a new one.');
  if (!answer.ok) throw new Error((await answer.text()).trim());
  return answer.json();
};

/** Whether the notice goes away once the server answers again. */
let isPassing = false;

/** @param {string} text @param {boolean} [passes] */
const notice = (text, passes = false) => {
  isPassing = passes;
  const element = the('notice', HTMLElement);
  element.hidden = text === '';
  if (element.textContent !== plain(text)) element.textContent = plain(text);
};

/** @param {unknown} error @param {boolean} [passes] */
const failed = (error, passes = false) => {
  if (error instanceof TypeError) notice(`No answer since ${clock(lastAnswer)} UTC.`, true);
  else notice(error instanceof Error ? error.message : String(error), passes);
};

// === the view Events ===

/** @type {Events | null} */
let state = null;
let chosen = '';
/** The rows as they are on the screen. @type {Row[]} */
let listed = [];
/** The row of the event that was opened last. @type {Row | undefined} */
let opened;

const list = the('rows', HTMLOListElement);
const ingestor = the('ingestor', HTMLSelectElement);
const kind = the('kind', HTMLSelectElement);
const search = the('search', HTMLInputElement);

/** @param {HTMLSelectElement} select @param {string[]} names */
const offer = (select, names) => {
  const known = new Set([...select.options].map(option => option.value));
  for (const name of names) if (!known.has(name)) select.append(make('option', { value: name }, name));
};

/** @param {Row} row */
const isWanted = row =>
  (kind.value === '' || row.kind === kind.value) &&
  [row.ingestor, row.event, row.word, row.rest].join(' ').toLowerCase().includes(search.value.toLowerCase());

const COLOURS = new Map([['bad', 'red'], ['waits', 'amber'], ['none', 'soft']]);

/** @param {Row} row */
const outcome = row => (row.rest ? `${row.word}: ${row.rest}` : row.word);

/** @param {Row} row */
const drawRow = row =>
  make('li', {}, make('a', { class: 'row', href: `#event/${row.id}`, 'aria-current': row.id === chosen ? 'true' : null },
    make('span', { class: 'time soft' }, clock(row.at)),
    make('span', { class: 'whose' }, row.ingestor),
    make('span', { class: 'type' }, row.event),
    make('span', { class: `what ${COLOURS.get(row.kind) ?? ''}` }, outcome(row))));

const drawRows = () => {
  the('newer', HTMLElement).hidden = true;
  listed = (state?.rows ?? []).filter(isWanted).sort((a, b) => b.at - a.at || Number(b.id) - Number(a.id));
  fill('rows', [chosen, listed], () => listed.map(drawRow));
};

/** Draws the list, unless somebody points at it, has the focus in it or has scrolled. */
const update = () => {
  if (scrollY <= 300 && !list.matches(':hover, :focus-within')) return drawRows();
  const known = new Set(listed.map(row => row.id));
  const newer = (state?.rows ?? []).filter(row => isWanted(row) && !known.has(row.id)).length;
  const element = the('newer', HTMLElement);
  element.hidden = newer === 0;
  element.textContent = `${newer} newer: show them`;
};

/** @param {Need} need */
const drawNeed = need => {
  const colour = { act: 'red', fails: 'red', waits: 'amber', warns: 'amber' }[need.urgency] ?? '';
  const way = need.urgency === 'date' ? make('a', { href: `#mapping/${need.name}` }, 'Fix the mapping')
    : need.urgency === 'act' ? button('Show', () => { kind.value = 'bad'; ingestor.value = need.name; drawRows(); }, 'plain')
    : copier(`kubectl describe ${need.kind.toLowerCase()} -n ${need.name.replace('/', ' ')}`, 'Copy kubectl describe');
  return make('li', {}, make('b', { class: colour }, need.label),
    make('div', {}, `${need.kind} `, make('b', {}, need.name), ` ${need.title}`, make('p', {}, need.detail)), way);
};

/** @param {Events} now */
const drawState = now => {
  the('where', HTMLElement).textContent = now.gateway;
  the('headline', HTMLElement).textContent = now.headline;
  the('since', HTMLElement).textContent = `As ${now.gateway} sees it.`;
  const [count, limit] = [now.stored.count, now.stored.limit].map(number => number.toLocaleString('en'));
  the('stored', HTMLElement).textContent = now.stored.limit ? `At the last count, the cluster had ${count} of at most ${limit} Observations.` : '';
  const [sent, backlog] = [now.forwarded?.sent, now.forwarded?.backlog].map(number => number?.toLocaleString('en'));
  the('forwarded', HTMLElement).textContent = now.forwarded ? `Forwarded events: ${sent} sent, ${backlog} waiting.` : '';
  the('foot', HTMLElement).textContent = now.isRecording
    ? `The newest events since ${clock(now.since)} UTC, up to 200 of each Ingestor. Observations stay in the cluster: kubectl get observations -A`
    : 'This gateway keeps no processed events, only what is refused or not processed. The flag --recent-bytes changes that.';
  fill('needs', [now.needs, now.omissions], () => [...now.needs.map(drawNeed), ...now.omissions.map(text => make('li', { class: 'omission soft' }, text))]);
  const names = now.endpoints.map(([name]) => name).sort();
  offer(ingestor, names);
  offer(the('mapped', HTMLSelectElement), names);
  fill('first-endpoints', now.endpoints, () => now.endpoints.flatMap(([name, url]) =>
    url ? [fact(name, make('code', {}, url), ' ', copier(url))] : []));
  const url = now.endpoints.find(([name]) => name === ingestor.value)?.[1];
  the('endpoint', HTMLElement).hidden = !url;
  fill('endpoint', url, () => url ? [make('span', {}, 'Give the sender this URL: ', make('code', {}, url), ' ', copier(url))] : []);
};

/** Finds the row of the chosen event, also if the list shows another Ingestor or newer events by now. */
const chosenRow = () => [...state?.rows ?? [], state?.opened, ...listed, opened].find(row => row?.id === chosen) ?? undefined;

const lookAtEvents = async () => {
  const before = state;
  /** @type {Events} */
  const now = await ask(`/page/events?${new URLSearchParams({ ingestor: ingestor.value, event: chosen })}`);
  state = now;
  drawState(now);
  if (before?.isNew !== now.isNew) show();
  const row = chosenRow();
  if (row && before && drawn.get('one') !== row.id + outcome(row)) void drawEvent().catch(failed);
  update();
};

// === one event ===

/** Indents JSON without reading its numbers, which a browser would round. @param {string} text */
const indent = text => {
  try { JSON.parse(text); } catch { return text; }
  let out = '', depth = 0;
  for (const [part] of text.matchAll(/"(?:[^"\\]|\\.)*"|[[\]{},:]|[^\s"[\]{},:]+/g)) {
    const line = () => `\n${'  '.repeat(Math.min(depth, 40))}`;
    if (part === '{' || part === '[') { depth += 1; out += part + line(); }
    else if (part === '}' || part === ']') { depth -= 1; out = /[[{]\s*$/.test(out.slice(-90)) ? out.trimEnd() + part : out + line() + part; }
    else if (part === ',') out += part + line();
    else out += part === ':' ? ': ' : part;
  }
  return out;
};

/** @param {string} payload */
const drawPayload = payload => [
  make('pre', { class: 'box payload', tabindex: '0', role: 'region', 'aria-label': 'Payload' }, indent(payload)),
  copier(payload),
];

const drawEvent = async () => {
  const id = chosen;
  const row = opened = chosenRow();
  const article = the('one', HTMLElement);
  const back = make('a', { class: 'back', href: '#events' }, 'All events');
  if (!row) return article.replaceChildren(...id && state ? [back, make('p', {}, 'This event isn’t kept any more. Newer events of its Ingestor are.')] : []);
  drawn.set('one', id + outcome(row));
  const isRefused = id.startsWith('refused/');
  const head = [back, make('h2', {}, outcome(row))];
  const facts = [['Ingestor', row.ingestor], [isRefused ? 'Last' : 'Accepted', new Date(row.at).toISOString()], ...row.facts];
  if (isRefused) {
    return article.replaceChildren(...head, make('ol', { class: 'facts' }, ...facts.map(([name = '', value = '']) => fact(name, value))),
      make('p', { class: 'soft' }, 'Bodies of refused requests aren’t kept. With a copy of a request, ', make('code', {}, 'zen-fabric verify'), ' says more.'));
  }
  const isKept = /^\d+$/.test(id);
  let event;
  try {
    event = await ask(isKept ? `/page/events/${id}` : `/events/${id}`);
  } catch (error) {
    if (error instanceof TypeError) { drawn.delete('one'); throw error; }
    if (chosen === id) article.replaceChildren(...head, make('p', {}, error instanceof Error ? error.message : String(error)));
    return;
  }
  if (chosen !== id) return;
  if (isKept) facts.push(['From', event.client], ['Event id', event.eventId]);
  if (event.query) facts.push(['Query', event.query]);
  const headers = /** @type {[string, string][]} */ (event.headers);
  const toMapping = make('a', { href: `#mapping/${row.ingestor}/${id}` }, row.kind === 'bad' ? 'Fix the mapping' : 'Try another mapping');
  article.replaceChildren(...head,
    ...(row.word === 'Not forwarded' ? [] : [make('p', { class: 'actions' }, toMapping)]),
    make('ol', { class: 'facts' }, ...facts.map(([name = '', value = '']) => fact(name, value))),
    ...drawPayload(event.payload ?? event.body ?? event.bodyBase64 ?? ''),
    make('details', {}, make('summary', {}, 'Headers'), make('ol', { class: 'facts' }, ...headers.map(([name, value]) => fact(name, value)))));
};

// === the view Mapping ===

const text = the('text', HTMLTextAreaElement);
const mapped = the('mapped', HTMLSelectElement);
let tested = '';
/** The Ingestor whose mapping is in the text field. */
let loaded = '';
/** @type {Tried | null} */
let tried = null;

/** @param {Tried} now */
const drawTried = now => {
  tried = now;
  the('verdict', HTMLElement).textContent = now.mistakes.length ? 'This mapping can’t be used yet.' : now.heading;
  the('verdict', HTMLElement).classList.toggle('red', now.losesEvents);
  the('mistakes', HTMLElement).replaceChildren(...now.mistakes.map(({ line, message }) => make('li', {}, line ? `Line ${line}: ${message}` : message)));
  const replay = the('replay', HTMLButtonElement);
  const curable = now.letters.filter(id => !now.cases.some(each => each.id === id && each.after === 'fails'));
  replay.hidden = !now.isInForce || !curable.length;
  replay.textContent = `Process ${curable.length} again`;
  for (const id of ['cases', 'values', 'result']) the(id, HTMLElement).classList.toggle('old', now.mistakes.length > 0);
  if (now.mistakes.length) return;
  const lines = text.value.split('\n').map(() => make('li'));
  for (const { line, text, isError } of now.values) lines[line - 1]?.replaceChildren(make('span', { class: isError ? 'red' : null }, text));
  the('values', HTMLElement).replaceChildren(...lines);
  the('result', HTMLElement).replaceChildren(make('span', { class: now.hasObservation ? null : 'red' }, now.observation));
  fill('cases', [now.cases, tested], () => now.cases.map(each => {
    const change = each.before === each.after ? each.after : `${each.before} → ${each.after}`;
    const choice = button(each.event || each.id, () => { tested = each.id; void attempt(); });
    const isLost = each.after === 'fails' || (each.before === 'works' && each.after !== 'works');
    choice.append(make('span', { class: isLost ? 'red' : 'soft' }, change));
    if (each.id === tested) choice.setAttribute('aria-current', 'true');
    return make('li', {}, choice);
  }));
};

let isTrying = false;
/** The text that is tried next. @type {{ changed: string | null } | null} */
let next = null;

/** Tries the text; without one it fetches the mapping in force. @param {string | null} [changed] */
const attempt = async (changed = text.value) => {
  // One attempt runs at a time. Of the texts that are typed meanwhile only the last is tried.
  if (isTrying) { next = { changed }; return; }
  isTrying = true;
  try {
    /** @type {Tried} */
    const now = await ask('/page/try', { ingestor: mapped.value, text: changed, chosen: tested || null });
    if (changed === null) [text.value, loaded] = [now.inForce, mapped.value];
    text.rows = text.value.split('\n').length;
    drawTried(now);
    notice('');
  } catch (error) {
    failed(error);
  }
  isTrying = false;
  const waiting = next;
  next = null;
  if (waiting) await attempt(waiting.changed);
};

/** Tries the text, or fetches the mapping in force if the text is another Ingestor's. */
const tryAgain = () => void attempt(mapped.value === loaded ? text.value : null);

const replay = async () => {
  let failures = 0;
  for (const id of tried?.letters ?? []) {
    const fails = tried?.cases.some(each => each.id === id && each.after === 'fails');
    // Somebody else may have processed it meanwhile.
    if (!fails) await ask(`/events/${id}/replay`, {}).catch(() => { failures += 1; });
  }
  // Unlike a change of `location.hash`, this takes back no notice.
  history.pushState(null, '', '#events');
  show();
  if (failures) notice(`${failures} events couldn’t be processed again. Look at them in 10 seconds.`);
};

// === the view Fleet ===

/** Draws a cell for each bucket, in four lines. @param {Core} core @param {Fleet} fleet */
const drawBuckets = (core, { buckets, taken }) => {
  const canvas = document.createElement('canvas');
  const [columns, style] = [buckets / 4, getComputedStyle(document.documentElement)];
  [canvas.width, canvas.height] = [columns * 3, 39];
  const context = canvas.getContext('2d');
  const [owned, fresh] = [new Set(core.owned), new Set(taken)];
  for (let bucket = 0; context && bucket < buckets; bucket += 1) {
    context.fillStyle = style.getPropertyValue(!owned.has(bucket) ? '--line' : fresh.has(bucket) ? '--blue' : '--soft');
    context.fillRect((bucket % columns) * 3, Math.floor(bucket / columns) * 10, 2, 9);
  }
  canvas.setAttribute('role', 'img');
  canvas.setAttribute('aria-label', `${core.name} owns ${owned.size} of ${buckets} buckets`);
  return canvas;
};

const lookAtFleet = async () => {
  /** @type {Fleet} */
  const fleet = await ask('/page/fleet');
  const free = fleet.buckets - fleet.cores.reduce((sum, core) => sum + core.owned.length, 0);
  the('fleet-headline', HTMLElement).textContent = !fleet.cores.length ? 'This process does all the work.'
    : free ? `${free} buckets have no owner.` : 'Every bucket has an owner.';
  fill('cores', [fleet, matchMedia('(prefers-color-scheme: dark)').matches], () => fleet.cores.map(core => {
    const about = [core.zone && `zone ${core.zone}`, core.leads && 'leads', core.state, `${core.owned.length} buckets`].filter(Boolean);
    return make('li', {}, make('div', {}, make('b', {}, core.name), make('p', { class: 'soft' }, about.join(' · '))), drawBuckets(core, fleet));
  }));
  the('took', HTMLElement).hidden = !fleet.takeovers.length;
  fill('happened', fleet.takeovers, () => fleet.takeovers.map(([at, text]) => fact(clock(at), text)));
};

// === which view ===

const view = () => location.hash.slice(1).split('/')[0] || 'events';

const show = () => {
  takeToken();
  const [name, ...rest] = location.hash.slice(1).split('/');
  const shown = name === 'mapping' || name === 'fleet' ? name : state?.isNew ? 'first' : 'events';
  for (const section of document.querySelectorAll('main > section')) if (section instanceof HTMLElement) section.hidden = section.id !== `view-${shown}`;
  for (const link of document.querySelectorAll('.top nav a')) {
    const isHere = link.getAttribute('href') === `#${shown === 'first' ? 'events' : shown}`;
    if (isHere) link.setAttribute('aria-current', 'page'); else link.removeAttribute('aria-current');
  }
  document.title = `${shown === 'mapping' ? 'Mapping' : shown === 'fleet' ? 'Fleet' : 'Events'} · Zen Fabric`;
  the('view-events', HTMLElement).classList.toggle('opened', name === 'event');
  if (shown === 'events') {
    chosen = name === 'event' ? decodeURIComponent(rest.join('/')) : '';
    drawRows();
    void drawEvent().catch(failed);
  }
  if (name === 'mapping') {
    if (rest.length >= 2) { offer(mapped, [rest.slice(0, 2).join('/')]); mapped.value = rest.slice(0, 2).join('/'); }
    if (rest.length > 2) tested = rest.slice(2).join('/');
    tryAgain();
  }
};

const look = async () => {
  try {
    if (!document.hidden) {
      await lookAtEvents();
      if (view() === 'fleet') await lookAtFleet();
      if (isPassing) notice('');
    }
  } catch (error) {
    failed(error, true);
  }
  setTimeout(look, PAUSE);
};

for (const field of [kind, search]) field.addEventListener('input', drawRows);
the('newer', HTMLElement).addEventListener('click', drawRows);
text.addEventListener('input', () => void attempt());
mapped.addEventListener('input', () => { location.hash = `#mapping/${mapped.value}`; });
the('undo', HTMLElement).addEventListener('click', () => void attempt(null));
the('copy', HTMLElement).addEventListener('click', () => void navigator.clipboard.writeText(text.value.replace(/^(?=.)/gm, '  ')));
the('replay', HTMLElement).addEventListener('click', () => void replay().catch(failed));
addEventListener('hashchange', () => {
  notice('');
  show();
  if (view() === 'event') the('one', HTMLElement).focus();
});
// Somebody may have applied the mapping meanwhile.
addEventListener('focus', () => { if (view() === 'mapping') tryAgain(); });
addEventListener('keydown', press => {
  if (press.key !== '/' || (press.target instanceof Element && press.target.matches('input, textarea, select'))) return;
  press.preventDefault();
  search.focus();
});
show();
void look();
