import { shown } from './table.ts';

/**
 * Detects columns that mix cells such as 1.10 and 1.9. Programs write numbers either with a fixed
 * number of decimals or without trailing zeros, so a column that does both may hold version or
 * section numbers.
 */
export class TrailingZeros {
  #minDecimals = Number.POSITIVE_INFINITY;
  #hasNegative = false;
  /**
   * The cell that ends with a zero and has the most decimal places. If several tie, this is the
   * first of them.
   */
  #padded: { readonly cell: string; readonly line: number; readonly decimals: number } | undefined;

  /** @param cell digits with a decimal point or comma */
  add(cell: string, line: number): void {
    const decimals = cell.length - cell.search(/[.,]/) - 1;
    this.#hasNegative ||= cell.startsWith('-');
    this.#minDecimals = Math.min(this.#minDecimals, decimals);
    if (cell.endsWith('0') && decimals > (this.#padded?.decimals ?? 1)) {
      this.#padded = { cell, line, decimals };
    }
  }

  warnings(column: string): string[] {
    if (this.#padded === undefined || this.#hasNegative) return [];
    const { cell, decimals, line } = this.#padded;
    if (decimals === this.#minDecimals) return [];
    return [
      `${column} may hold versions or codes: ${shown(cell)} in line ${line} was loaded as the number ${Number(cell.replace(',', '.'))} (a TEXT column keeps trailing zeros)`,
    ];
  }
}
