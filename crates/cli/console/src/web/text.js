// Shows invisible characters as their codes, so that a sender's text can't change what stands around it.

const INVISIBLE = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]/;

/** Scripts whose spelling needs the zero-width joiner and non-joiner. */
const JOINING = 'Arab Syrc Nkoo Mong Deva Beng Guru Gujr Orya Taml Telu Knda Mlym Sinh Mymr Khmr'
  .split(' ')
  .map(script => `\\p{Script=${script}}`)
  .join('');

/** The places where such a character is ordinary text: line ends, joined emoji, and words such as Persian ones. */
const ORDINARY = [
  '\\r\\n',
  '(?<=[\\p{Extended_Pictographic}\\p{Emoji_Modifier}]\\ufe0f?)\\u200d(?=\\p{Extended_Pictographic})',
  `(?<=[${JOINING}]\\p{Mark}?)[\\u200c\\u200d]`,
].join('|');

const CANDIDATES = new RegExp(`(${ORDINARY})|${INVISIBLE.source}`, 'gu');

/** @param {string} char */
const codeOf = char => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`;

/** @param {string} text */
export const plain = text =>
  INVISIBLE.test(text) ? text.replace(CANDIDATES, (found, ordinary) => ordinary ?? codeOf(found)) : text;
