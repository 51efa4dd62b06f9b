// Keeps the view and its open object in the path, such as `/n/shop/events/evt_1`, which survives a login. Filters and
// search text are in the fragment, which browsers don't send, so that they stay out of logs.

/**
 * @typedef {Record<string, string | undefined>} Parameters
 * @typedef {{ view: string, namespace: string, name: string, parameters: Parameters }} ViewAddress
 * `view` is `problems`, `fleet`, `overview`, or the word after the namespace. It is empty if the path names no view.
 * `name` is that of the open object, which in the overview is a Destination. What the address lacks is empty.
 */

const CHANGE = 'addresschange';

/** @param {string} part */
const decoded = part => {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
};

/** @returns {ViewAddress} */
export const place = () => {
  const parameters = Object.fromEntries(new URLSearchParams(location.hash.slice(1)));
  const [first = '', namespace = '', word = '', ...rest] = location.pathname.slice(1).split('/').map(decoded);
  if (first === 'n' && namespace) {
    const view = word === '' || word === 'destinations' ? 'overview' : word;
    return { view, namespace, name: rest.join('/'), parameters };
  }
  const view = first === 'fleet' ? 'fleet' : first ? '' : 'problems';
  return { view, namespace: '', name: '', parameters };
};

/**
 * @param {string} view
 * @param {string} namespace
 * @param {string} name
 */
const pathOf = (view, namespace, name) => {
  if (view === 'problems') return '/';
  // `/fleet` itself is a route of cores, which in `dev` have the same port.
  if (view === 'fleet') return '/fleet/status';
  const word = view === 'overview' ? name && 'destinations' : view;
  return `/${['n', namespace, word, name].filter(Boolean).map(encodeURIComponent).join('/')}`;
};

/**
 * Returns the link to a view, by default of the namespace on the screen. Empty parameters are left out.
 * @param {string} view
 * @param {Partial<Omit<ViewAddress, 'view'>>} wanted
 */
export const link = (view, { namespace = place().namespace, name = '', parameters = {} } = {}) => {
  const fragment = new URLSearchParams();
  for (const [key, value] of Object.entries(parameters)) if (value) fragment.set(key, value);
  return pathOf(view, namespace, name) + (fragment.size ? `#${fragment}` : '');
};

/**
 * Returns the link to this place with some parameters changed.
 * @param {Parameters} changes
 */
export const changed = changes => opened(place().name, changes);

/**
 * Returns the link to this place with another object open, or with none if `name` is empty.
 * @param {string} name
 * @param {Parameters} changes
 */
export const opened = (name, changes = {}) => {
  const { view, parameters } = place();
  return link(view, { name, parameters: { ...parameters, ...changes } });
};

/** Returns the link to the place on the screen. */
export const here = () => location.pathname + location.hash;

/** @param {string} href */
export const go = href => {
  if (href !== here()) history.pushState(null, '', href);
  dispatchEvent(new Event(CHANGE));
};

/**
 * Like `go`, but without a step for the browser's Back.
 * @param {string} href
 */
export const settle = href => {
  history.replaceState(null, '', href);
  dispatchEvent(new Event(CHANGE));
};

/** @param {MouseEvent} event */
const followLink = event => {
  const anchor = event.target instanceof Element ? event.target.closest('a[href]') : null;
  const isPlainClick = !(event.button || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey);
  if (!(anchor instanceof HTMLAnchorElement) || !isPlainClick || event.defaultPrevented) return;
  if (anchor.origin !== location.origin || anchor.target || anchor.download) return;
  event.preventDefault();
  go(anchor.pathname + anchor.hash);
};

/**
 * Calls `listener` after each change of the address. From then on, the console's links don't load the page again.
 * @param {() => void} listener
 */
export const watchAddress = listener => {
  addEventListener(CHANGE, listener);
  addEventListener('popstate', listener);
  document.addEventListener('click', followLink);
};
