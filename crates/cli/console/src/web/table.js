// Lists: a table whose rows become cards where it is narrow, and the links between its pages.

import { go } from './address.js';
import { Button, Icon } from './components.js';
import { classes, h } from './ui.js';

/** @import { Children } from './ui.js' */

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: Row) => Children} cell
 * @property {string} [class] `tight` never wraps; `number` is also aligned right; `wide` takes most of the room;
 *   `actions` holds buttons; `minor` is left out where the table is narrow; `labelled` shows its title there.
 */

/**
 * @template Row
 * @typedef {object} TableProps
 * @property {string} label
 * @property {Column<Row>[]} columns
 * @property {Row[]} rows
 * @property {(row: Row) => string} keyOf Unique, and the same in each answer: focus and selected text stay by it.
 * @property {(row: Row) => string | undefined} [hrefOf] Makes one cell a link, which a click on the row follows.
 * @property {number} [linkColumn] The index of that cell; by default the first
 * @property {(row: Row) => boolean} [isCurrent]
 * @property {Children} [foot] A count, or a `Pager`
 * @property {string} [class]
 */

/** @param {MouseEvent} event */
const followRow = ({ target, currentTarget }) => {
  const isOnControl = target instanceof Element && target.closest('a, button, input, select, label, summary, dialog');
  if (isOnControl || getSelection()?.toString() || !(currentTarget instanceof Element)) return;
  const anchor = /** @type {HTMLAnchorElement} */ (currentTarget.querySelector('a.opens'));
  anchor.focus({ preventScroll: true });
  anchor.click();
};

/**
 * @template Row
 * @param {TableProps<Row>} props
 * @param {Row} row
 */
const drawRow = ({ columns, keyOf, hrefOf, linkColumn = 0, isCurrent }, row) => {
  const href = hrefOf?.(row);
  const current = isCurrent?.(row) ? true : undefined;
  const cells = columns.map(({ title, cell, class: style }, index) => {
    const isLink = href && index === linkColumn;
    const content = isLink ? h('a', { class: 'opens', href, 'aria-current': current }, cell(row)) : cell(row);
    return h('td', { key: title, class: style, 'data-title': title }, content);
  });
  const style = classes(href && 'linked', current && 'current');
  return h('tr', { key: keyOf(row), class: style, onClick: href ? followRow : undefined }, cells);
};

/**
 * @template Row
 * @param {TableProps<Row>} props
 */
export const Table = props => {
  const { label, columns, rows, foot } = props;
  const titles = columns.map(({ title, class: style }) => h('th', { key: title, class: style, scope: 'col' }, title));
  const body = rows.map(row => drawRow(props, row));
  return h(
    'div',
    { class: classes('card table', props.class) },
    h('table', { 'aria-label': label }, h('thead', null, h('tr', null, titles)), h('tbody', null, body)),
    foot && h('div', { class: 'foot' }, foot),
  );
};

/**
 * Is `h(Table, props)`, but lets the compiler pass the type of the rows to the columns.
 * @template Row
 * @param {TableProps<Row>} props
 */
export const table = props => h(/** @type {typeof Table<Row>} */ (Table), props);

/**
 * Leads to the neighbouring pages, which replace this one. The children stand before the buttons.
 * @param {{ newer?: string | null, older?: string | null, titles?: [string, string], children?: Children }} props
 * `newer` and `older` are links, and absent at the ends.
 */
export const Pager = ({ newer, older, titles = ['Newer', 'Older'], children }) => {
  /** @type {(href: string | null | undefined, ...content: Children[]) => Children} */
  const turn = (href, ...content) => {
    const onClick = () => {
      go(href ?? '');
      scrollTo(0, 0);
    };
    return h(Button, { class: 'small', unavailable: href ? null : 'There is no further page.', onClick }, content);
  };
  return h(
    'div',
    { class: 'pager row wrap' },
    h('span', null, children),
    (newer || older) &&
      h(
        'div',
        { class: 'row end' },
        turn(newer, h(Icon, { name: 'left' }), titles[0]),
        turn(older, titles[1], h(Icon, { name: 'right' })),
      ),
  );
};
