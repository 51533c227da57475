import { DqliteError } from '../../base/errors.ts';
import { outOfMemory } from '../../sql/connection-errors.ts';
import type { CoreConnection, SqliteCore } from '../../sql/engines/core.ts';
import { chunkBytes } from '../../vfs/files/temporary-space.ts';

/*
 * SQLite checks neither time nor memory while one of our functions runs, so the functions report
 * both here. `Call` accounts for each call and for every byte passed in or out. A function only has
 * to report any additional work, and must do so in advance.
 */

/** Work is counted in units of roughly one nanosecond. */
const workLimits = {
  /** After this much work, the meter checks whether the statement must stop. */
  betweenChecks: 50_000,
  /**
   * A function that is about to do more work than this without interruption makes its statement
   * move from the main thread to an SQL thread.
   */
  longStep: 2_000_000,
} as const;

/**
 * The amount of memory that an engine's SQL functions may hold before it is charged to the limit
 * for temporary data.
 */
export const uncountedBytes = 8 * 1024 * 1024;

/** Meters the work and memory of all the server's SQL functions in one engine. */
export class Meter {
  readonly #core: SqliteCore;
  #uncheckedWork = 0;
  #heldBytes = 0;
  /**
   * The amount of memory currently counted against the limit for temporary data. It is always a
   * multiple of `chunkBytes`.
   */
  #chargedBytes = 0;

  constructor(core: SqliteCore) {
    this.#core = core;
  }

  /**
   * Accounts for `work` (roughly nanoseconds) that is about to run without interruption, and
   * periodically checks whether the statement must stop.
   * @throws DqliteError `interrupted` if the statement must stop or move to an SQL thread
   */
  spend(work: number, connection: () => CoreConnection): void {
    this.#uncheckedWork += work;
    if (this.#uncheckedWork < workLimits.betweenChecks) return;
    this.#uncheckedWork = 0;
    if (this.#core.mustStop(connection(), work > workLimits.longStep)) {
      throw DqliteError.of('interrupted');
    }
  }

  /** @throws DqliteError if the memory would exceed the limit for temporary data */
  changeHeld(byBytes: number): void {
    const held = this.#heldBytes + byBytes;
    const due = Math.ceil(Math.max(0, held - uncountedBytes) / chunkBytes) * chunkBytes;
    const missing = due - this.#chargedBytes;
    const space = this.#core.vfs.temporarySpace;
    if (missing > 0 && !space.take(missing)) throw outOfMemory(this.#core);
    if (missing < 0) space.release(-missing);
    this.#chargedBytes = due;
    this.#heldBytes = held;
  }

  /** Releases all memory charged to the temporary space. Called when the engine is discarded. */
  close(): void {
    this.changeHeld(-this.#heldBytes);
  }
}

/**
 * Accounts for JavaScript heap memory held by a single owner: a call, a cursor or a cached pattern.
 */
export class Reservation {
  readonly #meter: Meter;
  #bytes = 0;

  constructor(meter: Meter) {
    this.#meter = meter;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Reserves memory. Call this before allocating it.
   * @throws DqliteError
   */
  add(bytes: number): void {
    this.#meter.changeHeld(bytes);
    this.#bytes += bytes;
  }

  release(): void {
    if (this.#bytes > 0) this.add(-this.#bytes);
  }
}
