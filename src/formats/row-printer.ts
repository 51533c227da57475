import type { Value } from '../protocol/values.ts';

/** Where rows are printed. */
export interface RowTarget {
  /** Resolves when more may be written. A server lets other work run here, so a printer that only computes writes an empty text. */
  write(text: string): Promise<void>;
  /** Control characters in values would have an effect. */
  readonly isTerminal: boolean;
  /** Tables and CSV have no line with the names of the columns. */
  readonly omitsHeader?: boolean;
  /** Makes what is not data less prominent, where that is possible. */
  dim(text: string): string;
}

/** Prints the rows of one query. Call `begin`, then `row` for each row, then `end`. */
export interface RowPrinter {
  /** Without columns nothing is printed. */
  begin(columns: readonly string[]): Promise<void>;
  row(values: readonly Value[]): Promise<void>;
  end(): Promise<void>;
}
