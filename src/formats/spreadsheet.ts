/** Without this mark at the start of a CSV file, Excel does not read the file as UTF-8. */
export const byteOrderMark = '\ufeff';

/**
 * Whether a spreadsheet would take a text cell for a formula, also behind blanks, which some spreadsheets remove. A field of CSV
 * stays text with an apostrophe before it.
 */
export function looksLikeFormula(text: string): boolean {
  return /^(?:[\t\r]|\s{0,100}[=+\-@]|\s{101})/.test(text);
}
