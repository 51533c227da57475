/** A result that is kept only to save work, and can be made again by running its query. */
export interface Evictable {
  /** How many bytes `evict` would free for each subscriber that profits from them. */
  readonly evictionGain: number;
  evict(): void;
}

/** Large results must leave this part of the limit free, so that small queries always work. */
const RESERVED_SHARE = 1 / 8;
/** Shares up to this size may use the reserve. */
const SMALL_SHARE_BYTES = 128 * 1024;
/** An eviction frees this part of the limit more than it must, so that evictions are rare. */
const SLACK_SHARE = 1 / 32;

/** The largest share that fits into a limit when nothing else is held. */
export function largestShareBytes(limitBytes: number): number {
  return Math.floor(limitBytes * (1 - RESERVED_SHARE));
}

/** Running queries and unread results have used up --max-live-memory. A later attempt may succeed. */
export class LiveMemoryFull extends Error {
  override readonly name = 'LiveMemoryFull';

  constructor() {
    super('the memory for live queries is used up: try again, or see --max-live-memory');
  }
}

/**
 * Counts the results of live queries against --max-live-memory: those that are being built, kept
 * and sent. The budget is separate from --max-client-memory, so no other client pays for them.
 */
export class LiveMemory {
  readonly evictables = new Set<Evictable>();
  readonly #limitBytes: number;
  readonly #counts: { memoryBytes: number };

  /** @param counts holds the bytes in use, for the metrics */
  constructor(limitBytes: number, counts: { memoryBytes: number }) {
    this.#limitBytes = limitBytes;
    this.#counts = counts;
  }

  /** Changes the size of a share, and evicts kept results if necessary. Returns false if there is no room. */
  resize(fromBytes: number, toBytes: number): boolean {
    const counts = this.#counts;
    const moreBytes = toBytes - fromBytes;
    const limitBytes =
      toBytes > SMALL_SHARE_BYTES ? largestShareBytes(this.#limitBytes) : this.#limitBytes;
    if (moreBytes > 0 && counts.memoryBytes + moreBytes > limitBytes) {
      if (toBytes > limitBytes) return false;
      this.#evictDownTo(limitBytes * (1 - SLACK_SHARE) - moreBytes);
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

/** A part of the memory for live queries. It is freed when its last user has released it. */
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

  /** Whether one `release` would not free the memory. */
  get hasOtherUsers(): boolean {
    return this.#users > 1;
  }

  /** Returns false, and keeps its size, if there is no room. Shrinking always succeeds. */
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
