// Asks the console's server.

import { borrowToken, noteAccepted, noteRefused, token } from './token.js';

/**
 * @typedef {{ signal?: AbortSignal, timeout?: number }} Options `timeout` is in milliseconds.
 * @typedef {Record<string, string | number | boolean | null | undefined>} Query
 */

/** Longest wait for an answer, in milliseconds. Gateways end a request after 10 s. */
const TIMEOUT = 20_000;

/** The header `Date` has whole seconds and takes time to arrive, so a smaller difference of clocks means nothing. */
const LEAST_SKEW = 3000;

/** How far the server's clock is ahead of the browser's, in milliseconds. */
let skew = 0;

/** Returns the server's time, as Unix time in milliseconds. */
export const serverNow = () => Date.now() + skew;

/** An answer of the server with an error status. */
export class Refusal extends Error {
  /**
   * @param {number} status
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** The server's answer hasn't arrived, so a change that was asked for may have been done. */
export class NoAnswer extends Error {}

/** @param {unknown} error */
export const describe = error => (error instanceof Error ? error.message : String(error));

/**
 * Returns the path of a route of a namespace, such as `/api/namespaces/shop/events/search`.
 * @param {string} namespace
 * @param {string[]} parts
 */
export const route = (namespace, ...parts) =>
  `/api/namespaces/${[namespace, ...parts].map(encodeURIComponent).join('/')}`;

/**
 * @param {Response} response
 * @param {string} text
 */
const failureOf = ({ status, type, headers }, text) => {
  if (type === 'opaqueredirect') return new Refusal(401, 'the login proxy asks for a new login');
  const contentType = headers.get('content-type') ?? '';
  const detail = contentType.includes('json') && text ? JSON.parse(text).detail : undefined;
  if (detail) return new Refusal(status, String(detail));
  // The console's own errors have a `detail`, so these come from a proxy in front of it.
  if (status >= 502) return new NoAnswer(`the proxy in front of the console has answered with status ${status}`);
  return new Refusal(status, (contentType.startsWith('text/plain') && text.trim()) || `status ${status}`);
};

/**
 * @param {string} path
 * @param {object | null} body
 * @param {Options} options
 */
const exchange = async (path, body, { signal, timeout = TIMEOUT }) => {
  const headers = new Headers({ accept: 'application/json', 'zen-console': '1' });
  if (token()) headers.set('authorization', `Bearer ${token()}`);
  if (body) headers.set('content-type', 'application/json');
  const deadline = AbortSignal.timeout(timeout);
  try {
    const response = await fetch(path, {
      method: body ? 'POST' : 'GET',
      headers,
      body: body && JSON.stringify(body),
      redirect: 'manual',
      signal: signal ? AbortSignal.any([signal, deadline]) : deadline,
    });
    const ahead = Date.parse(response.headers.get('date') ?? '') - Date.now();
    skew = Math.abs(ahead) > LEAST_SKEW ? ahead : 0;
    return { response, text: await response.text() };
  } catch (cause) {
    const why = deadline.aborted ? `hasn’t answered within ${timeout / 1000} s` : 'can’t be reached';
    throw new NoAnswer(`the console’s server ${why}`, { cause });
  }
};

/**
 * @param {string} path
 * @param {object | null} body
 * @param {Options} options
 * @returns {Promise<any>}
 */
const send = async (path, body, options) => {
  const { response, text } = await exchange(path, body, options);
  if (response.ok) {
    noteAccepted();
    return text ? JSON.parse(text) : null;
  }
  if (response.status === 401) {
    if (await borrowToken()) return send(path, body, options);
    noteRefused();
  }
  throw failureOf(response, text);
};

/**
 * Returns a route's JSON, or throws a `Refusal` or `NoAnswer`. Empty values of the query are left out.
 * @param {string} path
 * @param {Options & { query?: Query }} options
 */
export const get = (path, { query = {}, ...options } = {}) => {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) if (value || value === 0) search.set(name, String(value));
  return send(search.size ? `${path}?${search}` : path, null, options);
};

/**
 * Returns a route's JSON, or throws a `Refusal` or `NoAnswer`.
 * @param {string} path
 * @param {object} body
 * @param {Options} options
 */
export const post = (path, body, options = {}) => send(path, body, options);
