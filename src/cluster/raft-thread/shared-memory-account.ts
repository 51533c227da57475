/** How long V8 may not know of new memory. */
const reportAfterMs = 50;

/**
 * Tells V8 how much shared memory the objects of this thread keep alive. V8 does not count this memory by itself. The
 * entries of the log are small objects that keep much shared memory alive. So V8 would collect too late, and tens of
 * megabytes of garbage a second would pile up.
 *
 * While V8 collects garbage, it works for up to 10 ms each time it hears of more memory, and everybody waits. So it hears of many pieces
 * together.
 */
export class SharedMemoryAccount {
  readonly #adjust: (bytes: number) => void;
  readonly #known = new WeakSet<SharedArrayBuffer>();
  readonly #collected: FinalizationRegistry<number>;
  #unreported = 0;
  #isDue = false;

  /** @param adjust tells V8 how many bytes there are more. Negative: less. */
  constructor(adjust: (bytes: number) => void) {
    this.#adjust = adjust;
    this.#collected = new FinalizationRegistry((bytes) => this.#count(-bytes));
  }

  /** Counts `memory` until it is collected. Further calls with the same object do nothing. */
  add(memory: SharedArrayBuffer): void {
    if (this.#known.has(memory)) return;
    this.#known.add(memory);
    this.#collected.register(memory, memory.byteLength);
    this.#count(memory.byteLength);
  }

  #count(bytes: number): void {
    this.#unreported += bytes;
    if (this.#isDue) return;
    this.#isDue = true;
    setTimeout(() => this.#report(), reportAfterMs).unref();
  }

  #report(): void {
    const bytes = this.#unreported;
    this.#isDue = false;
    this.#unreported = 0;
    this.#adjust(bytes);
  }
}
