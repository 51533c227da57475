import type { RowFile } from './row-file.ts';
import type { Row } from './version-diff.ts';

/** Keeps rows in a `RowFile`, so that they outlive the version from which they were read. */
export class RowList {
  size = 0;
  readonly #file: RowFile;
  readonly #start: number;

  /** @param rows must append nothing to the file themselves */
  constructor(file: RowFile, rows: Iterable<Row>) {
    this.#file = file;
    this.#start = file.sizeBytes;
    for (const row of rows) {
      file.append(row);
      this.size++;
    }
  }

  *rows(): Generator<Row> {
    for (let [at, position] = [0, this.#start]; at < this.size; at++) {
      yield this.#file.read(position);
      position = this.#file.endOf(position);
    }
  }

  /** Yields the rows with a number before each, as an `Upload` needs them. */
  *numbered(): Generator<Row> {
    let number = 0n;
    for (const row of this.rows()) yield [++number, ...row];
  }
}
