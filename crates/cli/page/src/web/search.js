// Searches the histories of Ingestors at all gateways, and merges their events, the newest first.

import { Refusal, context, hasLevel, read } from './server.js';

/** @import { Delivery, GatewayRoutes, KeptEvent, Progress, Selection } from './types.js' */

/** Number of events that one call of `loadMore` adds. */
const PAGE_SIZE = 100;

/** Fewest events that are asked for at once, where many Ingestors share a page. */
const MIN_LIMIT = 20;

/** Most requests in flight. A browser queues further ones, while their time runs out. */
const MAX_REQUESTS = 6;

/** Stands in the place of an outcome, for deliveries that have had a failed attempt. */
export const WITH_FAILURES = 'failures';

/**
 * The part of a search for one Ingestor at one gateway.
 * @typedef {{ ingestor: string, gateway: string, fetched: KeptEvent[], progress: Progress | null, isDone: boolean, hasFailed: boolean }} Source
 */

export class Search {
  /** @type {KeptEvent[]} */
  events = [];
  /** Sentences about damaged files, late histories and a failing expression. @type {Set<string>} */
  warnings = new Set();
  /** Number of calls of `loadMore`. */
  pages = 0;
  /** Ingestors for which a gateway has neither a history nor recent events. @type {Set<string>} */
  unsearched = new Set();

  /**
   * @param {string[]} ingestors
   * @param {Selection} selection
   * @param {{ destination?: string, outcome?: string, type?: string, id?: string }} wanted The type, a whole id, and what one delivery must have
   */
  constructor(ingestors, selection, { destination, outcome, type, id }) {
    this.ingestors = ingestors;
    this.selection = { ...selection, outcome: outcome === WITH_FAILURES ? undefined : outcome };
    this.wanted = { destination, outcome, type, id };
    /** @type {Source[]} */
    this.sources = ingestors.flatMap(ingestor =>
      context.gateways.map(gateway => ({
        ingestor,
        gateway,
        fetched: [],
        progress: null,
        isDone: false,
        hasFailed: false,
      })),
    );
  }

  /** The gateways that have failed on no request. */
  get gateways() {
    return context.gateways.filter(name => !this.sources.some(it => it.gateway === name && it.hasFailed));
  }

  get hasMore() {
    return this.sources.some(source => source.fetched.length || !source.isDone);
  }

  /** The last answers of the gateways that haven't failed. */
  get progress() {
    return this.sources.flatMap(({ progress, hasFailed }) => (progress && !hasFailed ? [progress] : []));
  }

  /**
   * Adds the next events. A gateway answers after a second with what it has, so this may take many requests.
   * @param {() => boolean} goOn Called before each round of requests; false ends the search
   */
  async loadMore(goOn) {
    this.pages += 1;
    const wanted = this.events.length + PAGE_SIZE;
    while (this.events.length < wanted && this.hasMore) {
      const empty = this.#takePassed(wanted);
      if (this.events.length >= wanted || !goOn()) return;
      await Promise.all(empty.slice(0, MAX_REQUESTS).map(source => this.#fetch(source)));
    }
  }

  /**
   * Adds the events whose time all sources have passed. Returns the sources to ask next, those that are behind first.
   * @param {number} wanted
   */
  #takePassed(wanted) {
    const nextTime = (/** @type {Source} */ { fetched, progress }) =>
      Date.parse(fetched[0]?.acceptedAt ?? progress?.reached ?? '') || Number.MAX_SAFE_INTEGER;
    for (;;) {
      const open = this.sources.filter(source => source.fetched.length || !source.isDone);
      const [newest] = open.sort((a, b) => nextTime(b) - nextTime(a));
      if (!newest?.fetched.length || this.events.length >= wanted) return open.filter(it => !it.fetched.length);
      this.events.push(...newest.fetched.splice(0, 1));
    }
  }

  /** The time back to which all sources are searched. */
  get reached() {
    const open = this.sources.filter(source => source.fetched.length || !source.isDone);
    const times = open.map(({ fetched, progress }) => fetched[0]?.acceptedAt ?? progress?.reached);
    return times.every(Boolean) ? times.sort().at(-1) : undefined;
  }

  /**
   * Gateways don't select by failed attempts.
   * @param {KeptEvent} event
   */
  #isWanted({ deliveries }) {
    const { destination, outcome } = this.wanted;
    const hasOutcome = (/** @type {Delivery} */ it) => {
      if (outcome === WITH_FAILURES) return it.failures > 0;
      return outcome ? it.outcome === outcome : it.outcome !== 'skipped';
    };
    if (!destination) return !outcome || deliveries.some(hasOutcome);
    return deliveries.some(it => it.destination === destination && hasOutcome(it));
  }

  /**
   * @param {Source} source
   * @returns {Promise<GatewayRoutes['search'] | null>}
   */
  #ask(source) {
    const { ingestors, selection } = this;
    const { gateway, ingestor, progress } = source;
    const { type, destination, id } = this.wanted;
    // Gateways log each use of the route `payloads`, so a mere list does without it.
    const route = hasLevel('payloads') && (selection.contains || selection.where) ? 'payloads' : 'search';
    const limit = progress ? PAGE_SIZE : Math.max(Math.ceil(PAGE_SIZE / ingestors.length), MIN_LIMIT);
    const narrowed = { ...selection, type, destination, anyId: id ? [id] : undefined };
    return read(gateway, route, { ingestor, body: { selection: narrowed, cursor: progress?.next, limit } });
  }

  /** @param {Source} source */
  async #fetch(source) {
    const { ingestors } = this;
    const { gateway, ingestor } = source;
    const answer = await this.#ask(source).catch(error => {
      const lacksHistory = error instanceof Refusal && error.status === 404;
      if (!lacksHistory || ingestors.length === 1) throw error;
      this.unsearched.add(ingestor);
    });
    if (answer === null) {
      // Each further Ingestor would wait for that gateway again.
      for (const it of this.sources) if (it.gateway === gateway) [it.hasFailed, it.isDone] = [true, true];
    }
    source.isDone ||= !answer || answer.progress.next === null;
    if (!answer) return;
    [source.fetched, source.progress] = [answer.events.filter(event => this.#isWanted(event)), answer.progress];
    const { damage, firstFailure, unsearched } = answer.progress;
    if (unsearched)
      this.warnings.add(
        `The history in ${source.gateway} hasn’t caught up, so the newest events are missing. Search again.`,
      );
    for (const text of damage) this.warnings.add(`In ${source.gateway}, ${text}`);
    if (firstFailure && !this.#hasFailure)
      this.warnings.add(`The expression fails on some events, such as ${firstFailure}`);
    this.#hasFailure ||= Boolean(firstFailure);
  }

  #hasFailure = false;
}
