/**
 * Detects columns that mix cells such as 1.10 and 1.9. Programs write numbers either with a fixed
 * number of decimals or without trailing zeros, so a column that does both may hold version or
 * section numbers.
 */
export class TrailingZeros {
  #minDecimals = Number.POSITIVE_INFINITY;
  #hasNegative = false;
  /** The first of the cells that end with a zero and have the most decimal places. */
  #padded = { cell: '', decimals: 1 };

  /** @param cell digits with a decimal point or comma */
  add(cell: string): void {
    const decimals = cell.length - cell.search(/[.,]/) - 1;
    this.#hasNegative ||= cell.startsWith('-');
    this.#minDecimals = Math.min(this.#minDecimals, decimals);
    if (cell.endsWith('0') && decimals > this.#padded.decimals) this.#padded = { cell, decimals };
  }

  /** A cell whose trailing zero may be significant. */
  get significant(): string | undefined {
    const { cell, decimals } = this.#padded;
    return decimals > this.#minDecimals && !this.#hasNegative ? cell : undefined;
  }
}
