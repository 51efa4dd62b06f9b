// Shows states, and the list of problems that the first page, the overview and the fleet have.

import { link } from './address.js';
import { Badge, Icon, Notice, Prose } from './components.js';
import { number, period, sentence } from './format.js';
import { serverNow } from './server.js';
import { h } from './ui.js';

/**
 * @import { Tone } from './frame.js'
 * @import { Problem, ProblemLink } from './problem-answers.js'
 * @typedef {{ tone: Tone, icon?: string, quiet?: boolean, word?: string }} Look
 */

/** @type {Look} */
const FINE = { tone: 'green', quiet: true };

/** @type {Look} */
const SWITCHED_OFF = { tone: 'grey', icon: 'skip' };

/** The states of objects, gateways, journals and cores. Any other is grey. @type {Record<string, Look>} */
const STATES = {
  Failing: { tone: 'red' },
  Missing: { tone: 'red' },
  Degraded: { tone: 'amber', icon: 'alert' },
  Updating: { tone: 'grey', icon: 'wait' },
  Ready: FINE,
  Suspended: SWITCHED_OFF,
  Disabled: SWITCHED_OFF,
  Answers: FINE,
  NotReady: { tone: 'amber', icon: 'alert', word: 'Not ready' },
  NoAnswer: { tone: 'red', word: 'No answer' },
  Served: FINE,
  Adopted: FINE,
  Restoring: { tone: 'amber' },
  Unserved: { tone: 'red', word: 'Not served' },
  Active: FINE,
  Joining: { tone: 'amber' },
  Draining: { tone: 'amber' },
  Unreachable: { tone: 'red' },
  Down: { tone: 'red' },
};

/** @type {Record<Problem['level'], { tone: Tone, icon: string, word: string }>} */
const LEVELS = {
  failure: { tone: 'red', icon: 'bad', word: 'Failure' },
  proposal: { tone: 'blue', icon: 'user', word: 'Proposal' },
  warning: { tone: 'amber', icon: 'alert', word: 'Warning' },
  updating: { tone: 'grey', icon: 'wait', word: 'Updating' },
  note: { tone: 'grey', icon: 'info', word: 'Note' },
};

/** @param {{ state: string }} props */
export const StateBadge = ({ state }) => {
  const { word = state, ...look } = STATES[state] ?? { tone: 'grey' };
  return h(Badge, look, word);
};

/** @param {number | null} value Null if it is unknown */
export const countOrDash = value => (value === null ? '–' : number(value));

/**
 * Returns the address of a problem's view, and the words that lead there.
 * @param {ProblemLink} target
 * @returns {[string, string]}
 */
const follow = target => {
  if (target.to === 'fleet') return [link('fleet'), 'Show the fleet'];
  const { namespace, name } = target;
  /** @param {import('./address.js').Parameters} parameters */
  const toEvents = parameters => link('events', { namespace, parameters });
  switch (target.to) {
    case 'ingestor':
      return [link('overview', { namespace, parameters: { ingestor: name } }), 'Show the Ingestor'];
    case 'destination':
      return [link('overview', { namespace, name }), 'Show the Destination'];
    case 'lettersOfIngestor':
      return [toEvents({ tab: 'failed', ingestor: name }), 'Show dead letters'];
    case 'lettersOfDestination':
      return [toEvents({ tab: 'failed', destination: name }), 'Show dead letters'];
    case 'refusals':
      return [toEvents({ tab: 'refused', ingestor: name }), 'Show the requests'];
    case 'rule':
      return [link('remediations', { namespace }), 'Show the rules'];
    case 'remediation':
      return [link('remediations', { namespace, name }), 'Review'];
  }
};

/** @param {Problem} problem */
const drawProblem = ({ level, title, reason, message, expiresAt, link: target }) => {
  const { tone, icon, word } = LEVELS[level];
  const [href, words] = target ? follow(target) : [];
  const expiry = expiresAt && `It expires in ${period(Date.parse(expiresAt) - serverNow())}.`;
  return h(
    'li',
    { key: `${title} ${reason ?? message}`, class: `problem is-${level}` },
    h('span', null, h(Badge, { tone, icon }, word)),
    h(
      'div',
      null,
      h('h2', null, title),
      h(Prose, { text: reason ? `${reason}: ${message}` : sentence(message) }),
      expiry && h('p', { class: 'soft' }, expiry),
    ),
    href && h('a', { class: 'button', href, 'aria-label': `${words}: ${title}` }, words, h(Icon, { name: 'right' })),
  );
};

/** @param {{ problems: Problem[] }} props */
export const ProblemList = ({ problems }) =>
  problems.length > 0 && h('ul', { class: 'card problems', 'aria-label': 'Problems' }, problems.map(drawProblem));

/** @param {{ doubt: string | null }} props */
export const Doubt = ({ doubt }) =>
  doubt !== null &&
  h(
    Notice,
    {
      title: 'States are unknown',
      icon: 'unknown',
      action: h('a', { class: 'button', href: link('fleet') }, 'Show the fleet'),
    },
    h(Prose, { text: sentence(doubt) }),
    h('p', null, 'Only a core updates the statuses, so problems may be missing here, or be over.'),
  );
