/** Passes on the chunks of a snapshot until the store is closed, and remembers whether they could not be read. */
export class WatchedSource implements AsyncIterable<Uint8Array> {
  /** Not the disk is to blame when the snapshot cannot be written. */
  failed = false;
  readonly #chunks: AsyncIterable<Uint8Array>;
  readonly #isClosed: () => boolean;

  constructor(chunks: AsyncIterable<Uint8Array>, isClosed: () => boolean) {
    this.#chunks = chunks;
    this.#isClosed = isClosed;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    try {
      for await (const chunk of this.#chunks) {
        if (this.#isClosed()) throw new Error('the store is closed');
        yield chunk;
      }
    } catch (error) {
      this.failed = true;
      throw error;
    }
  }
}
