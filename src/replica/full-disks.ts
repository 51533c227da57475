import type { Timer } from '../base/clock.ts';
import { pageBytes } from '../protocol/commands.ts';
import type { Catalog } from './catalog.ts';
import type { StateMachineDependencies } from './state-machine-dependencies.ts';

/** The dependencies of `FullDisks`. */
export interface FullDisksDependencies
  extends Pick<StateMachineDependencies, 'clock' | 'freeDiskBytes' | 'store'> {
  readonly catalog: Pick<Catalog, 'replicas'>;
}

/** How many parts may be proposed once the disks are full. They take half of a spare segment. */
const reservedParts = 8;

/** On full disks, clients are told "outcome unknown" when nothing is committed for this long. */
const stalledAfterMs = 3000;

/**
 * Keeps the leader's clients from waiting for disk space. A transaction that cannot fit is refused
 * before it is proposed, and one that is nearly complete finishes in the spare segments. Any other
 * stays proposed, and may commit when there is space again, but its clients stop waiting for it.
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

  /** Call it after each transition. */
  changed(): void {
    if (this.#deps.store.refusesWrites) {
      if (this.#timer === undefined) this.#watch();
      return;
    }
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#partsLeft = reservedParts;
  }

  /** Call it when a proposal of this server is committed. */
  committed(): void {
    this.#hasCommitted = true;
  }

  /** Whether the next part may be proposed. The reserve is only for transactions that can finish. */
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
      for (const replica of catalog.replicas.values()) {
        replica.failWaiters();
        replica.wakeCommitted();
      }
    });
  }
}
