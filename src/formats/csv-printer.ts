import { escapedLines } from '../base/terminal-text.ts';
import type { Value } from '../protocol/values.ts';
import { isNull, textOf } from './cells.ts';
import { enclosed, encodedText, joined, pieceLength, type Text, writeText } from './long-text.ts';
import type { RowPrinter, RowTarget } from './row-printer.ts';
import { byteOrderMark, looksLikeFormula, looksLikeNumber } from './spreadsheet.ts';

/**
 * Prints CSV with a header row, following RFC 4180 except that lines end in LF. NULL is an empty
 * field, and an empty string is `""`. Control characters are escaped only on a terminal, so that
 * programs receive the exact values.
 */
export class CsvPrinter implements RowPrinter {
  protected readonly target: RowTarget;

  constructor(target: RowTarget) {
    this.target = target;
  }

  async begin(columns: readonly string[]): Promise<void> {
    if (columns.length === 0 || this.target.omitsHeader === true) return;
    await this.row(columns.map((value) => ({ type: 'text', value })));
  }

  row(values: readonly Value[]): Promise<void> {
    const fields = values.map((value) => (isNull(value) ? '' : this.field(value)));
    const line = enclosed('', joined(fields, ','), '\n');
    return writeText(this.target, this.target.isTerminal ? encodedText(line, escapedLines) : line);
  }

  async end(): Promise<void> {}

  protected field(value: Value): Text {
    const text = textOf(value);
    if (typeof text !== 'string') return text;
    // Quote a leading space, which a reader might otherwise strip as padding after the comma.
    if (text === '' || text.startsWith(' ') || hasAny(text, '",\r\n')) return quoted('', text);
    // Quote a value like `sep=;`, which a reader would otherwise take for a delimiter declaration.
    if (text.length === 5 && /^sep=/i.test(text)) return quoted('', text);
    return text.length <= pieceLength ? text : encodedText(text, (piece) => piece);
  }
}

/**
 * Prints CSV that is safe to open in a spreadsheet. Strings are never interpreted as formulas or
 * numbers, and numbers remain numbers.
 */
export class SpreadsheetPrinter extends CsvPrinter {
  override async begin(columns: readonly string[]): Promise<void> {
    if (columns.length > 0 && !this.target.isTerminal) await this.target.write(byteOrderMark);
    await super.begin(columns);
  }

  protected override field(value: Value): Text {
    if (value.type === 'float' && value.value === Number.NEGATIVE_INFINITY) return `"'-Inf"`;
    if (value.type === 'null' || typeof value.value !== 'string') return super.field(value);
    if (looksLikeFormula(value.value) || looksLikeNumber(value.value))
      return quoted("'", value.value);
    // In many locales, spreadsheets also treat these characters as delimiters.
    return hasAny(value.value, ';\t') ? quoted('', value.value) : super.field(value);
  }
}

/**
 * Returns true if `text` contains any of `characters`. On a long string, `includes` is many times
 * faster than a regular expression.
 */
function hasAny(text: string, characters: string): boolean {
  for (const character of characters) if (text.includes(character)) return true;
  return false;
}

function quoted(prefix: string, text: string): Text {
  const content = encodedText(text, (piece) => piece.replaceAll('"', '""'));
  return enclosed(`"${prefix}`, content, '"');
}
