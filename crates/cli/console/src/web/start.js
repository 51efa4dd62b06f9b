// Shows the first steps in a namespace, until an event is delivered.

import { Badge, Command, Prose } from './components.js';
import { h } from './ui.js';

/** @import { Start } from './problem-answers.js' */

/** @param {Start['steps'][number]} step */
const drawStep = ({ title, text, snippets, problem }) =>
  h(
    'li',
    { key: title },
    h('h3', null, title),
    h(Prose, { text, class: 'soft' }),
    snippets.map(snippet => h(Command, { text: snippet, what: `what stands under “${title}”` })),
    problem && h(Prose, { text: problem, class: 'red' }),
  );

/** @param {{ start: Start }} props */
export const FirstSteps = ({ start: { title, steps } }) =>
  h(
    'div',
    { class: 'card start' },
    h(
      'div',
      null,
      h(Badge, { tone: 'amber' }, 'Waiting for the first delivery'),
      h('h2', null, title),
      h('p', { class: 'soft' }, 'These steps stay until an event is delivered.'),
    ),
    h('ol', null, steps.map(drawStep)),
  );
