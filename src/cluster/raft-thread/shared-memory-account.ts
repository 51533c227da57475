/** The maximum delay before new memory is reported to V8. */
const reportAfterMs = 50;

/**
 * Reports to V8 how much shared memory this thread's objects keep alive, which V8 does not track on
 * its own. Log entries are small objects that retain a lot of shared memory, so V8 would otherwise
 * collect too late, and garbage would pile up at tens of megabytes per second.
 *
 * Reports are batched, because a report made during garbage collection can block the thread for up
 * to 10 ms.
 */
export class SharedMemoryAccount {
  readonly #adjust: (bytes: number) => void;
  readonly #known = new WeakSet<SharedArrayBuffer>();
  readonly #collected: FinalizationRegistry<number>;
  #unreported = 0;
  #isDue = false;

  /** @param adjust reports the change in bytes to V8, which is negative if memory was freed */
  constructor(adjust: (bytes: number) => void) {
    this.#adjust = adjust;
    this.#collected = new FinalizationRegistry((bytes) => this.#count(-bytes));
  }

  /**
   * Accounts for `memory` until it is garbage-collected. Repeated calls with the same object have
   * no effect.
   */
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
