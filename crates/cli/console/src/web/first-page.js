// The first page: the problems and proposals of all namespaces that the caller may see, the worst first.

import { link } from './address.js';
import { Icon } from './components.js';
import { count } from './format.js';
import { View, polled } from './polled.js';
import { Doubt, ProblemList } from './problems.js';
import { get } from './server.js';
import { h } from './ui.js';

/**
 * @import { ViewProps } from './frame.js'
 * @import { FirstPageAnswer } from './problem-answers.js'
 */

/** Number of namespaces that get a link. The navigation has all. */
const MAX_LINKS = 12;

/** @param {FirstPageAnswer} answer */
const describeScope = ({ objects, namespaces }) =>
  `${count(objects, 'object')} in ${namespaces ? count(namespaces.length, 'namespace') : 'all namespaces'}`;

/**
 * Returns a title and a text that say why the list is empty.
 * @param {FirstPageAnswer} answer
 * @param {boolean} isKnown
 */
const explainCalm = (answer, isKnown) => {
  if (answer.objects > 0) {
    return [isKnown ? 'No problems' : 'No problem is known', `The statuses of ${describeScope(answer)} report none.`];
  }
  if (answer.missing.length > 0) return ['No problem is known', 'No status could be read.'];
  if (answer.namespaces?.length === 0) {
    const advice = 'Ask an administrator of a namespace to bind your group to the ClusterRole zen-fabric-view.';
    return ['You may see no namespace yet', advice];
  }
  return ['There is no Ingestor yet', 'The overview of a namespace has the first steps.'];
};

/** @param {FirstPageAnswer} answer */
const drawCalm = answer => {
  const isKnown = answer.doubt === null && answer.missing.length === 0 && answer.objects > 0;
  const [title, text] = explainCalm(answer, isKnown);
  const icon = isKnown ? h(Icon, { name: 'ok', tone: 'green' }) : h(Icon, { name: 'inbox', tone: 'grey' });
  return h('div', { class: 'card empty' }, icon, h('h2', null, title), h('p', null, text));
};

/** @param {string[]} namespaces */
const drawNamespaces = namespaces =>
  namespaces.length > 0 &&
  h(
    'nav',
    { class: 'row wrap', 'aria-label': 'Overviews' },
    h('span', { class: 'soft' }, 'Overview of'),
    namespaces
      .slice(0, MAX_LINKS)
      .map(namespace => h('a', { key: namespace, class: 'button', href: link('overview', { namespace }) }, namespace)),
  );

/** @param {ViewProps} props */
export const FirstPage = ({ me }) =>
  h(
    View,
    { title: 'Problems' },
    polled({
      load: signal => /** @type {Promise<FirstPageAnswer>} */ (get('/api/problems', { signal })),
      draw: answer => [
        h(Doubt, { doubt: answer.doubt }),
        answer.problems.length ? h(ProblemList, { problems: answer.problems }) : drawCalm(answer),
        answer.problems.length > 0 && h('p', { class: 'soft' }, `From the statuses of ${describeScope(answer)}.`),
        drawNamespaces(me.namespaces),
      ],
    }),
  );
