// Sums up the rounds of a benchmark.

/**
 * @param {number[]} values
 * @param {number} digits
 */
export const medianAndRange = (values, digits) => {
  const sorted = values.toSorted((a, b) => a - b).map(value => value.toFixed(digits));
  return `${sorted[Math.floor(sorted.length / 2)]} (${sorted[0]} to ${sorted.at(-1)})`;
};
