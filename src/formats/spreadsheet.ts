/** Excel reads a CSV file as UTF-8 only if it starts with a byte order mark. */
export const byteOrderMark = '\ufeff';

/**
 * Reports whether a spreadsheet could interpret a string as a formula. Leading whitespace is
 * skipped, because some spreadsheets strip it. Prefixing the CSV field with an apostrophe forces it
 * to be read as text.
 */
export function looksLikeFormula(text: string): boolean {
  return /^(?:[\t\r]|\s{0,100}[=+\-@]|\s{101})/.test(text);
}

/**
 * Reports whether a spreadsheet would convert a string, as it does with `01234`, `1e5`, `3/4` and
 * `true`. An ISO date does not count, because that is how SQLite stores dates.
 */
export function looksLikeNumber(text: string): boolean {
  return /^(?!\d{4}-\d\d-\d\d\b)(?:[ ($€£.,]{0,9}\d[\d ().,:/%$€£e+-]{0,400}|true|false)$/i.test(
    text,
  );
}
