/** What a client has got of the rows of one statement. */
export interface SeenRows {
  readonly rowCount: number;
  /** The client has got the last row. */
  readonly isWhole: boolean;
  /** 53 bits that depend on every byte of the messages. */
  readonly digest: number;
}

/**
 * Sums up the messages with the rows of one statement, to tell whether the statement gives the same rows when it runs again. It
 * finds accidents, and is no defence against somebody who makes up collisions in their own transaction.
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

  /** Adds the message from `start` to `end`, which consists of words of 8 bytes. */
  add(view: DataView, start: number, end: number, rowCount: number, isLast: boolean): void {
    let low = this.#low;
    let high = this.#high;
    // Each round can be undone, so a difference in one word is never lost.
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
