import { loadStringWidth } from './load-string-width.cjs';

/**
 * The number of characters at the start of a string whose display width is measured. Each further
 * character is assumed to be one terminal column wide. Measuring more would be slow, because
 * grapheme segmentation takes quadratic time, and pointless, because tables don't align values this
 * long.
 */
export const measuredLength = 256;

/**
 * Matches characters that may not be exactly one column wide: anything other than Latin, Greek and
 * Cyrillic letters and symbols.
 */
const otherCharacter = /[^ -~\u00a0-\u00ac\u00ae-\u02ff\u0370-\u0482]/;

/**
 * Returns the width of a string whose characters are all one column wide. Returns undefined for
 * other strings, which need `textWidth`.
 */
export function simpleWidth(text: string): number | undefined {
  return otherCharacter.test(text.slice(0, measuredLength)) ? undefined : text.length;
}

/**
 * Returns the number of terminal columns that a string occupies. The library for other scripts
 * costs 50 ms and 4 MB to load, so it is loaded only when a string needs it.
 */
export function textWidth(text: string): number {
  return (
    simpleWidth(text) ??
    loadStringWidth()(text.slice(0, measuredLength)) + Math.max(0, text.length - measuredLength)
  );
}
