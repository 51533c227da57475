import { counted } from '../../base/trace.ts';

/** Counts the values of a column that deserve a warning, and remembers the first of them. */
export class Tally {
  #count = 0;
  #first = '';

  /** @param value as the warning shows it */
  add(value: string, line: number): void {
    if (this.#count++ === 0) this.#first = `${value} in line ${line}`;
  }

  /** Forgets the values, before the file is read again. */
  reset(): void {
    this.#count = 0;
  }

  /** The warning, if there were values. `word` gets a text like `2 values, first "x" in line 3`. */
  warnings(word: (values: string) => string): string[] {
    return this.#count === 0
      ? []
      : [word(`${counted(this.#count, 'value')}, first ${this.#first}`)];
  }
}

/** The warning about numbers that have more digits than a double holds. */
export function roundingWarnings(column: string, rounded: Tally): string[] {
  return rounded.warnings(
    (values) =>
      `${column} has more digits than SQLite stores in a number: rounded ${values} (a TEXT column keeps them all)`,
  );
}
