/** Buffers an incoming snapshot between the connection and the disk. */
export class SnapshotInflow implements AsyncIterable<Uint8Array> {
  readonly #taken: () => void;
  #chunks: Uint8Array[] = [];
  #queuedBytes = 0;
  #ended = false;
  #error: Error | undefined;
  #wake: () => void = () => {};

  /** @param taken called whenever the reader has drained the queue */
  constructor(taken: () => void) {
    this.#taken = taken;
  }

  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  push(bytes: Uint8Array): void {
    this.#chunks.push(bytes);
    this.#queuedBytes += bytes.length;
    this.#wake();
  }

  /** Signals that the whole snapshot has arrived. */
  end(): void {
    this.#ended = true;
    this.#wake();
  }

  /** Aborts the transfer. The reader's loop throws `error`. */
  fail(error: Error): void {
    this.#error = error;
    this.#wake();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    for (;;) {
      if (this.#error !== undefined) throw this.#error;
      const chunks = this.#chunks;
      this.#chunks = [];
      this.#queuedBytes = 0;
      if (chunks.length > 0) this.#taken();
      yield* chunks;
      if (this.#chunks.length > 0 || this.#error !== undefined) continue;
      if (this.#ended) return;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }
}
