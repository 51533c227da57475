import type { Clock } from '../../base/clock.ts';

/** A client for which the server holds memory. */
export interface MemoryHolder {
  readonly memory: MemoryShare;
  /** Frees memory: fails the client's waiting request, or closes the connection. */
  giveWay(): void;
}

/**
 * Counts the memory that the server holds for all clients: parts of messages, requests that wait, prepared statements,
 * answers that are not read. When the limit is reached, the client that holds the most must free its memory. So one client
 * cannot use up what the others need.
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
   * @param sessions all clients of dqlite's protocol
   * @param onFull called when a client has to free memory, with the bytes that it held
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

  /** A holder that is no session, such as a request over HTTP, holds memory from now on. */
  add(holder: MemoryHolder): void {
    this.#others.add(holder);
  }

  delete(holder: MemoryHolder): void {
    this.#others.delete(holder);
  }

  /** A share reports that it holds more, or less. */
  change(bytes: number): void {
    this.#heldBytes += bytes;
    if (bytes > 0 && this.#heldBytes > this.limitBytes) this.#relieveSoon();
  }

  /** Every other client holds less than `bytes`. */
  isMost(share: MemoryShare, bytes: number): boolean {
    for (const { memory } of this.#holders()) {
      if (memory !== share && memory.heldBytes >= bytes) return false;
    }
    return true;
  }

  /** In the next turn: `giveWay` runs code of other sessions, and the caller is in the middle of a request. */
  #relieveSoon(): void {
    if (this.#relieving) return;
    this.#relieving = true;
    this.#clock.nextTurn(() => {
      this.#relieving = false;
      const most = this.#heldBytes > this.limitBytes ? this.#holderOfMost() : undefined;
      if (most === undefined) return;
      this.#onFull(most.memory.heldBytes);
      most.giveWay();
      if (this.#heldBytes > this.limitBytes) this.#relieveSoon();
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

  /** Sets what the server holds for the client now. */
  hold(bytes: number): void {
    const change = bytes - this.#heldBytes;
    if (change === 0) return;
    this.#heldBytes = bytes;
    this.#memory.change(change);
  }

  /** The client may take `bytes` more: there is room, or another client holds more and has to free memory. */
  mayTake(bytes: number): boolean {
    const memory = this.#memory;
    if (memory.heldBytes + bytes <= memory.limitBytes) return true;
    return !memory.isMost(this, this.#heldBytes + bytes);
  }
}
