/**
 * Tracks how many bytes of the log had to be replayed at startup because no checkpoint covered
 * them. That backlog grows if the process is repeatedly killed before a checkpoint completes. If it
 * becomes too large, writers must wait for a checkpoint after startup, which bounds the work of the
 * next restart.
 *
 * Entries written after startup do not count, because a running server has plenty of time for
 * checkpoints.
 */
export class ReplayedLog {
  readonly #maxBytes: number;
  #bytes = 0;
  #storedBytes = 0;
  #isOver = false;

  /**
   * @param maxBytes the limit on log bytes that were replayed at startup and are not covered by a
   * checkpoint yet. Above it, writers must wait for a checkpoint
   */
  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /**
   * Adds the size of a log entry that was replayed at startup. It is not called for the entries of
   * large transactions, whose pages stay in the on-disk log instead of being loaded.
   */
  add(bytes: number): void {
    if (!this.#isOver) this.#bytes += bytes;
  }

  /**
   * The total size of the log entries replayed so far. Read it when a checkpoint starts, and pass
   * it to `stored` when that checkpoint completes.
   */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Records that a checkpoint has completed, so that a restart would no longer replay the first
   * `bytes` bytes. Pass the value that the `bytes` getter had when the checkpoint started.
   */
  stored(bytes: number): void {
    this.#storedBytes = Math.max(this.#storedBytes, bytes);
  }

  /** Marks the end of startup. */
  end(): void {
    this.#isOver = true;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  get isTooLong(): boolean {
    return this.#bytes - this.#storedBytes > this.#maxBytes;
  }
}
