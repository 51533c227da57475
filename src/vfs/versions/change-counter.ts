export interface Counter {
  next(): number;
}

/**
 * Gives each version of a database a unique number, which SQLite's pager reads as the change
 * counter on page 1.
 *
 * The pager keeps its cache if the counter is unchanged since its last transaction, so no two
 * versions may have the same number. The counter stored in page 1 does not guarantee that, because
 * after speculative transactions are dropped, later transactions reuse the same stored values. The
 * VFS therefore never exposes the stored counter.
 *
 * Like SQLite's own counter, the number has 32 bits and wraps around after 2^32 transactions.
 */
export class ChangeCounter implements Counter {
  #last = 0;

  /**
   * Returns the change counter for the next version, which is one more than that of the newest
   * version. SQLite increments the counter in the same way when it commits, so the connection that
   * wrote the version finds the value that it expects and keeps its page cache.
   */
  next(): number {
    this.#last = (this.#last + 1) >>> 0;
    return this.#last;
  }
}
