/** How many columns a text takes on a terminal. */
export type TextWidth = (text: string) => number;

/**
 * Only this many characters of a text are measured, and each further one counts as one column. The time to find the graphemes of a
 * text grows with the square of its length, and no table aligns a column this wide.
 */
export const MEASURED_LENGTH = 256;

/** Finds a character that may not take one column: all but the letters and signs of Latin, Greek and Cyrillic scripts. */
const otherCharacter = /[^ -~\u00a0-\u00ac\u00ae-\u02ff\u0370-\u0482]/;

/** The width of a text whose characters take one column each. Undefined for other texts: see `loadTextWidth`. */
export function simpleWidth(text: string): number | undefined {
  return otherCharacter.test(text.slice(0, MEASURED_LENGTH)) ? undefined : text.length;
}

/** A function that measures all scripts. Its library takes 50 ms and 4 MB, so load it when the first text needs it. */
export async function loadTextWidth(): Promise<TextWidth> {
  const { default: stringWidth } = await import('string-width');
  return (text) =>
    stringWidth(text.slice(0, MEASURED_LENGTH)) + Math.max(0, text.length - MEASURED_LENGTH);
}
