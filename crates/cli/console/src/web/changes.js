// The buttons that retry, resend and cancel: one delivery, or all that a list's filter finds.

import { startChange } from './change-flow.js';
import { Button, Icon, Prose } from './components.js';
import { sentence } from './format.js';
import { Fragment, h } from './ui.js';

/**
 * @import { Filter } from './change-answers.js'
 * @import { Action } from './frame.js'
 */

/** `link` joins a button's name to that of the Destination. @type {Record<string, Record<string, string>>} */
const BUTTONS = {
  retry: { icon: 'again', one: 'Retry now', link: 'to', all: 'Retry all…' },
  resend: { icon: 'again', one: 'Resend', link: 'to' },
  cancel: { icon: 'close', one: 'Cancel', link: 'for', all: 'Cancel all…' },
  cancelFailed: { icon: 'close', one: 'Cancel', link: 'for', all: 'Cancel all…' },
};

/**
 * @typedef {Action & { to?: string }} EventAction `to` gets the copy, instead of the delivery's Destination.
 * @typedef {object} EventActionsProps
 * @property {string} namespace
 * @property {{ id: string, recordId: string, ingestor: string }} row
 * @property {{ id?: string | null, destination: string, actions: Action[], otherReceivers?: EventAction[] }} delivery
 * @property {boolean} [explains] Also shows the buttons that are unavailable, with the reason.
 * @property {() => void} [onChanged]
 */

/** @param {EventActionsProps} props */
export const EventActions = ({ namespace, row, delivery, explains, onChanged }) => {
  const { destination } = delivery;
  /** @type {EventAction[]} */
  const all = [...delivery.actions, ...(delivery.otherReceivers ?? [])];
  const actions = all.filter(action => explains || !action.unavailable);
  if (!actions.length) return null;
  const filter = { id: delivery.id ?? row.recordId, ingestor: row.ingestor, destination };
  const buttons = actions.map(({ verb, to, unavailable }) => {
    const { icon, one, link } = BUTTONS[verb];
    const onClick = () => startChange({ namespace, verb, filter, to, event: row.id }, onChanged);
    const text = to ? `${one} ${link} ${to}` : one;
    const label = to ? `${text}: ${row.id} of ${destination}` : `${one} ${row.id} ${link} ${destination}`;
    return h(Button, { key: label, class: 'small', label, unavailable, onClick }, h(Icon, { name: icon }), text);
  });
  const reasons = [...new Set(actions.flatMap(({ unavailable }) => unavailable ?? []))];
  return h(
    'div',
    { class: 'row wrap event-actions' },
    buttons,
    reasons.map(text => h(Prose, { class: 'soft', text: sentence(text) })),
  );
};

/** @param {{ namespace: string, filter: Filter, actions: Action[], onChanged?: () => void }} props */
export const ChangeAll = ({ namespace, filter, actions, onChanged }) =>
  h(
    Fragment,
    null,
    actions.map(({ verb, unavailable }) => {
      const { icon, all } = BUTTONS[verb];
      const onClick = () => startChange({ namespace, verb, filter }, onChanged);
      return h(Button, { key: verb, class: 'change-all', unavailable, onClick }, h(Icon, { name: icon }), all);
    }),
  );
