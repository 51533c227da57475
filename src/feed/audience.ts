/** Readers hear of new records at most once in this time for each of them: a write to a socket costs much more than a line. */
const pauseForEachReaderMs = 0.1;
/** The most reads of the feed that subscribers share at a time. */
const mostShared = 32;

/**
 * The readers of one feed. They are shown new records together, up to the same index. So those that keep up read the same bytes, and share the
 * lines that the first of them has made.
 */
export class Audience<Shared> {
  /** Readers send no record with a higher index. */
  shownIndex = 0;
  readonly #end: () => number;
  readonly #wakers = new Set<() => void>();
  readonly #shared = new Map<string, Shared>();
  #shownAt = Number.NEGATIVE_INFINITY;
  #isDue = false;

  /** @param end the index up to which the feed is recorded */
  constructor(end: () => number) {
    this.#end = end;
  }

  get size(): number {
    return this.#wakers.size;
  }

  /** Calls `wake` whenever there may be something new. Returns the function with which the reader leaves. */
  join(wake: () => void): () => void {
    this.#wakers.add(wake);
    this.showSoon();
    return () => {
      this.#wakers.delete(wake);
      if (this.size === 0) this.#shared.clear();
    };
  }

  showSoon(): void {
    if (this.#isDue || this.size === 0) return;
    this.#isDue = true;
    const waitMs = this.#shownAt + this.size * pauseForEachReaderMs - performance.now();
    if (waitMs < 1) queueMicrotask(() => this.#show());
    else setTimeout(() => this.#show(), waitMs).unref();
  }

  /** The result of `make`, which runs once for all readers with the same key until the next records are shown. */
  share(key: string, make: () => Shared): Shared {
    if (this.size === 1) return make();
    let shared = this.#shared.get(key);
    if (shared === undefined) {
      if (this.#shared.size >= mostShared) this.#shared.clear();
      shared = make();
      this.#shared.set(key, shared);
    }
    return shared;
  }

  #show(): void {
    this.#isDue = false;
    this.#shownAt = performance.now();
    this.shownIndex = this.#end();
    this.#shared.clear();
    for (const wake of this.#wakers) wake();
  }
}
