import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { Call, Calls } from './call.ts';

/** The aggregate and window function `stddev(x)`: the standard deviation of a sample. */
export class StandardDeviation {
  readonly #calls: Calls;
  /** By the address that SQLite allocates for each group. */
  readonly #groups = new Map<number, ExactSums>();

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** A row enters the group (1), or leaves the window (-1). Such a call has no result. */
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

  /** @param isFinal SQLite frees the group after this call */
  value(context: number, isFinal: boolean): number {
    const group = this.#calls.api.sqlite3_aggregate_context(context, 0);
    const sums = this.#groups.get(group);
    if (isFinal) this.#groups.delete(group);
    return sums?.deviation ?? 0;
  }
}

const bits = new DataView(new ArrayBuffer(8));

/** Enough leading bits of an integer that converting them to a float loses nothing more. */
const keptBits = 120;

/**
 * The sum of some floats and of their squares, without rounding. With floating-point sums, a large
 * value that has left a window would leave an error behind that swamps the small ones.
 */
class ExactSums {
  #count = 0;
  #infinities = 0;
  /** `#sum` counts in units of 2 ** `#exponent`, and `#squares` in the square of that. */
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

  /** 0 for fewer than two values, as on libSQL's server. NaN, which is NULL in SQL, with an infinity. */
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

/** A finite float is exactly `mantissa * 2 ** exponent`. */
function partsOf(value: number): { mantissa: bigint; exponent: number } {
  bits.setFloat64(0, value);
  const exponent = Math.max(1, (bits.getUint16(0) >> 4) & 0x7ff) - 1075;
  return { mantissa: BigInt(value / 2 ** exponent), exponent };
}
