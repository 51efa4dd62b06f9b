// Asks whether to approve, deny or undo a remediation, for exactly the plan that it shows.

import { Button, Command, Facts, Notice, Prose, announce } from './components.js';
import { Dialog, closeDialog } from './dialog.js';
import { sentence } from './format.js';
import { refresh } from './refresh.js';
import { NoAnswer, Refusal, describe, get, post, route } from './server.js';
import { Component, Fragment, h } from './ui.js';

/**
 * @import { Decided, Decision, FieldChange, OpenRemediation, Plan } from './finding-answers.js'
 * @import { Tone } from './frame.js'
 */

/** Longest wait for the answer, in milliseconds. The server reads, writes, and then follows the outcome. */
const TIMEOUT = 45_000;

/** @type {Record<Decided['outcome']['result'], Tone>} */
const OUTCOME_TONES = { done: 'green', notDone: 'red', continues: 'grey' };

const PAST = { Approve: 'approved', Deny: 'denied', Undo: 'asked to undo' };

/** @param {{ changes: FieldChange[] }} props */
export const Changes = ({ changes }) =>
  changes.map(({ path, before, after }) =>
    h(
      'div',
      { class: 'plan-change' },
      h('pre', null, path),
      h('pre', { class: before ? 'is-before' : 'soft' }, `− ${before ?? 'none'}`),
      h('pre', { class: after ? 'is-after' : 'soft' }, `+ ${after ?? 'none'}`),
    ),
  );

/** @param {{ pending: OpenRemediation['pending'] }} props */
export const Pending = ({ pending }) =>
  pending &&
  h(
    Notice,
    { icon: 'wait', title: `${pending.by} has ${PAST[pending.decision]} it` },
    h('p', null, 'No core has acted on that yet. A new decision takes its place.'),
  );

/** @param {{ plan: Plan }} props */
const WholePlan = ({ plan: { headline, changes, hiddenPatch, rule, cause, note, warnings } }) =>
  h(
    Fragment,
    null,
    h('p', null, h('b', null, headline)),
    h(Changes, { changes }),
    hiddenPatch && [h('p', null, hiddenPatch.introduction), h(Command, { text: hiddenPatch.json, what: 'the patch' })],
    (rule || cause) &&
      h(Facts, {
        pairs: [
          ['Rule', rule],
          ['Cause', cause],
        ],
      }),
    note && h('p', null, note),
    warnings.map(warning => h(Notice, { title: 'Warning' }, h('p', null, warning))),
  );

/** @typedef {{ namespace: string, remediation: OpenRemediation, decision: Decision }} DecisionProps */

/**
 * Keeps the remediation with which it was opened, so that no refresh changes the plan under a finger. Only a refusal
 * brings the new plan, which needs a new confirmation.
 * @extends {Component<DecisionProps>}
 */
export class DecisionDialog extends Component {
  state = { remediation: this.props.remediation, problem: '', isSending: false };

  get #path() {
    return route(this.props.namespace, 'remediations', this.props.remediation.row.name);
  }

  #confirm = async () => {
    const body = { decision: this.props.decision, ...this.state.remediation.seen };
    this.setState({ problem: '', isSending: true });
    try {
      /** @type {Decided} */
      const { outcome } = await post(`${this.#path}/decision`, body, { timeout: TIMEOUT });
      this.#finish(outcome.text, OUTCOME_TONES[outcome.result]);
    } catch (error) {
      await this.#fail(error);
    }
    void refresh();
  };

  /** @param {unknown} error */
  async #fail(error) {
    const problem = sentence(describe(error));
    if (error instanceof NoAnswer) {
      return this.#finish(`${problem} The decision may have been recorded: look at the remediation.`, 'amber');
    }
    if (!(error instanceof Refusal && error.status === 409)) return this.#finish(problem, 'red');
    /** @type {OpenRemediation | null} */
    const remediation = await get(this.#path).catch(() => null);
    if (this.#isOpen && remediation && this.#planOf(remediation)) {
      this.setState({ remediation, problem, isSending: false });
    } else this.#finish(problem, 'red');
  }

  #isOpen = true;

  componentWillUnmount() {
    this.#isOpen = false;
  }

  /**
   * @param {string} text
   * @param {Tone} tone
   */
  #finish(text, tone) {
    if (this.#isOpen) closeDialog();
    announce(text, tone);
  }

  /** @param {OpenRemediation} remediation */
  #planOf({ offers }) {
    return offers.find(offer => offer.decision === this.props.decision)?.plan;
  }

  render() {
    const { decision } = this.props;
    const { remediation, problem, isSending } = this.state;
    const plan = this.#planOf(remediation);
    const irreversible = decision === 'Approve' && remediation.irreversible;
    // Another key makes it another button, so that a held Enter doesn't confirm a new plan.
    const key = JSON.stringify(remediation.seen);
    const confirm = h(Button, { key, class: irreversible ? 'danger' : 'primary', onClick: this.#confirm }, decision);
    return h(
      Dialog,
      {
        title: `${decision} this change?`,
        onClose: closeDialog,
        dismiss: isSending ? 'Close' : 'Cancel',
        action: confirm,
      },
      problem &&
        h('div', { role: 'alert' }, h(Notice, { tone: 'red', title: 'Look again' }, h(Prose, { text: problem }))),
      h(Pending, remediation),
      plan && h(WholePlan, { plan }),
      irreversible && h(Notice, { tone: 'red', title: irreversible }),
      isSending && h('p', { class: 'soft', role: 'status' }, 'Waiting for the outcome…'),
    );
  }
}
