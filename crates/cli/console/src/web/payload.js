// Shows the body, the headers and the query of an event.

import { Copy, Facts } from './components.js';
import { count, number } from './format.js';
import { Component, h } from './ui.js';

/**
 * @import { Payload } from './event-answers.js'
 * @import { Children } from './ui.js'
 * @typedef {{ payload: Payload, bytes: number, searched: string | undefined }} PayloadProps `searched` is marked.
 */

/** Number of characters that are shown. A browser takes seconds to lay out more. */
const MAX_SHOWN = 256 * 1024;

/** Deeper levels of JSON get no further indentation. */
const MAX_DEPTH = 40;

/** A form with more fields is shown only as it was sent. */
const MAX_FIELDS = 1000;

/** A string, a punctuation mark, or any other value. An empty object or list is one token. */
const TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[[\]{},:]|[^\s"[\]{},:]+/g;

/** @param {string} text */
const isJson = text => {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
};

/**
 * @param {string} text
 * @param {string | undefined} searched
 * @returns {Children[]}
 */
const marked = (text, searched) => {
  if (!searched) return [text];
  const pattern = new RegExp(`(${searched.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')})`, 'i');
  return text.split(pattern).map((part, index) => (index % 2 ? h('mark', null, part) : part));
};

/**
 * Indents JSON without reading its numbers, which a browser would round.
 * @param {string} text
 * @param {string | undefined} searched
 */
const drawJson = (text, searched) => {
  const tokens = text.match(TOKEN) ?? [];
  let depth = 0;
  const newLine = () => `\n${'  '.repeat(Math.min(depth, MAX_DEPTH))}`;
  return tokens.flatMap((token, index) => {
    if (token === '{' || token === '[') depth += 1;
    if (token === '}' || token === ']') depth -= 1;
    if (['{', '[', ','].includes(token)) return [token + newLine()];
    if (['}', ']'].includes(token)) return [newLine() + token];
    if (token === ':') return [': '];
    const isTextValue = token.startsWith('"') && tokens[index + 1] !== ':';
    return isTextValue ? [h('span', { class: 'blue' }, marked(token, searched))] : marked(token, searched);
  });
};

/**
 * Draws a text, indented if it is JSON.
 * @param {string} text
 * @param {string} [searched]
 */
export const drawText = (text, searched) => {
  const isIndented = text.length <= MAX_SHOWN && isJson(text);
  return h('pre', null, isIndented ? drawJson(text, searched) : marked(text.slice(0, MAX_SHOWN), searched));
};

/**
 * Returns the decoded fields of a form, and none for any other body.
 * @param {Payload} payload
 */
const formFields = ({ body = '', headers }) => {
  const type = headers.find(([name]) => name === 'content-type')?.[1] ?? '';
  // curl declares JSON as a form, unless it is told otherwise.
  const isForm = /^application\/x-www-form-urlencoded/i.test(type) && body.length <= MAX_SHOWN && !isJson(body);
  const fields = isForm ? [...new URLSearchParams(body)] : [];
  return fields.length <= MAX_FIELDS ? fields : [];
};

/**
 * @param {[string, string][]} named
 * @param {(value: string) => Children} draw
 */
const drawPairs = (named, draw) => {
  /** @type {[string, Children][]} */
  const pairs = named.map(([name, value]) => [name, draw(value)]);
  return h(Facts, { pairs });
};

/** @param {{ title: string, size?: string, isOpen?: boolean, class?: string, children?: Children }} props */
const Part = ({ title, size, isOpen, class: style, children }) =>
  h(
    'details',
    { class: style, open: isOpen },
    h('summary', null, `${title} `, h('span', { class: 'soft' }, size)),
    children,
  );

/** @extends {Component<PayloadProps>} */
export class PayloadView extends Component {
  /**
   * A large body has thousands of parts, which each refresh of its event would compare.
   * @param {PayloadProps} next
   */
  shouldComponentUpdate(next) {
    return next.payload !== this.props.payload || next.searched !== this.props.searched;
  }

  render() {
    const { payload, bytes, searched } = this.props;
    const { body, bodyBase64, headers, query } = payload;
    const text = body ?? bodyBase64 ?? '';
    const fields = formFields(payload);
    const form = drawPairs(fields, value => drawText(value, searched));
    const remarks = [bodyBase64 && 'in base64', text.length > MAX_SHOWN && 'of which this is the beginning'];
    const size = [count(bytes, 'byte'), ...remarks].filter(Boolean).join(', ');
    const box = h('div', { class: 'code' }, drawText(text, searched), h(Copy, { text, what: 'the body' }));
    const headerList = drawPairs(headers, value => h('code', null, value));
    const isForm = fields.length > 0;
    return h(
      'section',
      { class: 'payload' },
      isForm && h(Part, { title: 'Form', size: count(fields.length, 'field'), isOpen: true, class: 'form' }, form),
      h(Part, { title: 'Body', size, isOpen: !isForm }, text && box),
      h(Part, { title: 'Headers', size: number(headers.length) }, headerList),
      query && h(Part, { title: 'Query' }, h('pre', null, query)),
    );
  }
}
