// The buttons that stop deliveries: cancel one waiting event, and suspend or resume a Destination.

import { namespace } from './address.js';
import { button, dialog, icon, refresh, remark, showDialog, styled } from './dom.js';
import { ask, call, context, describe, hasLevel, objects, readObjects, withHost } from './server.js';

/**
 * Asks first. The dialog stays open with what `change` returns or throws, and otherwise closes.
 * @param {{ title: string, verb: string, effect: string }} question
 * @param {() => Promise<string[]>} change Returns warnings
 */
const confirm = ({ title, verb, effect }, change) => {
  const act = async () => {
    try {
      const warnings = await change();
      if (warnings.length)
        showDialog({ title: 'Done, with a warning', dismiss: 'Close' }, ...warnings.map(it => remark(it)));
      else dialog.close();
    } catch (error) {
      showDialog({ title: 'This has failed', dismiss: 'Close' }, styled('p', 'red', describe(error)));
    }
    refresh();
  };
  showDialog({ title, dismiss: 'Back', action: button('primary', act, verb) }, remark(effect));
};

/**
 * Makes the button that turns a waiting event into a dead letter. The token of an admin port's page can't do that.
 * @param {string} gateway
 * @param {{ id: string, destination: string, outcome: string }} delivery
 * @param {string} what The end of the button's name
 */
export const cancelButton = (gateway, { id, destination, outcome }, what) => {
  if (outcome !== 'waiting' || destination === 'observations' || context.isAdminPort || !hasLevel('resend'))
    return false;
  const cancel = async () => {
    const [result] = (await call(gateway, 'cancel', { body: { ids: [id] } })).results;
    if (result === 'done') return [];
    throw new Error(typeof result === 'string' ? 'It was sent or removed meanwhile.' : result.refused);
  };
  const question = {
    title: `Cancel this delivery to ${withHost(destination)}?`,
    verb: 'Cancel the delivery',
    effect: 'The event becomes a dead letter, which you can retry. A request under way may still arrive.',
  };
  return button(
    'small',
    () => confirm(question, cancel),
    icon('close'),
    'Cancel',
    styled('span', 'unseen', ` ${what}`),
  );
};

/** @param {string} destination */
export const suspendButton = destination => {
  const object = objects.destinations.find(({ name }) => name === destination);
  if (!object || !context.maySuspendIn.includes(namespace())) return false;
  const verb = object.enabled ? 'Suspend' : 'Resume';
  const effect = object.enabled
    ? 'Its events wait until you resume it. This sets spec.enabled, which a GitOps tool may set back.'
    : 'Its waiting events are sent now.';
  const change = async () => {
    const warnings = await ask('/ui/enabled', {
      body: { namespace: namespace(), destination, enabled: !object.enabled },
    });
    await readObjects();
    return warnings;
  };
  const question = { title: `${verb} ${withHost(destination)}?`, verb, effect };
  return button('small', () => confirm(question, change), verb, styled('span', 'unseen', ` ${destination}`));
};
