import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { Call, Calls } from './call.ts';

/** Implements the aggregate and window function `stddev(x)`, the sample standard deviation. */
export class StandardDeviation {
  readonly #calls: Calls;
  /**
   * The running sums of each group, keyed by the address of the aggregate context that SQLite
   * allocates for it.
   */
  readonly #groups = new Map<number, ExactSums>();

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /**
   * Adds a row to the group (`direction` 1) or removes it from the window (-1). These calls have no
   * result.
   */
  change(context: number, call: Call, direction: 1 | -1): null {
    if (call.isNull(0)) return null;
    const { api } = this.#calls;
    const value = call.float(0);
    const group = api.sqlite3_aggregate_context(context, 1);
    if (group === 0) {
      api.sqlite3_result_error_code(context, resultCode.noMemory);
      return null;
    }
    const sums = this.#groups.get(group) ?? new ExactSums();
    this.#groups.set(group, sums);
    sums.change(value, direction);
    return null;
  }

  /**
   * Returns the standard deviation of the current group or window.
   * @param isFinal true if SQLite frees the group after this call
   */
  value(context: number, isFinal: boolean): number {
    const group = this.#calls.api.sqlite3_aggregate_context(context, 0);
    const sums = this.#groups.get(group);
    if (isFinal) this.#groups.delete(group);
    return sums?.deviation ?? 0;
  }
}

const bits = new DataView(new ArrayBuffer(8));

/**
 * The number of leading bits kept from a big integer. It is large enough that the truncation does
 * not affect the precision of the resulting float.
 */
const keptBits = 120;

/**
 * Keeps the exact sum of a set of floats, and the exact sum of their squares. With floating-point
 * sums, a large value that has left the window would leave a rounding error that swamps the small
 * values.
 */
class ExactSums {
  #count = 0;
  #infinities = 0;
  /**
   * The scale of the sums. `#sum` is in units of 2 ** `#exponent`, and `#squares` in the square of
   * that unit.
   */
  #exponent = 1023;
  #sum = 0n;
  #squares = 0n;

  change(value: number, direction: 1 | -1): void {
    this.#count += direction;
    if (!Number.isFinite(value)) this.#infinities += direction;
    if (!Number.isFinite(value) || value === 0) return;
    const { mantissa, exponent } = partsOf(value);
    if (exponent < this.#exponent) {
      const shift = BigInt(this.#exponent - exponent);
      this.#sum <<= shift;
      this.#squares <<= 2n * shift;
      this.#exponent = exponent;
    }
    const units = mantissa << BigInt(exponent - this.#exponent);
    const signed = direction === 1 ? units : -units;
    this.#sum += signed;
    this.#squares += signed * units;
  }

  /**
   * The standard deviation. It is 0 for fewer than two values, as in libSQL's server, and NaN (NULL
   * in SQL) if any value is infinite.
   */
  get deviation(): number {
    const count = this.#count;
    if (count < 2) return 0;
    if (this.#infinities > 0) return Number.NaN;
    const spread = BigInt(count) * this.#squares - this.#sum * this.#sum;
    const halfShift = Math.max(0, (4 * spread.toString(16).length - keptBits) / 2);
    const variance = Number(spread >> BigInt(2 * halfShift)) / (count * (count - 1));
    return Math.sqrt(variance) * 2 ** (halfShift + this.#exponent);
  }
}

/** Decomposes a finite float exactly into `mantissa * 2 ** exponent`. */
function partsOf(value: number): { mantissa: bigint; exponent: number } {
  bits.setFloat64(0, value);
  const exponent = Math.max(1, (bits.getUint16(0) >> 4) & 0x7ff) - 1075;
  return { mantissa: BigInt(value / 2 ** exponent), exponent };
}
