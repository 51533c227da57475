import { UsageError } from '../../base/errors.ts';
import { counted } from '../../base/trace.ts';
import { type CsvLayout, isBlank, nameOfDelimiter, reachOf } from './csv-layout.ts';
import { type Cells, csvRecords } from './csv-records.ts';
import type { SourceText } from './source-text.ts';
import { badLine, type Chunk } from './table.ts';

interface PlacedRecord {
  readonly cells: Cells;
  readonly line: number;
}

/** The records of a file without its title, its header and its empty rows. All have the same number of cells. */
export class CsvRows {
  /** Undefined: the file has none. */
  readonly header: Cells | undefined;
  /** The line of the header, or of the first row. */
  readonly line: number;
  /** The record behind that line. */
  readonly second: PlacedRecord | undefined;
  readonly width: number;
  readonly #source: SourceText;
  readonly #layout: CsvLayout;
  /** The header has a space behind each delimiter, as in "id, name". */
  readonly #isSpaced: boolean;

  /** @throws UsageError when the file is empty */
  static async open(source: SourceText, layout: CsvLayout, hasHeader: boolean): Promise<CsvRows> {
    const records: PlacedRecord[] = [];
    for await (const { lineOf, rows } of csvRecords(source, layout, layout.skip)) {
      for (const [i, cells] of rows.entries()) {
        if (records.length < 2 && !isBlank(cells)) records.push({ cells, line: lineOf(i) });
      }
      if (records.length === 2) break;
    }
    const [first, second] = records;
    if (first === undefined) throw new UsageError(`${source.name} has no rows`);
    return new CsvRows(source, layout, hasHeader, first, second);
  }

  private constructor(
    source: SourceText,
    layout: CsvLayout,
    hasHeader: boolean,
    first: PlacedRecord,
    second: PlacedRecord | undefined,
  ) {
    this.#source = source;
    this.#layout = layout;
    this.line = first.line;
    this.second = second;
    const [top, next] = [first.cells, second?.cells ?? first.cells];
    this.#isSpaced =
      hasHeader && top.length > 1 && top.slice(1).every((name) => name.startsWith(' '));
    this.header = hasHeader ? this.#unspaced(top) : undefined;
    // The header or the rows may end with delimiters that the others lack.
    const agree = next.length >= reachOf(top) && reachOf(next) <= top.length;
    this.width = (hasHeader && agree ? next : top).length;
  }

  /** For messages about the header. */
  get place(): string {
    return `${this.#source.name}, line ${this.line}`;
  }

  /** @throws Failure for a row with another number of cells */
  async *chunks(): AsyncGenerator<Chunk<Cells>> {
    let isAtHeader = this.header !== undefined;
    for await (const records of csvRecords(this.#source, this.#layout, this.line - 1)) {
      const rows = records.rows.filter((cells) => !isBlank(cells));
      if (isAtHeader) isAtHeader = rows.shift() === undefined;
      const lineOf = (row: number): number => records.lineOf(records.rows.indexOf(rows[row] ?? []));
      const bad = rows.findIndex((cells) => cells.length !== this.width);
      if (bad >= 0) {
        const cause = `${counted(rows[bad]?.length ?? 0, 'cell')} instead of ${this.width}, separated by ${nameOfDelimiter(this.#layout.delimiter)}`;
        throw badLine(this.#source.name, lineOf(bad), cause);
      }
      yield { rows: rows.map((cells) => this.#unspaced(cells)), lineOf };
    }
  }

  /** The parser takes a quote behind a space for a part of the cell. */
  #unspaced(cells: Cells): Cells {
    if (!this.#isSpaced) return cells;
    return cells.map((cell, i) => {
      if (i === 0 || !cell.startsWith(' ')) return cell;
      return /^ ".*"$/.test(cell) ? cell.slice(2, -1).replaceAll('""', '"') : cell.slice(1);
    });
  }
}
