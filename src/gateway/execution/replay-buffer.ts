import type { RecordedStatement } from '../../sql/thread/messages.ts';

/**
 * Once the buffer exceeds this size, the transaction moves to an SQL thread before its next
 * statement.
 */
const maxBytes = 16 * 1024 * 1024;

/** The approximate memory overhead per statement, in addition to its SQL and parameters. */
const overheadBytes = 500;

/**
 * The sizes of the blocks that hold copied parameters. A transaction's first block has `first`
 * bytes, and each later block doubles in size, up to a maximum of `max` bytes.
 */
const blockBytes = { first: 2048, max: 64 * 1024 } as const;

/** A buffer may grow to this size however short memory is, so that small transactions are unaffected. */
const minBytes = 16 * 1024;

const nothing = Buffer.alloc(0);

/** The memory that the replay buffers of all sessions share. */
export interface ReplayMemory {
  readonly limitBytes: number;
  heldBytes: number;
}

/**
 * Records the statements of an open explicit transaction, so that they can be replayed to move it
 * to an SQL thread or to validate it.
 */
export class ReplayBuffer {
  readonly #memory: ReplayMemory;
  #texts: RecordedStatement[] = [];
  /** The last statement that `dropChecks` would keep. */
  #lastKept: RecordedStatement | undefined;
  #bytes = 0;
  #isFull = false;
  /**
   * The block from which `copyOf` currently allocates its copies. The bytes from offset `#used`
   * onward are free.
   */
  #block = nothing;
  #used = 0;

  constructor(memory: ReplayMemory) {
    this.#memory = memory;
  }

  /**
   * The statements recorded so far. Reads that precede the first write depend only on the snapshot
   * and need no replay, so they are recorded only for validation.
   */
  get texts(): readonly RecordedStatement[] {
    return this.#texts;
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  /**
   * Announces further statements. If they will not fit, the buffer counts as full at once, because
   * the earlier a transaction moves, the less it has to replay.
   */
  expect(count: number, valueBytes: number): void {
    this.#isFull ||= !this.#hasRoomFor(count * overheadBytes + valueBytes);
  }

  #hasRoomFor(moreBytes: number): boolean {
    const { heldBytes, limitBytes } = this.#memory;
    const bytes = this.#bytes + moreBytes;
    return bytes <= minBytes || (bytes <= maxBytes && heldBytes + moreBytes <= limitBytes);
  }

  #resize(bytes: number): void {
    this.#memory.heldBytes += bytes - this.#bytes;
    this.#bytes = bytes;
  }

  /**
   * Copies a statement's parameters so that they can be passed to `add`. A copy is needed because
   * the main thread reuses request buffers. Copies are carved out of shared blocks, since
   * allocating each one separately would be slow.
   */
  copyOf(bytes: Uint8Array): Uint8Array {
    if (bytes.length === 0) return nothing;
    if (bytes.length > blockBytes.first / 2) return new Uint8Array(bytes);
    if (this.#used + bytes.length > this.#block.length) {
      const size = Math.min(blockBytes.max, Math.max(blockBytes.first, 2 * this.#block.length));
      this.#block = Buffer.allocUnsafe(size);
      this.#used = 0;
    }
    const copy = this.#block.subarray(this.#used, this.#used + bytes.length);
    copy.set(bytes);
    this.#used += bytes.length;
    return copy;
  }

  /** Records a statement of the transaction, including the statement that began it. */
  add(text: RecordedStatement): void {
    this.#texts.push(text);
    if (!text.isCheck) this.#lastKept = text;
    this.#resize(this.#bytes + bytesOf(text));
    this.#isFull ||= !this.#hasRoomFor(0);
  }

  /**
   * Records which tables a query has read. A replay needs that even if it leaves the query out,
   * because it decides what a later DROP TABLE does.
   */
  addQueried(tables: readonly string[]): void {
    if (this.#lastKept === undefined) return;
    this.#lastKept.queriedNext ??= new Set();
    for (const table of tables) this.#lastKept.queriedNext.add(table);
  }

  /** Drops the statements that were recorded only for validation. */
  dropChecks(): void {
    if (!this.#texts.some(({ isCheck }) => isCheck)) return;
    this.#texts = this.#texts.filter(({ isCheck }) => !isCheck);
    this.#resize(this.#texts.reduce((sum, text) => sum + bytesOf(text), 0));
    this.#isFull = !this.#hasRoomFor(0);
  }

  /** Empties the buffer when the transaction ends. */
  clear(): void {
    if (this.#bytes === 0) return;
    this.#texts = [];
    this.#lastKept = undefined;
    this.#resize(0);
    this.#isFull = false;
    this.#block = nothing;
    this.#used = 0;
  }
}

function bytesOf({ sql, values }: RecordedStatement): number {
  return sql.length + values.length + overheadBytes;
}
