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
