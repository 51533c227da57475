import { escaped } from '../base/terminal-text.ts';
import type { Value } from '../protocol/values.ts';
import { isNull, lengthOf, textOf } from './cells.ts';
import { enclosed, encodedText, joined, type Text, writeText } from './long-text.ts';
import type { RowPrinter, RowTarget } from './row-printer.ts';
import { measuredLength, simpleWidth, textWidth } from './text-width.ts';

/**
 * Rows are buffered up to either of these limits to compute the column widths. Later rows are
 * printed as they arrive.
 */
const maxMeasured = { rows: 500, characters: 1024 ** 2 } as const;
/** The maximum column width. Longer values are printed in full, and break the alignment. */
const widestColumn = 60;

interface Cell {
  readonly text: Text;
  readonly width: number;
  readonly isNumber: boolean;
  readonly isNull: boolean;
}

/** Prints a table with aligned columns. Numbers are right-aligned. */
export class TablePrinter implements RowPrinter {
  readonly #target: RowTarget;
  #header: readonly Cell[] = [];
  #waiting: (readonly Cell[])[] = [];
  #waitingCharacters = 0;
  #widths: number[] | undefined;

  constructor(target: RowTarget) {
    this.#target = target;
  }

  async begin(columns: readonly string[]): Promise<void> {
    this.#header = await this.#cells(columns.map((value) => ({ type: 'text', value })));
  }

  async row(values: readonly Value[]): Promise<void> {
    const cells = await this.#cells(values);
    if (this.#widths !== undefined) return this.#write(this.#line(cells));
    this.#waiting.push(cells);
    for (const value of values) this.#waitingCharacters += lengthOf(value) + 1;
    const isEnough =
      this.#waiting.length === maxMeasured.rows || this.#waitingCharacters > maxMeasured.characters;
    await (isEnough ? this.#flush() : this.#target.write(''));
  }

  async end(): Promise<void> {
    if (this.#widths === undefined && this.#header.length > 0) await this.#flush();
  }

  async #cells(values: readonly Value[]): Promise<Cell[]> {
    const cells: Cell[] = [];
    for (const value of values) {
      const text = isNull(value) ? 'NULL' : encodedText(textOf(value), escaped);
      const width =
        typeof text === 'string' ? (simpleWidth(text) ?? (await this.#measure(text))) : Infinity;
      cells.push({ text, width, isNumber: isNumeric(value), isNull: isNull(value) });
    }
    return cells;
  }

  async #measure(text: string): Promise<number> {
    // Yield to other work, because a row may have thousands of cells to measure.
    await this.#target.write('');
    return textWidth(text);
  }

  async #flush(): Promise<void> {
    const rows = this.#waiting;
    this.#waiting = [];
    this.#widths = this.#header.map(({ width }, i) => {
      const widest = rows.reduce((max, row) => Math.max(max, row[i]?.width ?? 0), 0);
      return Math.max(Math.min(measuredLength, width), Math.min(widestColumn, widest));
    });
    const header = this.#header.map((cell, i) => ({
      ...cell,
      isNumber: rows[0]?.[i]?.isNumber === true,
    }));
    const rule = this.#widths.map((width) => '-'.repeat(width));
    const lines = this.#target.omitsHeader === true ? [] : [this.#line(header), joined(rule, '  ')];
    for (const line of lines) {
      await this.#write(encodedText(line, (piece) => this.#target.dim(piece)));
    }
    for (const row of rows) await this.#write(this.#line(row));
  }

  #line(cells: readonly Cell[]): Text {
    const texts = cells.map(({ text, width, isNumber, isNull }, i) => {
      const blanks = ' '.repeat(Math.max(0, (this.#widths?.[i] ?? 0) - width));
      const shown = isNull ? this.#target.dim('NULL') : text;
      if (isNumber) return enclosed(blanks, shown, '');
      return i === cells.length - 1 ? shown : enclosed('', shown, blanks);
    });
    const line = joined(texts, '  ');
    return typeof line === 'string' ? line.trimEnd() : line;
  }

  #write(line: Text): Promise<void> {
    return writeText(this.#target, enclosed('', line, '\n'));
  }
}

function isNumeric({ type }: Value): boolean {
  return type === 'integer' || type === 'float' || type === 'boolean' || type === 'unixTime';
}
