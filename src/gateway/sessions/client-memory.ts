import type { Clock } from '../../base/clock.ts';

/** A client on whose behalf the server holds memory. */
export interface MemoryHolder {
  readonly memory: MemoryShare;
  /** Frees memory by failing the client's pending request or closing its connection. */
  freeMemory(): void;
}

/**
 * Tracks the memory that the server holds for all clients: partial messages, pending requests,
 * prepared statements and unread responses. When the limit is reached, the largest consumer is
 * forced to free its memory, so that one client cannot starve the others.
 */
export class ClientMemory {
  readonly limitBytes: number;
  readonly #clock: Clock;
  readonly #sessions: Iterable<MemoryHolder>;
  readonly #others = new Set<MemoryHolder>();
  readonly #onFull: (heldBytes: number) => void;
  #heldBytes = 0;
  #relieving = false;

  /**
   * @param sessions all clients of the dqlite protocol
   * @param onFull called when a client is forced to free memory, with the number of bytes that it
   * held
   */
  constructor(
    limitBytes: number,
    clock: Clock,
    sessions: Iterable<MemoryHolder>,
    onFull: (heldBytes: number) => void,
  ) {
    this.limitBytes = limitBytes;
    this.#clock = clock;
    this.#sessions = sessions;
    this.#onFull = onFull;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Registers a holder that is not a session, such as an HTTP request. */
  add(holder: MemoryHolder): void {
    this.#others.add(holder);
  }

  delete(holder: MemoryHolder): void {
    this.#others.delete(holder);
  }

  /**
   * Adds `bytes`, which may be negative, to the total when the memory held for one client changes.
   */
  change(bytes: number): void {
    this.#heldBytes += bytes;
    if (bytes > 0 && this.#heldBytes > this.limitBytes) this.#scheduleEviction();
  }

  /** Returns true if every client other than the owner of `share` holds less than `bytes`. */
  isLargestHolder(share: MemoryShare, bytes: number): boolean {
    for (const { memory } of this.#holders()) {
      if (memory !== share && memory.heldBytes >= bytes) return false;
    }
    return true;
  }

  /**
   * Schedules the eviction of the client that holds the most memory. It is deferred to the next
   * event loop turn, because `freeMemory` runs other sessions' code and the caller is in the middle
   * of a request.
   */
  #scheduleEviction(): void {
    if (this.#relieving) return;
    this.#relieving = true;
    this.#clock.nextTurn(() => {
      this.#relieving = false;
      const most = this.#heldBytes > this.limitBytes ? this.#holderOfMost() : undefined;
      if (most === undefined) return;
      this.#onFull(most.memory.heldBytes);
      most.freeMemory();
      if (this.#heldBytes > this.limitBytes) this.#scheduleEviction();
    });
  }

  *#holders(): Generator<MemoryHolder> {
    yield* this.#sessions;
    yield* this.#others;
  }

  #holderOfMost(): MemoryHolder | undefined {
    let most: MemoryHolder | undefined;
    for (const holder of this.#holders()) {
      if (holder.memory.heldBytes > (most?.memory.heldBytes ?? 0)) most = holder;
    }
    return most;
  }
}

/** The memory that the server holds for one client. */
export class MemoryShare {
  readonly #memory: ClientMemory;
  #heldBytes = 0;

  constructor(memory: ClientMemory) {
    this.#memory = memory;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Sets the number of bytes currently held for the client. */
  hold(bytes: number): void {
    const change = bytes - this.#heldBytes;
    if (change === 0) return;
    this.#heldBytes = bytes;
    this.#memory.change(change);
  }

  /**
   * Returns true if the client may allocate another `bytes` bytes, either because there is room or
   * because another client holds more and would be evicted instead.
   */
  mayTake(bytes: number): boolean {
    const memory = this.#memory;
    if (memory.heldBytes + bytes <= memory.limitBytes) return true;
    return !memory.isLargestHolder(this, this.#heldBytes + bytes);
  }
}
