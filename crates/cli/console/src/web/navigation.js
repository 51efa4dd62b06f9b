// The bar beside the views: their links, the choice of the namespace, and who is looking at which cluster.

import { go, link } from './address.js';
import { Button, Icon } from './components.js';
import { count } from './format.js';
import { Component, classes, h } from './ui.js';
import { VIEWS } from './views.js';

/**
 * @import { Answer, Me, Missing, Tone } from './frame.js'
 * @import { ViewEntry } from './views.js'
 * @typedef {{ me: Answer<Me>, isStale: boolean }} SessionProps
 * @typedef {{ me: Answer<Me> | null, isStale: boolean, view?: ViewEntry, namespace: string }} NavigationProps
 */

/** @param {{ icon: string, tone?: Tone, title: string, text: string }} props */
const Fact = ({ icon, tone, title, text }) => h('li', { title }, h(Icon, { name: icon, tone }), h('span', null, text));

/** @param {SessionProps} props */
const Gateways = ({ me: { gateway, gateways = [], missing }, isStale }) => {
  if (isStale) return h(Fact, { icon: 'unknown', title: 'Gateways', text: 'Gateways unknown' });
  if (gateways.length === 0) return null;
  const problems = gateways.flatMap(({ name, problem }) => (problem ? [`${name}: ${problem}`] : []));
  const answering = `${gateways.length - problems.length} of ${count(gateways.length, 'gateway')}`;
  const text = gateway ? `Only ${gateway}` : answering;
  if (problems.length) return h(Fact, { icon: 'alert', tone: 'amber', title: problems.join('\n'), text });
  const isWhole = !gateway && missing.length === 0;
  return h(Fact, { icon: isWhole ? 'ok' : 'info', tone: isWhole ? 'green' : 'grey', title: 'Gateways', text });
};

/** @param {Missing} missing */
const silence = ({ source, reason }) =>
  h(Fact, { icon: 'alert', tone: 'amber', title: reason, text: `No answer from ${source}` });

/** @param {SessionProps} props */
const Session = ({ me, isStale }) =>
  h(
    'ul',
    { class: 'session', 'aria-label': 'Session' },
    me.missing.map(silence),
    h(Gateways, { me, isStale }),
    me.cluster && h(Fact, { icon: 'box', title: 'Cluster', text: me.cluster }),
    h(Fact, { icon: 'user', title: 'You', text: me.name }),
    me.level && h(Fact, { icon: 'lock', title: 'Your access level', text: `Level: ${me.level}` }),
    h(Fact, { icon: 'wait', title: 'Time zone', text: 'Times are UTC' }),
  );

/** @param {NavigationProps} props */
const NamespaceChoice = ({ me, view, namespace }) => {
  const names = [...new Set([...(me?.namespaces ?? []), namespace])].filter(Boolean);
  const target = view && !view.isGlobal ? view.name : 'overview';
  /** @param {Event} event */
  const onChange = event => go(link(target, { namespace: /** @type {HTMLSelectElement} */ (event.target).value }));
  const options = names.map(name => h('option', { key: name, value: name }, name));
  return h('label', null, h('span', null, 'Namespace'), h('select', { value: namespace, onChange }, options));
};

/**
 * On a phone, it is a bar with a button that unfolds the rest.
 * @extends {Component<NavigationProps>}
 */
export class Navigation extends Component {
  state = { isUnfolded: false };

  #fold = () => this.setState({ isUnfolded: false });

  /** @param {ViewEntry} entry */
  #link = ({ name, title, icon }) => {
    const { me, view, namespace } = this.props;
    const reason = me?.unavailable?.[name];
    const current = name === view?.name ? 'page' : undefined;
    return h(
      'a',
      { key: name, href: link(name, { namespace }), title: reason, 'aria-current': current, onClick: this.#fold },
      h(Icon, { name: icon }),
      title,
      reason && h(Icon, { name: 'lock' }),
    );
  };

  render() {
    const { me, isStale, view, namespace } = this.props;
    const { isUnfolded } = this.state;
    const toggle = () => this.setState({ isUnfolded: !isUnfolded });
    const icon = h(Icon, { name: isUnfolded ? 'close' : 'menu' });
    return h(
      'header',
      { class: classes('side', isUnfolded && 'is-unfolded') },
      h(
        'div',
        { class: 'brand' },
        h('b', null, 'Zen Fabric'),
        h('span', { class: 'cut soft' }, view?.isGlobal ? me?.cluster : namespace),
        me && h(Button, { class: 'quiet', label: 'Menu', pressed: isUnfolded, onClick: toggle }, icon),
      ),
      me &&
        h(
          'nav',
          { 'aria-label': 'Views' },
          VIEWS.filter(entry => entry.isGlobal).map(this.#link),
          namespace && h(NamespaceChoice, this.props),
          namespace && VIEWS.filter(entry => !entry.isGlobal).map(this.#link),
        ),
      me && h(Session, { me, isStale }),
    );
  }
}
