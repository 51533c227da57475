/**
 * The part of the log that a start has to apply again, because no checkpoint has it. It grows when the process is killed again and again before a
 * checkpoint ends. So writers wait after a start while this part is too long: each start does a limited amount of work, whatever has happened before.
 *
 * Later nobody waits for this reason: then the server has all the time for its checkpoints.
 */
export class RepeatedLog {
  readonly #mostBytes: number;
  #bytes = 0;
  #storedBytes = 0;
  #isOver = false;

  /** @param mostBytes writers wait while there is more */
  constructor(mostBytes: number) {
    this.#mostBytes = mostBytes;
  }

  /** The start has applied an entry of this size. Pages that it leaves in the log do not count. */
  add(bytes: number): void {
    if (!this.#isOver) this.#bytes += bytes;
  }

  /** Everything so far, for `stored`. */
  get bytes(): number {
    return this.#bytes;
  }

  /** A checkpoint has what `bytes` was when it began. */
  stored(bytes: number): void {
    this.#storedBytes = Math.max(this.#storedBytes, bytes);
  }

  /** The server has started. */
  end(): void {
    this.#isOver = true;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  get isTooLong(): boolean {
    return this.#bytes - this.#storedBytes > this.#mostBytes;
  }
}
