/** A summary of the rows that a client has received from one statement. */
export interface SeenRows {
  readonly rowCount: number;
  /** Whether the client has received the last row. */
  readonly isWhole: boolean;
  /** A 53-bit hash of the ROWS messages that carried those rows. */
  readonly digest: number;
}

/**
 * Hashes the ROWS messages of one statement, to check that it returns the same rows when it is
 * executed again. The hash is not cryptographic: it detects accidental differences, not collisions
 * that a client crafts in its own transaction.
 */
export class RowDigest {
  #rowCount = 0;
  #isWhole = false;
  #low = 0;
  #high = 0;

  get seen(): SeenRows {
    const digest = (this.#high >>> 11) * 2 ** 32 + (this.#low >>> 0);
    return { rowCount: this.#rowCount, isWhole: this.#isWhole, digest };
  }

  reset(): void {
    this.#rowCount = 0;
    this.#isWhole = false;
    this.#low = 0;
    this.#high = 0;
  }

  /** Hashes the message between `start` and `end`, which must be a whole number of 8-byte words. */
  add(view: DataView, start: number, end: number, rowCount: number, isLast: boolean): void {
    let low = this.#low;
    let high = this.#high;
    // Each iteration of this loop is invertible, so two inputs that differ in a single word always
    // produce different states.
    for (let at = start; at < end; at += 8) {
      low = Math.imul(low ^ view.getInt32(at, true), 0x9e37_79b1);
      high = Math.imul(high ^ view.getInt32(at + 4, true), 0x85eb_ca77);
      low = (((low << 13) | (low >>> 19)) + high) | 0;
      high = (((high << 17) | (high >>> 15)) + low) | 0;
    }
    this.#low = low;
    this.#high = high;
    this.#rowCount += rowCount;
    this.#isWhole = isLast;
  }
}
