/**
 * The minimum interval between notifications of new records is this many milliseconds per connected
 * reader. A socket write costs much more than rendering a line, so with many readers it pays to
 * wait longer and send more lines per write.
 */
const pauseForEachReaderMs = 0.1;
/**
 * The maximum number of rendered batches of lines that are cached for other readers to reuse (see
 * `share`).
 */
const maxSharedBatches = 32;

/**
 * The clients that are reading one change feed. New records are published to all of them together,
 * up to the same log index. Readers that keep up therefore read the same bytes, and can share the
 * output that the first of them renders.
 */
export class Audience<Shared> {
  /** The highest log index that readers may send to their clients. */
  publishedIndex = 0;
  readonly #end: () => number;
  /** The wakers and shared batches exist only while there are readers, which most feeds lack. */
  #wakers: Set<() => void> | undefined;
  #shared: Map<string, Shared> | undefined;
  #shownAt = Number.NEGATIVE_INFINITY;
  #isDue = false;

  /** @param end returns the index up to which the feed has been recorded */
  constructor(end: () => number) {
    this.#end = end;
  }

  get size(): number {
    return this.#wakers?.size ?? 0;
  }

  /**
   * Registers a reader. `wake` is called whenever there may be new records. Returns a function that
   * unregisters the reader.
   */
  join(wake: () => void): () => void {
    this.#wakers ??= new Set();
    this.#wakers.add(wake);
    this.publishSoon();
    return () => {
      this.#wakers?.delete(wake);
      if (this.size > 0) return;
      this.#wakers = undefined;
      this.#shared = undefined;
    };
  }

  publishSoon(): void {
    if (this.#isDue || this.size === 0) return;
    this.#isDue = true;
    const waitMs = this.#shownAt + this.size * pauseForEachReaderMs - performance.now();
    if (waitMs < 1) queueMicrotask(() => this.#publish());
    else setTimeout(() => this.#publish(), waitMs).unref();
  }

  /**
   * Returns the result of `make`, cached under `key` for all readers until new records are
   * published.
   */
  share(key: string, make: () => Shared): Shared {
    if (this.size <= 1) return make();
    this.#shared ??= new Map();
    let shared = this.#shared.get(key);
    if (shared === undefined) {
      if (this.#shared.size >= maxSharedBatches) this.#shared.clear();
      shared = make();
      this.#shared.set(key, shared);
    }
    return shared;
  }

  #publish(): void {
    this.#isDue = false;
    this.#shownAt = performance.now();
    this.publishedIndex = this.#end();
    this.#shared?.clear();
    for (const wake of this.#wakers ?? []) wake();
  }
}
