import { counted } from '../../base/trace.ts';

/** Counts the values of a column that deserve a warning, and remembers the first of them. */
export class Tally {
  #count = 0;
  #first = '';
  #firstLine = 0;

  /** @param value the value as it should appear in the warning */
  add(value: string, line: number): void {
    if (this.#count++ > 0) return;
    this.#first = `${value} in line ${line}`;
    this.#firstLine = line;
  }

  get firstLine(): number | undefined {
    return this.#count === 0 ? undefined : this.#firstLine;
  }

  /** Resets the count before the file is read again. */
  reset(): void {
    this.#count = 0;
  }

  /**
   * Returns a one-element list with the warning, or an empty list if no values were counted. The
   * `word` callback builds the warning's text from a summary such as `2 values, first "x" in line
   * 3`.
   */
  warnings(word: (values: string) => string): string[] {
    return this.#count === 0
      ? []
      : [word(`${counted(this.#count, 'value')}, first ${this.#first}`)];
  }
}

/** Returns the warning about numbers with more digits than a double can hold. */
export function roundingWarnings(column: string, rounded: Tally): string[] {
  return rounded.warnings(
    (values) =>
      `${column} has more digits than SQLite stores in a number: rounded ${values} (a TEXT column keeps them all)`,
  );
}
