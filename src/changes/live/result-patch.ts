/**
 * A patch describes a `typed` result in terms of the previous one:
 *
 *     {"patch":[{"from":0,"count":41},{"rows":[[42,"new"]]},{"from":42,"count":958}]}
 *
 * The new result is the concatenation of the pieces. Rows are matched by their bytes, so a patch
 * needs no key, and is exact even with duplicate or reordered rows. Only its size depends on
 * heuristics.
 */
import { randomInt } from 'node:crypto';
import { stepWork, type Work } from '../../runtime/slices/time-slice.ts';
import type { Result } from './result-line.ts';

type Rendered = Pick<Result, 'line' | 'rowCount' | 'rowsStart'>;

/** A run of rows smaller than this is cheaper to send than a reference to it. */
const minCopyBytes = 32;
/**
 * When the old result has several rows that match a new row, these offsets are tried first. They
 * are relative to the position in the old result at which the previous match would continue.
 */
const nearbyOffsets = [0, 1, -1, 2, -2, 3, -3, 4, -4] as const;
/** Yield to other work after this many rows or bytes. */
const stepRows = 2048;
const stepBytes = 64 * 1024;

const quote = 0x22;
const backslash = 0x5c;
const closingBracket = 0x5d;
const fnvPrime = 0x01000193;
/** A random seed prevents an attacker from crafting rows whose hashes collide. */
const hashSeed = randomInt(2 ** 31);

/** Returns an upper bound on the working memory of `patchBetween`. */
export function patchWorkBytes(before: Rendered, after: Rendered): number {
  const indexBytes = 8 * (before.rowCount + after.rowCount) + 4 * tableSizeFor(before.rowCount);
  return indexBytes + 2 * after.line.length;
}

/**
 * Returns the patch as a line, or undefined if the columns differ or the patch is not shorter than
 * the full result.
 */
export function* patchBetween(before: Rendered, after: Rendered): Work<Buffer | undefined> {
  const headOf = ({ line, rowsStart }: Rendered): Buffer => line.subarray(0, rowsStart);
  if (!headOf(before).equals(headOf(after))) return undefined;
  const old = yield* RowIndex.of(before);
  const rows = yield* RowIndex.of(after);
  const firstWith = yield* firstRowsByHash(old.hashes);
  const patch = new PatchWriter(rows);
  /**
   * The offset between the two results at the last match: the matched row's position in the old
   * result minus its position in the new one.
   */
  let shift = 0;
  for (let row = 0; row < rows.count && patch.isShorter; ) {
    const first = firstWith(rows.hashes[row] as number);
    const { from, count } =
      first < 0 ? { from: 0, count: 0 } : longestMatch(old, rows, row, row + shift, first);
    const isWorthIt =
      count > 0 && (patch.continues(row, from) || rows.byteLength(row, count) >= minCopyBytes);
    if (isWorthIt) {
      // Compare the bytes to rule out a hash collision. Collisions are rare enough that we simply
      // fall back to the full result.
      if (!old.bytes(from, count).equals(rows.bytes(row, count))) return undefined;
      patch.copy(row, from, count);
      shift = from - row;
    }
    row += isWorthIt ? count : 1;
    if (isWorthIt || row % stepRows === 0) yield stepWork + count;
  }
  return patch.end();
}

/** Finds the longest run of old rows whose hashes match those of the new rows starting at `row`. */
function longestMatch(
  old: RowIndex,
  rows: RowIndex,
  row: number,
  expected: number,
  first: number,
): { from: number; count: number } {
  const best = { from: 0, count: 0 };
  const consider = (from: number): void => {
    const max = from < 0 ? 0 : Math.min(stepRows, old.count - from, rows.count - row);
    let count = 0;
    while (count < max && old.hashes[from + count] === rows.hashes[row + count]) count++;
    if (count <= best.count) return;
    best.from = from;
    best.count = count;
  };
  for (const distance of nearbyOffsets) consider(expected + distance);
  // Also try aligning the ends of the two results, since the rows after the last change form a
  // common suffix.
  consider(row + old.count - rows.count);
  consider(first);
  return best;
}

/**
 * The offset and hash of each row in a line. Typed arrays keep millions of rows off the JavaScript
 * heap.
 */
class RowIndex {
  readonly count: number;
  readonly hashes: Int32Array;
  readonly line: Buffer;
  /**
   * Each row's start offset, plus a final sentinel. Each row is followed by one byte of
   * punctuation.
   */
  readonly #starts: Uint32Array;
  #row = 0;
  #hash = hashSeed;
  #isInString = false;

  static *of(result: Rendered): Work<RowIndex> {
    const index = new RowIndex(result);
    const end = result.line.length - ']}'.length;
    for (let at = result.rowsStart; at < end; ) {
      at = index.#scan(at, Math.min(end, at + stepBytes));
      yield stepBytes;
    }
    return index;
  }

  private constructor({ line, rowCount, rowsStart }: Rendered) {
    this.count = rowCount;
    this.hashes = new Int32Array(rowCount);
    this.line = line;
    this.#starts = new Uint32Array(rowCount + 1);
    this.#starts[0] = rowsStart;
  }

  /** Returns the JSON of `count` rows, separated by commas. */
  bytes(row: number, count: number): Buffer {
    const start = this.#starts[row] as number;
    return this.line.subarray(start, start + this.byteLength(row, count));
  }

  byteLength(row: number, count: number): number {
    return (this.#starts[row + count] as number) - (this.#starts[row] as number) - 1;
  }

  /**
   * Scans part of the line, and returns the offset at which to resume. Values are never arrays, so
   * a closing bracket outside a string ends a row.
   */
  #scan(start: number, end: number): number {
    const { line } = this;
    let hash = this.#hash;
    let isInString = this.#isInString;
    let at = start;
    while (at < end) {
      const byte = line[at++] as number;
      hash = Math.imul(hash ^ byte, fnvPrime);
      if (byte === quote) isInString = !isInString;
      else if (byte === backslash) hash = Math.imul(hash ^ (line[at++] as number), fnvPrime);
      else if (byte === closingBracket && !isInString) {
        // Fold in the high bits, because the hash table uses only the low bits, which FNV mixes
        // poorly.
        this.hashes[this.#row++] = hash ^ (hash >>> 15);
        this.#starts[this.#row] = ++at;
        hash = hashSeed;
      }
    }
    this.#hash = hash;
    this.#isInString = isInString;
    return at;
  }
}

function tableSizeFor(rowCount: number): number {
  return 2 ** Math.ceil(Math.log2(2 * rowCount + 1));
}

/**
 * Builds a hash table, and returns a function that finds the first row with a given hash, or -1 if
 * there is none.
 */
function* firstRowsByHash(hashes: Int32Array): Work<(hash: number) => number> {
  const table = new Int32Array(tableSizeFor(hashes.length)).fill(-1);
  const mask = table.length - 1;
  const slotOf = (hash: number): number => {
    let slot = hash & mask;
    while (table[slot] !== -1 && hashes[table[slot] as number] !== hash) slot = (slot + 1) & mask;
    return slot;
  };
  for (let row = 0; row < hashes.length; row++) {
    const slot = slotOf(hashes[row] as number);
    if (table[slot] === -1) table[slot] = row;
    if (row % stepRows === 0) yield stepRows;
  }
  return (hash) => table[slotOf(hash)] as number;
}

/**
 * Writes the pieces of a patch. Rows that are not copied from the old result are included
 * literally.
 */
class PatchWriter {
  readonly #rows: RowIndex;
  readonly #buffer: Buffer;
  #length = 0;
  #separator = '';
  /**
   * The most recent range of rows to copy from the old result. It is not written to the patch yet,
   * because the next range may extend it.
   */
  #copy = { from: 0, count: 0 };
  /** The first new row that no piece covers yet. */
  #nextRow = 0;

  constructor(rows: RowIndex) {
    this.#rows = rows;
    this.#buffer = Buffer.allocUnsafe(rows.line.length);
    this.#write('{"patch":[');
  }

  /** Whether the patch is still shorter than the full result. */
  get isShorter(): boolean {
    return this.#length < this.#buffer.length;
  }

  /**
   * Returns true if copying old row `from` to new row `row` would merely extend the most recent
   * copied range.
   */
  continues(row: number, from: number): boolean {
    const { count, from: start } = this.#copy;
    return count > 0 && row === this.#nextRow && from === start + count;
  }

  /**
   * Records that the `count` new rows starting at `row` are a copy of the old rows starting at
   * `from`.
   */
  copy(row: number, from: number, count: number): void {
    if (!this.continues(row, from)) {
      this.#writeUpTo(row);
      this.#copy = { from, count: 0 };
    }
    this.#copy.count += count;
    this.#nextRow = row + count;
  }

  end(): Buffer | undefined {
    this.#writeUpTo(this.#rows.count);
    this.#write(']}');
    if (!this.isShorter) return undefined;
    // Copy the patch into a buffer of its own, so that caching it does not pin a larger one, such
    // as a slab of Node's pool.
    const line = Buffer.allocUnsafeSlow(this.#length);
    this.#buffer.copy(line);
    return line;
  }

  #writeUpTo(row: number): void {
    if (this.#copy.count > 0) this.#beginPiece(JSON.stringify(this.#copy));
    if (row === this.#nextRow) return;
    this.#beginPiece('{"rows":[');
    this.#write(this.#rows.bytes(this.#nextRow, row - this.#nextRow));
    this.#write(']}');
  }

  #beginPiece(text: string): void {
    this.#write(this.#separator + text);
    this.#separator = ',';
  }

  /** Truncates anything that does not fit, which leaves the buffer full and `isShorter` false. */
  #write(text: string | Buffer): void {
    if (!this.isShorter) return;
    this.#length +=
      typeof text === 'string'
        ? this.#buffer.write(text, this.#length, 'latin1')
        : text.copy(this.#buffer, this.#length);
  }
}
