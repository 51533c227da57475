import { plainFractionIn } from './numbers.ts';
import type { DecimalMark } from './table.ts';

/** Matches a number that is no version: -1, or one with a fraction such as .00, .05 or .125. */
const measurement = { '.': /^\s*[-−]|\.(?:0\d|\d{3})/, ',': /^\s*[-−]|,(?:0\d|\d{3})/ } as const;

/**
 * Detects columns that mix cells such as 1.10 and 1.9. Programs write numbers either with a fixed
 * number of decimals or without trailing zeros, so a column that does both may hold version or
 * section numbers, unless one of its cells cannot be such a number.
 */
export class TrailingZeros {
  readonly #mark: DecimalMark;
  #minDecimals = Number.POSITIVE_INFINITY;
  #hasMeasurement = false;
  /** The first of the cells that end with a zero and have the most decimal places. */
  #padded = { cell: '', decimals: 1 };

  constructor(mark: DecimalMark) {
    this.#mark = mark;
  }

  /** @param cell a number, in any notation that has this decimal mark */
  add(cell: string): void {
    this.#hasMeasurement ||= measurement[this.#mark].test(cell);
    if (this.#hasMeasurement || !plainFractionIn(cell, this.#mark)) return;
    const decimals = cell.length - cell.indexOf(this.#mark) - 1;
    this.#minDecimals = Math.min(this.#minDecimals, decimals);
    if (cell.endsWith('0') && decimals > this.#padded.decimals) this.#padded = { cell, decimals };
  }

  /** A cell whose trailing zero may be significant. */
  get significant(): string | undefined {
    const { cell, decimals } = this.#padded;
    return decimals > this.#minDecimals && !this.#hasMeasurement ? cell : undefined;
  }
}
