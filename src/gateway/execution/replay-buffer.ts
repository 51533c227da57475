import type { RepeatedText } from '../../sql/thread/messages.ts';

/** When the statements take more memory, the transaction moves to an SQL thread before the next one. */
const maxBytes = 16 * 1024 * 1024;

/** What each statement takes beside its text and its parameters, roughly. */
const overheadBytes = 500;

/** The memory for the parameters of the first statements. Later blocks grow with the transaction, up to the second size. */
const blockBytes = { first: 2048, most: 64 * 1024 } as const;

const nothing = new Uint8Array(0);

/**
 * Remembers the statements of an open explicit transaction, so that they can run again on an SQL thread when one of the next
 * statements takes too long.
 */
export class ReplayBuffer {
  #texts: RepeatedText[] = [];
  #bytes = 0;
  #hasWritten = false;
  /** Memory for copies, which is free from `#used` on. */
  #block = nothing;
  #used = 0;

  /** The statements so far. Reads before the first write have seen only the version, so they are only there as checks of a concurrent transaction. */
  get texts(): readonly RepeatedText[] {
    return this.#texts;
  }

  /** A statement of the transaction may have changed something. */
  get hasWritten(): boolean {
    return this.#hasWritten;
  }

  get isFull(): boolean {
    return this.#bytes > maxBytes;
  }

  /** Memory of all statements. */
  get bytes(): number {
    return this.#bytes;
  }

  /** A copy of parameters for `add`: the main thread reuses the memory of requests. Copies share blocks, because each allocation is slow. */
  copyOf(bytes: Uint8Array): Uint8Array {
    if (bytes.length === 0) return nothing;
    if (bytes.length > blockBytes.first / 2) return new Uint8Array(bytes);
    if (this.#used + bytes.length > this.#block.length) {
      const size = Math.min(blockBytes.most, Math.max(blockBytes.first, 2 * this.#block.length));
      this.#block = new Uint8Array(size);
      this.#used = 0;
    }
    const copy = this.#block.subarray(this.#used, this.#used + bytes.length);
    copy.set(bytes);
    this.#used += bytes.length;
    return copy;
  }

  /** A statement has run in the transaction, or has begun it. */
  add(text: RepeatedText, writes: boolean): void {
    this.#hasWritten ||= writes;
    this.#texts.push(text);
    this.#bytes += bytesOf(text);
  }

  /** Forgets the statements that only check a newer version. */
  dropChecks(): void {
    this.#texts = this.#texts.filter(({ isCheck }) => !isCheck);
    this.#bytes = this.#texts.reduce((sum, text) => sum + bytesOf(text), 0);
  }

  /** No transaction is open any more. */
  clear(): void {
    if (this.#bytes === 0) return;
    this.#texts = [];
    this.#hasWritten = false;
    this.#bytes = 0;
    this.#block = nothing;
    this.#used = 0;
  }
}

function bytesOf({ sql, values }: RepeatedText): number {
  return sql.length + values.length + overheadBytes;
}
