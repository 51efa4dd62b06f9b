// The one loop that keeps answers fresh: it asks again after the pause that the server names, retries after a failure,
// and rests while the tab is hidden.

import { Refusal } from './server.js';

/** @import { Envelope } from './frame.js' */

/** Pause after a failure, in milliseconds. */
const RETRY_AFTER = 3000;

/** Time by which the next answer may be late before the last one counts as stale, in milliseconds. */
const GRACE = 10_000;

/** Statuses after which the last answer must not be shown: the right to see it has ended, or its object has. */
const REVOKING = [401, 403, 404];

/** @type {Set<Loop<any>>} */
const loops = new Set();

/** @template {Envelope} T */
export class Loop {
  /** The last answer. @type {T | null} */
  answer = null;
  /** Why the last request has failed. @type {unknown} */
  failure = null;
  /** Whether `answer` is still that of an earlier question. */
  isSuperseded = false;

  #load;
  #onChange;
  #request = new AbortController();
  #nextRequest = 0;
  #staleness = 0;
  #staleAt = Infinity;

  /**
   * @param {(signal: AbortSignal) => Promise<T>} load
   * @param {() => void} onChange
   */
  constructor(load, onChange) {
    this.#load = load;
    this.#onChange = onChange;
  }

  get isStale() {
    return this.answer !== null && (this.failure !== null || Date.now() >= this.#staleAt);
  }

  start() {
    loops.add(this);
    void this.ask();
  }

  stop() {
    loops.delete(this);
    this.#request.abort();
    clearTimeout(this.#nextRequest);
    clearTimeout(this.#staleness);
  }

  /** Asks another question. The old answer stays until the new one comes, so that the focus has somewhere to stay. */
  supersede() {
    this.isSuperseded = true;
    this.failure = null;
    void this.ask();
  }

  /** Asks now, in place of any request that is under way. */
  async ask() {
    clearTimeout(this.#nextRequest);
    this.#request.abort();
    const { signal } = (this.#request = new AbortController());
    this.#onChange();
    let pause = RETRY_AFTER;
    try {
      const answer = await this.#load(signal);
      if (signal.aborted) return;
      this.#accept(answer);
      pause = answer.pollAfter;
    } catch (error) {
      if (signal.aborted) return;
      this.#fail(error);
    }
    this.isSuperseded = false;
    this.#nextRequest = window.setTimeout(() => document.hidden || this.ask(), pause);
    this.#onChange();
  }

  /** @param {T} answer */
  #accept(answer) {
    this.answer = answer;
    this.failure = null;
    this.#staleAt = Date.now() + answer.pollAfter + GRACE;
    clearTimeout(this.#staleness);
    this.#staleness = window.setTimeout(this.#onChange, answer.pollAfter + GRACE + 1);
  }

  /** @param {unknown} error */
  #fail(error) {
    this.failure = error;
    if (this.isSuperseded || (error instanceof Refusal && REVOKING.includes(error.status))) this.answer = null;
  }
}

/** Asks for everything on the screen again, as is due after an action. It resolves when the answers are in. */
export const refresh = async () => {
  await Promise.all([...loops].map(loop => loop.ask()));
};

document.addEventListener('visibilitychange', () => document.hidden || refresh());
addEventListener('online', refresh);
