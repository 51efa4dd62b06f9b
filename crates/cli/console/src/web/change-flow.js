// Takes the user through a retry, a resend or a cancellation: the count, the question, the progress and the result.

import { Button, Prose, announce } from './components.js';
import { Dialog, closeDialog, openDialog } from './dialog.js';
import { count, number, sentence } from './format.js';
import { refresh } from './refresh.js';
import { Refusal, describe, get, post, route } from './server.js';
import { h } from './ui.js';

/**
 * @import { Ended, Planned, Run, Wish } from './change-answers.js'
 * @import { Envelope } from './frame.js'
 * @import { Children } from './ui.js'
 */

/** Pause between two questions for a change's progress, in milliseconds. */
const POLL_AFTER = 1000;

/** Longest wait for a count, in milliseconds. A filter may have to read a long history. */
const COUNTING_TIMEOUT = 120_000;

const REPEATS = 'The answer to your last try was lost. This completes that try, with the same webhook-id.';

const CANCEL = { name: 'Cancel', done: 'cancelled', style: 'danger' };

/** @type {Record<string, { name: string, done: string, style: string, noun: string, next: string }>} */
const VERBS = {
  retry: {
    name: 'Retry',
    done: 'queued',
    style: 'primary',
    noun: 'event',
    next: 'Any that fail again return to the list.',
  },
  resend: { name: 'Resend', done: 'queued', style: 'primary', noun: 'event', next: 'Its attempts show the result.' },
  cancel: { ...CANCEL, noun: 'waiting event', next: '' },
  cancelFailed: { ...CANCEL, noun: 'dead letter', next: '' },
};

/** The runs whose result is unknown, by their wish. The same resend takes its run again, and so its webhook-ids. */
const unsettled = /** @type {Map<string, string>} */ (new Map());

const pause = () => new Promise(resolve => setTimeout(resolve, POLL_AFTER));

/** @param {unknown} error Of `apply`. A timeout or a server's failure may come after the change has begun. */
const hasChangedNothing = error => error instanceof Refusal && error.status < 500 && error.status !== 408;

/** @param {string} text */
const problem = text => h(Prose, { class: 'red', text: sentence(text) });

/** @param {Envelope} answer */
const remarks = ({ missing, notes }) => [
  missing.map(({ source, reason }) => problem(`The events of ${source} may be left out: ${reason}`)),
  notes.map(text => h(Prose, { class: 'soft', text: sentence(text) })),
];

/**
 * @param {Planned} plan
 * @param {Wish} wish With `to`, the states are those at another Destination, and would mislead.
 */
const targets = (plan, { to }) =>
  h(
    'ul',
    { class: 'change-targets' },
    plan.destinations.map(({ name, states }) => {
      const counts = Object.entries(states).map(([state, events]) => `${number(events)} ${state}`);
      return h('li', null, h('b', null, name), `: ${to ? count(plan.count, 'event') : counts.join(', ')}`);
    }),
  );

class Flow {
  #wish;
  #words;
  #onChanged;
  #key;
  #isOpen = false;
  #isDismissed = false;
  /** The user was last told that the result is unknown. */
  #isLost = false;
  /** Number of times that `apply` was asked. Only the last one is followed. */
  #tries = 0;

  /**
   * @param {Wish} wish
   * @param {(() => void) | undefined} onChanged
   */
  constructor(wish, onChanged) {
    this.#wish = wish;
    this.#words = VERBS[wish.verb];
    this.#onChanged = onChanged;
    this.#key = JSON.stringify(wish);
  }

  #dismiss = () => {
    if (this.#isOpen) closeDialog();
    [this.#isOpen, this.#isDismissed] = [false, true];
  };

  /**
   * @param {{ title: string, dismiss?: string, action?: Children }} props
   * @param {Children[]} children
   */
  #show({ title, dismiss = 'Close', action }, ...children) {
    if (this.#isDismissed) return;
    this.#isOpen = true;
    const body = h('div', { class: 'stack close', role: 'status' }, children);
    openDialog(h(Dialog, { title, dismiss, action, onClose: this.#dismiss }, body));
  }

  /**
   * Like `#show`, but somebody who has closed the dialog still hears of it.
   * @param {{ title: string, action?: Children }} props
   * @param {Children[]} children
   */
  #tell(props, ...children) {
    if (this.#isDismissed) announce(`${props.title}. The list shows the state of each event.`, 'amber');
    else this.#show(props, children);
  }

  /** @param {number} events */
  #subject(events) {
    return (events === 1 && this.#wish.event) || count(events, this.#words.noun);
  }

  async plan() {
    const { namespace, verb, filter, to, event } = this.#wish;
    if (!event) this.#show({ title: 'Counting the events…', dismiss: 'Back' });
    /** @type {Planned} */
    let plan;
    try {
      plan = await post(route(namespace, 'changes', 'plan'), { verb, filter, to }, { timeout: COUNTING_TIMEOUT });
    } catch (error) {
      return this.#show({ title: 'Nothing was changed' }, problem(describe(error)));
    }
    const earlier = verb === 'resend' && unsettled.get(this.#key);
    if (earlier) plan = { ...plan, run: earlier, consequence: REPEATS };
    const { name, style } = this.#words;
    if (!plan.count) {
      void refresh();
      return this.#show({ title: `Found nothing to ${name.toLowerCase()}` }, remarks(plan));
    }
    if (!plan.needsConfirmation && !this.#isOpen) return this.#apply(plan);
    const label = `${name} ${count(plan.count, this.#words.noun)}`;
    const action = h(Button, { key: plan.run, class: style, onClick: () => this.#apply(plan) }, label);
    const title = `${name} ${this.#subject(plan.count)}?`;
    this.#show(
      { title, dismiss: 'Back', action },
      targets(plan, this.#wish),
      h(Prose, { text: plan.consequence }),
      remarks(plan),
    );
  }

  /** @param {Planned} plan */
  async #apply(plan) {
    const { namespace, verb, filter, to } = this.#wish;
    const { count, since, until, run } = plan;
    const isRepeated = unsettled.get(this.#key) === run;
    const own = ++this.#tries;
    unsettled.set(this.#key, run);
    try {
      const state = await post(route(namespace, 'changes', 'apply'), { verb, filter, to, count, since, until, run });
      if (!this.#take(plan, state)) void this.#follow(plan, own);
    } catch (error) {
      if (hasChangedNothing(error)) {
        if (!isRepeated) unsettled.delete(this.#key);
        return this.#refused(describe(error));
      }
      this.#lost(plan, describe(error));
      void this.#follow(plan, own);
    }
  }

  /**
   * Asks for a run until it has ended, or until its answer is lost and the user has left.
   * @param {Planned} plan
   * @param {number} own
   */
  async #follow(plan, own) {
    const path = route(this.#wish.namespace, 'changes', plan.run);
    const isWanted = () => own === this.#tries && !(this.#isLost && this.#isDismissed);
    for (await pause(); isWanted(); await pause()) {
      const state = await get(path).catch(describe);
      if (!isWanted()) return;
      if (typeof state === 'string') this.#lost(plan, state);
      else if (this.#take(plan, state)) return;
    }
  }

  /**
   * Shows a run's state, and returns whether it is the last.
   * @param {Planned} plan
   * @param {Run} run
   */
  #take(plan, run) {
    this.#isLost = false;
    if (run.state === 'refused') this.#refused(run.problem);
    else if (run.state === 'ended') this.#ended(plan, run);
    else {
      const done = run.state === 'running' ? run.done : 0;
      const bar = h('progress', { max: plan.count, value: done, 'aria-label': 'Progress' });
      const text = `${number(done)} of ${number(plan.count)} so far. It goes on if you close this.`;
      this.#show({ title: `${this.#words.name} ${this.#subject(plan.count)}` }, bar, h('p', null, text));
      return false;
    }
    return true;
  }

  /** @param {string} why */
  #refused(why) {
    const action = h(Button, { key: 'count', class: 'primary', onClick: () => this.plan() }, 'Count again');
    const title = this.#tries > 1 ? 'This try has changed nothing' : 'Nothing was changed';
    this.#tell({ title, action }, problem(why));
  }

  /**
   * @param {Planned} plan
   * @param {string} why
   * @param {Children[]} details
   */
  #lost(plan, why, ...details) {
    this.#isLost = true;
    const action = h(Button, { key: 'again', class: 'primary', onClick: () => this.#apply(plan) }, 'Try again');
    const advice =
      this.#wish.verb === 'resend'
        ? 'Check the attempts, or try again: each event then keeps the webhook-id of this try, so the service can drop a duplicate.'
        : 'Check the list, or try again: that changes only what is left.';
    this.#tell({ title: 'This may have been done', action }, problem(why), h('p', null, advice), details);
  }

  /**
   * @param {Planned} plan
   * @param {Ended & Envelope} run
   */
  #ended(plan, run) {
    const { done, next, noun } = this.#words;
    const title = `${number(run.events)} of ${count(plan.count, noun)} ${done}`;
    void refresh();
    this.#onChanged?.();
    if (run.isUncertain) {
      const why = run.problem ?? 'a gateway has failed meanwhile';
      return this.#lost(plan, why, h('p', null, `At least ${title}.`), remarks(run));
    }
    unsettled.delete(this.#key);
    const isWhole = run.isComplete && run.events === plan.count;
    const news = run.notes.filter(text => !plan.notes.includes(text));
    if (!isWhole) return this.#tell({ title }, run.problem && problem(run.problem), remarks(run));
    if (news.length && !this.#isDismissed) return this.#show({ title }, remarks({ ...run, notes: news }));
    this.#dismiss();
    const names = plan.destinations.map(({ name }) => name).join(', ');
    announce(`${this.#subject(run.events)} ${done} for ${names}. ${next}`.trim());
  }
}

/**
 * Resolves once the user has something to read or to answer.
 * @param {Wish} wish
 * @param {() => void} [onChanged]
 */
export const startChange = (wish, onChanged) => new Flow(wish, onChanged).plan();
