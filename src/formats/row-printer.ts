import type { Value } from '../protocol/values.ts';
import type { JsonRows } from './json-rows.ts';

/** The output that a `RowPrinter` writes to. */
export interface RowTarget {
  /**
   * Resolves when the output is ready for more. This is also where a server yields to other work,
   * so a printer writes an empty string during long computations.
   */
  write(text: string): Promise<void>;
  /** Whether the output is a terminal, which would interpret control characters in values. */
  readonly isTerminal: boolean;
  /** Whether tables and CSV omit the header row. */
  readonly omitsHeader?: boolean;
  /** Dims text that is not data, if the output supports it. */
  dim(text: string): string;
}

/** Prints the rows of one query. Call `begin`, then `row` for each row, then `end`. */
export interface RowPrinter {
  /** Prints nothing if `columns` is empty. */
  begin(columns: readonly string[]): Promise<void>;
  row(values: readonly Value[]): Promise<void>;
  /** Set if the printer writes what this formats, so that `jsonOfRows` can take the place of `row`. */
  readonly json?: JsonRows;
  end(): Promise<void>;
}
