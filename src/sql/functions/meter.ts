import { DqliteError } from '../../base/errors.ts';
import { chunkBytes } from '../../vfs/files/temporary-space.ts';
import { outOfMemory } from '../connection-errors.ts';
import type { CoreConnection, SqliteCore } from '../engines/core.ts';

/*
 * SQLite checks neither time nor memory while one of our functions runs, so the functions report
 * both here. `Call` reports each call and each byte that goes in or out. A function only adds
 * what it needs beyond that, before it does the work.
 */

/** Work is counted in units of roughly one nanosecond. */
const workLimits = {
  /** The statement's time slice is checked after this much work. */
  betweenChecks: 50_000,
  /** Work that cannot be interrupted and exceeds this does not run on the main thread. */
  longStep: 2_000_000,
} as const;

/** The functions of one engine may hold this much before it counts as temporary data. */
export const uncountedBytes = 8 * 1024 * 1024;

/** Counts the work and the memory of all added functions of one engine. */
export class Meter {
  readonly #core: SqliteCore;
  #uncheckedWork = 0;
  #heldBytes = 0;
  /** What has been taken from the temporary space, in whole chunks. */
  #chargedBytes = 0;

  constructor(core: SqliteCore) {
    this.#core = core;
  }

  /**
   * Announces work that will run without interruption.
   * @throws DqliteError `interrupted` when the statement must stop, or move to an SQL thread
   */
  spend(work: number, connection: () => CoreConnection): void {
    this.#uncheckedWork += work;
    if (this.#uncheckedWork < workLimits.betweenChecks) return;
    this.#uncheckedWork = 0;
    if (this.#core.mustStop(connection(), work > workLimits.longStep)) {
      throw DqliteError.of('interrupted');
    }
  }

  /** @throws DqliteError when the memory would exceed the limit for temporary data */
  changeHeld(byBytes: number): void {
    const held = this.#heldBytes + byBytes;
    const due = Math.ceil(Math.max(0, held - uncountedBytes) / chunkBytes) * chunkBytes;
    const missing = due - this.#chargedBytes;
    const space = this.#core.vfs.temporarySpace;
    if (missing > 0 && !space.take(missing)) throw outOfMemory(this.#core);
    if (missing < 0) space.give(-missing);
    this.#chargedBytes = due;
    this.#heldBytes = held;
  }

  /** Returns everything to the temporary space, because the engine is being discarded. */
  close(): void {
    this.changeHeld(-this.#heldBytes);
  }
}

/** Memory on the JavaScript heap that has one owner: a call, a cursor or a cached pattern. */
export class Reservation {
  readonly #meter: Meter;
  #bytes = 0;

  constructor(meter: Meter) {
    this.#meter = meter;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Call this before allocating. @throws DqliteError */
  add(bytes: number): void {
    this.#meter.changeHeld(bytes);
    this.#bytes += bytes;
  }

  release(): void {
    if (this.#bytes > 0) this.add(-this.#bytes);
  }
}
