import type { Clock } from '../../base/clock.ts';
import { sleep } from '../../base/sleep.ts';
import { Upload, UploadQueue, uploadBytes } from './upload-queue.ts';

/** How long a client may sit on memory that others are waiting for. */
export const hoardingMs = 15_000;
/**
 * With pacing, the multiple of the limit at which clients are evicted at once. The size of a row is
 * unknown until it has been produced, so each SQL thread can overshoot the limit.
 */
const overshootFactor = 3;
/** The most that one client adds to `cappedUnsentBytes`, so that a few cannot delay everyone. */
const maxUnsentBytes = 2 * 1024 ** 2;

/** How often delayed work checks whether other clients have read their rows. */
export const unsentPollMs = 25;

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
 *
 * Under a memory limit, an ordinary burst would reach this limit, so clients are *paced*: large
 * requests queue, long reads wait for earlier rows to be sent, and buffered results move to disk.
 * Eviction is then a last resort.
 */
export class ClientMemory {
  readonly limitBytes: number;
  /** The total of `MemoryShare.setUnsent`, in full and up to `maxUnsentBytes` per client. */
  unsentBytes = 0;
  cappedUnsentBytes = 0;
  readonly #clock: Clock;
  readonly #sessions: Iterable<MemoryHolder>;
  readonly #others = new Set<MemoryHolder>();
  readonly #onFull: (heldBytes: number) => void;
  #heldBytes = 0;
  #relieving = false;
  readonly #pacingBytes: number;
  /** Holders of a write lock have their own queue, as those in the other may be waiting for them. */
  readonly #uploads: { readonly usual: UploadQueue; readonly locking: UploadQueue } | undefined;
  #watchesLargestHolders = false;

  /**
   * @param sessions all clients of the dqlite protocol
   * @param onFull called when a client is forced to free memory, with the number of bytes that it
   * held
   * @param pacingBytes see `GatewayDependencies.clientPacingBytes`
   */
  constructor(
    limitBytes: number,
    clock: Clock,
    sessions: Iterable<MemoryHolder>,
    onFull: (heldBytes: number) => void,
    pacingBytes?: number,
  ) {
    this.#pacingBytes = pacingBytes ?? Number.POSITIVE_INFINITY;
    const queue = (): UploadQueue => new UploadQueue(clock, this.#pacingBytes);
    this.#uploads = pacingBytes === undefined ? undefined : { usual: queue(), locking: queue() };
    this.limitBytes = limitBytes;
    this.#clock = clock;
    this.#sessions = sessions;
    this.#onFull = onFull;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  get isPaced(): boolean {
    return this.#uploads !== undefined;
  }

  /** Whether buffered results should move to disk. */
  get isScarce(): boolean {
    return this.#heldBytes > this.#pacingBytes / 2;
  }

  /** How many more bytes of rows may wait for their clients. */
  get roomForRowsBytes(): number {
    return this.#pacingBytes - this.unsentBytes;
  }

  /** Queues a large request (see `Upload`). Returns undefined if clients are not paced. */
  upload(
    sizeBytes: number | undefined,
    holdsLock: boolean,
    resume: () => void,
  ): Upload | undefined {
    const queue = holdsLock ? this.#uploads?.locking : this.#uploads?.usual;
    return queue && new Upload(queue, sizeBytes, resume);
  }

  /**
   * Returns true if a long read must not start yet. Clients that keep it waiting for `hoardingMs`
   * without making progress are evicted.
   */
  delaysRead(): boolean {
    if (!this.#isBackedUp()) return false;
    if (this.#watchesLargestHolders) return true;
    this.#watchesLargestHolders = true;
    for (const { memory } of this.#holders()) memory.isStalled = true;
    this.#clock.after(hoardingMs, () => this.#evictLargestHolders());
    return true;
  }

  /**
   * Like `delaysRead`, for any new SQL request, since the main thread can produce fairly large rows
   * too. Only unsent rows count here, because they drain without any statement having to run.
   */
  delaysRequest(): boolean {
    return this.cappedUnsentBytes > this.#pacingBytes && this.delaysRead();
  }

  /** Resolves once `delaysRead` returns false. */
  async untilReadsMayStart(): Promise<void> {
    while (this.delaysRead()) {
      await sleep(this.#clock, unsentPollMs);
    }
  }

  #isBackedUp(): boolean {
    return this.roomForRowsBytes < 0 || this.#isFull();
  }

  /** Admitted uploads don't count, because they may be the very reads that are waiting. */
  #isFull(): boolean {
    if (this.#uploads === undefined) return false;
    const { locking, usual } = this.#uploads;
    return this.#heldBytes - usual.reservedBytes - locking.reservedBytes > this.limitBytes;
  }

  #evictLargestHolders(): void {
    this.#watchesLargestHolders = false;
    const stalled = [...this.#holders()].filter(({ memory }) => memory.isStalled);
    // Below the limit, only unsent rows delay anyone.
    const isFull = this.#isFull();
    const sizeOf = ({ memory }: MemoryHolder): number =>
      isFull ? memory.heldBytes : memory.unsentBytes;
    // Spare them if it is the active clients that fill the memory.
    const sparedBytes = (isFull ? this.limitBytes : this.#pacingBytes) / 2;
    let bytes = stalled.reduce((sum, holder) => sum + sizeOf(holder), 0);
    for (const holder of stalled.sort((a, b) => sizeOf(b) - sizeOf(a))) {
      if (!this.#isBackedUp() || bytes <= sparedBytes) return;
      bytes -= sizeOf(holder);
      this.#onFull(holder.memory.heldBytes);
      holder.freeMemory();
      // Failing a session's request doesn't free the rows that it has left unread.
      if (holder.memory.isStalled && holder.memory.heldBytes >= uploadBytes) holder.freeMemory();
    }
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
    if (bytes > 0 && this.#heldBytes > this.#evictionBytes()) this.#scheduleEviction();
  }

  #evictionBytes(): number {
    // A limit that was not scaled down to the pacing budget has room for the overshoot already.
    return this.isPaced
      ? Math.max(this.limitBytes, overshootFactor * this.#pacingBytes)
      : this.limitBytes;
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
      const largestHolder = this.#heldBytes > this.limitBytes ? this.#largestHolder() : undefined;
      if (largestHolder === undefined) return;
      // With pacing, one row of any size gets through, so that stored values stay readable.
      if (this.isPaced && this.#heldBytes - largestHolder.memory.heldBytes <= this.#evictionBytes())
        return;
      this.#onFull(largestHolder.memory.heldBytes);
      largestHolder.freeMemory();
      if (this.#heldBytes > this.limitBytes) this.#scheduleEviction();
    });
  }

  *#holders(): Generator<MemoryHolder> {
    yield* this.#sessions;
    yield* this.#others;
  }

  #largestHolder(): MemoryHolder | undefined {
    let largestHolder: MemoryHolder | undefined;
    for (const holder of this.#holders()) {
      if (holder.memory.heldBytes > (largestHolder?.memory.heldBytes ?? 0)) largestHolder = holder;
    }
    return largestHolder;
  }
}

/** The memory that the server holds for one client. */
export class MemoryShare {
  /** Set when others start to wait for memory, and cleared by any substantial change. */
  isStalled = false;
  readonly #memory: ClientMemory;
  #heldBytes = 0;
  #unsentBytes = 0;

  constructor(memory: ClientMemory) {
    this.#memory = memory;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  get unsentBytes(): number {
    return this.#unsentBytes;
  }

  /** Sets how many of the held bytes are rows that only wait for the client to read them. */
  setUnsent(bytes: number): void {
    const before = this.#unsentBytes;
    if (bytes === before) return;
    this.#unsentBytes = bytes;
    this.#memory.unsentBytes += bytes - before;
    this.#memory.cappedUnsentBytes +=
      Math.min(bytes, maxUnsentBytes) - Math.min(before, maxUnsentBytes);
  }

  /** Sets the number of bytes currently held for the client. */
  hold(bytes: number): void {
    const change = bytes - this.#heldBytes;
    if (change === 0) return;
    if (Math.abs(change) >= uploadBytes) this.isStalled = false;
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
