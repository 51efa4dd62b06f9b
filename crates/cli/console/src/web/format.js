// Writes times and numbers for people. All times are UTC.

const MONTHS = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];

/** @typedef {string | number} Time RFC 3339, or Unix time in milliseconds */

/** @param {Time} time */
export const clock = time => new Date(time).toISOString().slice(11, 19);

/** @param {Time} time */
export const minute = time => clock(time).slice(0, 5);

/** @param {Time} time */
export const day = time => `${new Date(time).getUTCDate()} ${MONTHS[new Date(time).getUTCMonth()]}`;

/** @param {Time} time */
export const dayAndMinute = time => `${day(time)}, ${minute(time)}`;

/**
 * Leaves the day out if it is today.
 * @param {Time} time
 */
export const shortTime = time => (day(time) === day(Date.now()) ? minute(time) : dayAndMinute(time));

/** @param {Time} time */
export const fullTime = time => `${day(time)} ${new Date(time).getUTCFullYear()}, ${clock(time)}`;

/** @param {number} millis */
export const duration = millis => (millis < 1000 ? `${millis} ms` : `${(millis / 1000).toFixed(1)} s`);

/**
 * Writes a longer time in its largest unit.
 * @param {number} millis
 */
export const period = millis => {
  const minutes = Math.max(1, Math.floor(millis / 60_000));
  const hours = Math.floor(minutes / 60);
  if (hours >= 48) return `${Math.floor(hours / 24)} days`;
  return hours ? `${hours} h` : `${minutes} min`;
};

/**
 * A sender's clock may be ahead, so the time may be in the future.
 * @param {Time} time
 */
export const ago = time => {
  const millis = Date.now() - new Date(time).getTime();
  if (Math.abs(millis) < 60_000) return 'just now';
  return millis > 0 ? `${period(millis)} ago` : `in ${period(-millis)}`;
};

/** @param {number} value */
export const number = value => value.toLocaleString('en');

/**
 * @param {number} value
 * @param {string} noun
 */
export const count = (value, noun) => `${number(value)} ${noun}${value === 1 ? '' : 's'}`;

/** @param {string} qualified `namespace/name` */
export const withoutNamespace = qualified => qualified.slice(qualified.indexOf('/') + 1);

/** @param {number[]} values */
export const sum = values => values.reduce((total, value) => total + value, 0);

/**
 * Ends a message of the server with a full stop. Its first letter stays, since it may begin a name.
 * @param {string} text
 */
export const sentence = text => (/[.!?…]$/.test(text) ? text : `${text}.`).replace(/^(the|a|an|this|no|you) /, capital);

/** @param {string} text */
export const capital = text => text.charAt(0).toUpperCase() + text.slice(1);
