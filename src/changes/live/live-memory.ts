/** A cached result that can be recomputed by rerunning its query. */
export interface Evictable {
  /**
   * The benefit of evicting this result: the number of bytes that `evict` would free, divided by
   * the number of subscribers that use the result.
   */
  readonly evictionGain: number;
  evict(): void;
}

/**
 * The fraction of the limit that large results may not use, so that small queries can always run.
 */
const reservedShare = 1 / 8;
/** Allocations up to this size may use the reserved memory. */
const smallShareBytes = 128 * 1024;
/**
 * When results must be evicted, this additional fraction of the memory limit is freed beyond what
 * is needed, so that evictions are rare.
 */
const slackShare = 1 / 32;

/**
 * Returns the size of the largest allocation that fits within the limit when no other memory is in
 * use.
 */
export function maxShareBytes(limitBytes: number): number {
  return Math.floor(limitBytes * (1 - reservedShare));
}

/**
 * Thrown when running queries and unread results have exhausted --max-live-memory. A retry may
 * succeed.
 */
export class LiveMemoryFull extends Error {
  override readonly name = 'LiveMemoryFull';

  constructor() {
    super('the memory for live queries is exhausted: try again, or see --max-live-memory');
  }
}

/**
 * Charges live query results to --max-live-memory while they are being built, cached or sent. This
 * budget is separate from --max-client-memory, so live queries cannot take memory from other
 * clients.
 */
export class LiveMemory {
  readonly evictables = new Set<Evictable>();
  readonly #limitBytes: number;
  readonly #counts: { memoryBytes: number };

  /** @param counts tracks the bytes in use, for the metrics */
  constructor(limitBytes: number, counts: { memoryBytes: number }) {
    this.#limitBytes = limitBytes;
    this.#counts = counts;
  }

  /**
   * Resizes an allocation, evicting cached results if necessary. Returns false if there is not
   * enough memory.
   */
  resize(fromBytes: number, toBytes: number): boolean {
    const counts = this.#counts;
    const moreBytes = toBytes - fromBytes;
    const limitBytes =
      toBytes > smallShareBytes ? maxShareBytes(this.#limitBytes) : this.#limitBytes;
    if (moreBytes > 0 && counts.memoryBytes + moreBytes > limitBytes) {
      if (toBytes > limitBytes) return false;
      this.#evictDownTo(limitBytes * (1 - slackShare) - moreBytes);
      if (counts.memoryBytes + moreBytes > limitBytes) return false;
    }
    counts.memoryBytes += moreBytes;
    return true;
  }

  #evictDownTo(bytes: number): void {
    const candidates = [...this.evictables]
      .filter(({ evictionGain }) => evictionGain > 0)
      .sort((a, b) => b.evictionGain - a.evictionGain);
    for (const candidate of candidates) {
      if (this.#counts.memoryBytes <= bytes) return;
      candidate.evict();
    }
  }
}

/**
 * A reference-counted reservation of `LiveMemory`, which is freed when its last user releases it.
 */
export class LiveShare {
  readonly #memory: LiveMemory;
  #bytes = 0;
  #users = 1;

  constructor(memory: LiveMemory) {
    this.#memory = memory;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Whether the share has more than one reference, so that a single `release` would not free it.
   */
  get hasOtherUsers(): boolean {
    return this.#users > 1;
  }

  /**
   * Returns false and leaves the size unchanged if there is not enough memory. Shrinking always
   * succeeds.
   */
  resize(bytes: number): boolean {
    if (!this.#memory.resize(this.#bytes, bytes)) return false;
    this.#bytes = bytes;
    return true;
  }

  retain(): void {
    this.#users++;
  }

  release(): void {
    if (--this.#users === 0) this.resize(0);
  }
}
