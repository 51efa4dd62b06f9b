// The button that suspends or resumes a Destination.

import { Button, Prose, announce } from './components.js';
import { Dialog, closeDialog, openDialog } from './dialog.js';
import { sentence } from './format.js';
import { refresh } from './refresh.js';
import { NoAnswer, describe, post, route } from './server.js';
import { h } from './ui.js';

/**
 * @import { Enabled } from './change-answers.js'
 * @import { Action } from './frame.js'
 */

const SUSPEND = {
  name: 'Suspend',
  enabled: false,
  effect: 'Its events wait until you resume it. This sets `spec.enabled`, which a GitOps tool may set back.',
  done: 'suspended',
};

const RESUME = { name: 'Resume', enabled: true, effect: 'Its waiting events are sent now.', done: 'resumed' };

/**
 * @param {string} title
 * @param {string[]} texts
 */
const tell = (title, texts) => {
  const paragraphs = texts.map(text => h(Prose, { text: sentence(text) }));
  openDialog(h(Dialog, { title, dismiss: 'Close', onClose: closeDialog }, paragraphs));
};

/** @param {{ namespace: string, destination: string, action: Action }} props */
export const SuspendButton = ({ namespace, destination, action: { verb, unavailable } }) => {
  const { name, enabled, effect, done } = verb === 'suspend' ? SUSPEND : RESUME;
  const change = async () => {
    try {
      /** @type {Enabled} */
      const { notes } = await post(route(namespace, 'destinations', destination, 'enabled'), { enabled });
      if (notes.length) tell(`${destination} is ${done}, with a warning`, notes);
      else {
        closeDialog();
        announce(`${destination} is ${done}.`);
      }
    } catch (error) {
      const title = error instanceof NoAnswer ? 'This may have been done' : `${destination} isn’t ${done}`;
      tell(title, [describe(error)]);
    }
    await refresh();
  };
  const ask = () => {
    const action = h(Button, { class: 'primary', onClick: change }, name);
    const props = { title: `${name} ${destination}?`, dismiss: 'Back', onClose: closeDialog, action };
    openDialog(h(Dialog, props, h(Prose, { text: effect })));
  };
  return h(Button, { class: 'small', label: `${name} ${destination}`, unavailable, onClick: ask }, name);
};
