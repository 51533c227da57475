import type { Timer } from '../base/clock.ts';
import { pageBytes } from '../protocol/commands.ts';
import type { Catalog } from './catalog.ts';
import type { StateMachineDependencies } from './state-machine-dependencies.ts';

export interface FullDisksDependencies
  extends Pick<StateMachineDependencies, 'clock' | 'freeDiskBytes' | 'store'> {
  readonly catalog: Pick<Catalog, 'active'>;
}

/**
 * A large transaction is split into several log entries, called parts. Once the disks are full, at
 * most this many more parts may be proposed. They fill half of a spare log file, which has been
 * preallocated and so needs no additional disk space.
 */
export const reservedParts = 8;

/**
 * While disks are full, waiting clients receive an "outcome unknown" error if nothing commits for
 * this long.
 */
export const stalledAfterMs = 3000;

/**
 * Keeps the leader's clients from blocking indefinitely when disks are full:
 * - A new transaction that cannot fit is rejected before it is proposed.
 * - A large transaction that is already almost entirely in the log is allowed to finish, using the
 *   preallocated spare log files.
 * - Any other transaction stays proposed and may commit once space is freed, but its clients are
 *   told that the outcome is unknown instead of being kept waiting.
 */
export class FullDisks {
  readonly #deps: FullDisksDependencies;
  #partsLeft = reservedParts;
  #hasCommitted = false;
  #timer: Timer | undefined;

  constructor(deps: FullDisksDependencies) {
    this.#deps = deps;
    deps.store.logHasRoomFor = (pages) => this.#hasRoomFor(pages);
  }

  /** Must be called after every change in this server's Raft state. */
  changed(): void {
    if (this.#deps.store.refusesWrites) {
      if (this.#timer === undefined) this.#watch();
      return;
    }
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#partsLeft = reservedParts;
  }

  /** Must be called when one of this server's proposals is committed. */
  committed(): void {
    this.#hasCommitted = true;
  }

  /**
   * Returns whether the next part (log entry) of a large transaction may be proposed. When disks
   * are full, it may only if all `partsLeft` remaining parts of the transaction fit in the reserved
   * log space. The part is then deducted from that reserve.
   */
  takePart(partsLeft: number): boolean {
    if (!this.#deps.store.refusesWrites) return true;
    if (partsLeft > this.#partsLeft) return false;
    this.#partsLeft--;
    return true;
  }

  #hasRoomFor(pages: number): boolean {
    const { freeDiskBytes, store } = this.#deps;
    const { entryPages } = store.limits;
    if (store.refusesWrites) return pages <= entryPages;
    const beyondReserve = pages - reservedParts * entryPages;
    if (beyondReserve <= 0) return true;
    return beyondReserve * pageBytes <= (freeDiskBytes?.() ?? Number.POSITIVE_INFINITY);
  }

  #watch(): void {
    const { catalog, clock } = this.#deps;
    this.#hasCommitted = false;
    this.#timer = clock.after(stalledAfterMs, () => {
      const isStalled = !this.#hasCommitted;
      this.#watch();
      if (!isStalled) return;
      for (const replica of catalog.active()) {
        replica.failWaiters();
        replica.wakeCommitted();
      }
    });
  }
}
