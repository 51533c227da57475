import { escapedLines } from '../base/terminal-text.ts';
import type { Value } from '../protocol/values.ts';
import { isNull, textOf } from './cells.ts';
import { enclosed, encodedText, joined, PIECE_LENGTH, type Text, writeText } from './long-text.ts';
import type { RowPrinter, RowTarget } from './row-printer.ts';
import { byteOrderMark, looksLikeFormula } from './spreadsheet.ts';

/**
 * Prints CSV (RFC 4180, but with plain line feeds) with a header. NULL is an empty field, and an empty text is `""`. Control
 * characters are escaped only on a terminal: programs get the exact values.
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
    // Unquoted, a leading space may be read as padding after the comma.
    if (text === '' || text.startsWith(' ') || hasAny(text, '",\r\n')) return quoted('', text);
    // Unquoted, a line like `sep=;` declares the delimiter.
    if (text.length === 5 && /^sep=/i.test(text)) return quoted('', text);
    return text.length <= PIECE_LENGTH ? text : encodedText(text, (piece) => piece);
  }
}

/** Prints CSV for people who open it in a spreadsheet: a text never becomes a formula. Numbers stay numbers. */
export class SpreadsheetPrinter extends CsvPrinter {
  override async begin(columns: readonly string[]): Promise<void> {
    if (columns.length > 0 && !this.target.isTerminal) await this.target.write(byteOrderMark);
    await super.begin(columns);
  }

  protected override field(value: Value): Text {
    if (value.type === 'float' && value.value === Number.NEGATIVE_INFINITY) return `"'-Inf"`;
    if (value.type === 'null' || typeof value.value !== 'string') return super.field(value);
    if (looksLikeFormula(value.value)) return quoted("'", value.value);
    // In many countries spreadsheets split fields at these characters, too.
    return hasAny(value.value, ';\t') ? quoted('', value.value) : super.field(value);
  }
}

/** `includes` searches a long text many times faster than a regular expression does. */
function hasAny(text: string, characters: string): boolean {
  for (const character of characters) if (text.includes(character)) return true;
  return false;
}

function quoted(prefix: string, text: string): Text {
  const content = encodedText(text, (piece) => piece.replaceAll('"', '""'));
  return enclosed(`"${prefix}`, content, '"');
}
