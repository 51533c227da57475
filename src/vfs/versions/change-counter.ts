export interface Counter {
  next(): number;
}

/**
 * Gives each version of a database a number of its own. SQLite's pager reads this number as the change counter on page 1.
 *
 * When the counter has not changed since the last transaction, the pager keeps the pages in its cache. So two versions must
 * never have the same number. The counter that is stored in page 1 does not guarantee that: when speculative transactions are
 * dropped, other transactions use the same stored counters again. Therefore the VFS never shows the stored counter.
 *
 * The number has 32 bits. It starts again at 0 after 2^32 transactions, as SQLite's own counter does.
 */
export class ChangeCounter implements Counter {
  #last = 0;

  /**
   * The number for the next version: one more than that of the head. The pager of the writer has already written the same
   * number to its own page 1, so it can keep its cache, too.
   */
  next(): number {
    this.#last = (this.#last + 1) >>> 0;
    return this.#last;
  }
}
