// Draws the frame, and in it the view that the address names.

import { place, watchAddress } from './address.js';
import { Button, Icon, Notice, Prose } from './components.js';
import { dismissDialog } from './dialog.js';
import { sentence } from './format.js';
import { Navigation } from './navigation.js';
import { Failure, View } from './polled.js';
import { Loop, refresh } from './refresh.js';
import { Refusal, get } from './server.js';
import { takeToken, token } from './token.js';
import { Component, Fragment, h, render } from './ui.js';
import { VIEWS } from './views.js';

/**
 * @import { Answer, Me } from './frame.js'
 * @import { ViewEntry } from './views.js'
 * @typedef {{ children?: import('./ui.js').Children }} GuardProps
 */

/** @param {{ failure: unknown, isHosted: boolean }} props Why there is no view at all */
const Shut = ({ failure, isHosted }) => {
  if (!(failure instanceof Refusal) || failure.status !== 401) return h(Failure, { failure, hasRows: false });
  const reason = h(Prose, { text: sentence(failure.message) });
  if (isHosted) {
    const action = h(Button, { class: 'primary', onClick: () => location.reload() }, 'Log in again');
    return h(Notice, { tone: 'red', title: 'Your login is no longer valid', action }, reason);
  }
  const title = token() ? 'This link is no longer valid' : 'This tab has no token';
  const advice = h('p', null, 'The link then leads back to this address.');
  return h(Notice, { tone: 'red', title }, reason, advice);
};

/** @param {{ view: ViewEntry | undefined, me: Me }} props */
const Content = ({ view, me }) => {
  if (!view) {
    const action = h('a', { class: 'button', href: '/' }, 'Go to the first page');
    return h(View, { title: 'Not found' }, h(Notice, { tone: 'grey', title: 'No view has this address', action }));
  }
  const reason = me.unavailable?.[view.name];
  if (!reason) return h(view.component, { ...place(), me });
  const title = 'This view isn’t available';
  const notice = h(Notice, { tone: 'grey', icon: 'lock', title }, h(Prose, { text: sentence(reason) }));
  return h(View, { title: view.title }, notice);
};

/**
 * Shows a script's error in place of its view.
 * @extends {Component<GuardProps>}
 */
class Guard extends Component {
  /** @type {{ error?: unknown }} */
  state = {};

  /** @param {unknown} error */
  componentDidCatch(error) {
    console.error(error);
    this.setState({ error });
  }

  render() {
    const { error } = this.state;
    if (!error) return this.props.children;
    const action = h(Button, { onClick: () => location.reload() }, 'Reload');
    const advice = h('p', null, 'After an upgrade of the console, the page needs a reload.');
    return h(Notice, { tone: 'red', title: 'This view can’t be drawn', action }, h('p', null, String(error)), advice);
  }
}

class Frame extends Component {
  /** The view and the namespace on the screen. */
  #entered = '';
  /** The namespace that the navigation offers, which is the last one visited. */
  #namespace = place().namespace;
  /** The namespace that `/api/me` has last described. */
  #described = '';
  #isHosted = false;

  /** @type {Loop<Answer<Me>>} */
  #me = new Loop(
    async signal => {
      const { namespace } = place();
      /** @type {Answer<Me>} */
      const me = await get('/api/me', { query: { namespace }, signal });
      this.#described = namespace;
      this.#isHosted = me.kind === 'hosted';
      return me;
    },
    () => {
      if (!this.#me.answer) dismissDialog();
      this.setState({});
    },
  );

  #followAddress = () => {
    if (takeToken()) void refresh();
    const { view, namespace } = place();
    if (namespace !== this.#described) void this.#me.ask();
    if (this.#entered !== `${view}/${namespace}`) {
      dismissDialog();
      scrollTo(0, 0);
    }
    this.#entered = `${view}/${namespace}`;
    this.#namespace = namespace || this.#namespace;
    this.setState({});
  };

  componentDidMount() {
    this.#entered = `${place().view}/${place().namespace}`;
    watchAddress(this.#followAddress);
    // A question is about the list behind it, which Back and Forward replace.
    addEventListener('popstate', dismissDialog);
    this.#me.start();
  }

  /** Returns what is known of the caller, without what holds only for another namespace. */
  #caller() {
    const { answer } = this.#me;
    const isOfThisPlace = this.#described === place().namespace;
    return answer && !isOfThisPlace ? { ...answer, level: null, gateways: [], unavailable: {} } : answer;
  }

  render() {
    const { failure, isStale } = this.#me;
    const me = this.#caller();
    const { view: name, namespace } = place();
    const view = VIEWS.find(entry => entry.name === name);
    document.title = [view?.title, namespace, 'Zen Fabric'].filter(Boolean).join(' · ');
    const shut = failure ? h(Shut, { failure, isHosted: this.#isHosted }) : h('p', { class: 'loading' }, 'Loading…');
    return h(
      Fragment,
      null,
      h(Navigation, { me, isStale, view, namespace: this.#namespace || (me?.namespaces[0] ?? '') }),
      h(
        'main',
        null,
        me?.scope && h('div', { class: 'note scope' }, h(Icon, { name: 'info' }), h(Prose, { text: me.scope })),
        me && h(Guard, { key: `${name}/${namespace}` }, h(Content, { view, me })),
        !me && h('div', { role: 'status' }, h('h1', { class: 'unseen' }, 'Zen Fabric'), shut),
      ),
    );
  }
}

takeToken();
render(h(Frame, null), /** @type {HTMLElement} */ (document.getElementById('frame')));
