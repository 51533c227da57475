import { counted } from '../../base/trace.ts';
import type { CsvRecord } from './csv-records.ts';

/** Counts the rows of one kind, and remembers the line of the first. */
class Sightings {
  count = 0;
  firstLine = 0;

  add(line: number): void {
    if (this.count++ === 0) this.firstLine = line;
  }
}

/**
 * Detects rows that have the right number of cells, but are probably not what the user meant to
 * load.
 */
export class OddRows {
  readonly #names: readonly string[];
  readonly #isLastUnnamed: boolean;
  /** The rows that repeat the header, as happens in concatenated or paginated files. */
  readonly #headers = new Sightings();
  /**
   * The rows that have a value beyond the last named column. In a file whose lines all end with a
   * delimiter, this reveals a row whose cells were shifted by a stray delimiter, even though it has
   * the expected number of cells.
   */
  readonly #overflows = new Sightings();

  /** @param width the number of cells in a row */
  constructor(header: CsvRecord, width: number) {
    this.#names = header.cells;
    this.#isLastUnnamed = !header.cells[width - 1]?.trim();
  }

  learn({ cells, line }: CsvRecord): void {
    const names = this.#names;
    if (cells[0] === names[0] && cells.every((cell, i) => cell === (names[i] ?? ''))) {
      this.#headers.add(line);
    }
    if (this.#isLastUnnamed && cells.at(-1)?.trim()) this.#overflows.add(line);
  }

  /** @param rows the number of rows in the file */
  warnings(rows: number): string[] {
    const [headers, overflows] = [this.#headers, this.#overflows];
    const warnings: string[] = [];
    if (headers.count > 0) {
      warnings.push(
        `${counted(headers.count, 'row')} loaded with the same cells as the header, first line ${headers.firstLine}`,
      );
    }
    if (overflows.count > 0 && 2 * overflows.count <= rows) {
      warnings.push(
        `${counted(overflows.count, 'row')} loaded with a value beyond the last name of the header, first line ${overflows.firstLine} (a delimiter in an unquoted cell shifts the cells after it)`,
      );
    }
    return warnings;
  }
}
