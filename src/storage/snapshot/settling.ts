import { backoffMs } from '../../base/backoff.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Entry } from '../../raft/types.ts';
import { type Footprint, isOversized, minSettledBytes, wouldShrink } from './snapshot-policy.ts';

/**
 * The pause before a directory is measured. Each round removes the files that the previous one made
 * obsolete. Files that outlast `quickRounds` are retained for a reader, so the pause then doubles.
 */
const pause = { firstMs: 5000, maxMs: 3_600_000, quickRounds: 4 };
/** A server is busy if its log grows by this fraction of the data during one pause. */
const busyShare = 1 / 32;

export interface SettlingDependencies {
  readonly clock: Clock;
  /** Returns the size of the databases when they were last saved or loaded. */
  readonly dataBytes: () => number;
  readonly isWriting: () => boolean;
  readonly measure: () => Promise<Footprint>;
  /** Removes the files that are no longer needed. */
  readonly trim: () => Promise<void>;
  /** Has the state saved again, even if nothing has changed. */
  readonly save: () => void;
}

/**
 * Shrinks the directory of a quiet server whenever it is too large. Only a growing log triggers
 * checkpoints and snapshots, so it would otherwise stay at the size that a large UPDATE has left.
 */
export class Settling {
  /** Whether the directory is being shrunk. */
  isActive = false;
  readonly #deps: SettlingDependencies;
  #timer: Timer | undefined;
  #recentBytes = 0;
  #rounds = 0;
  #isStopped = false;

  constructor(deps: SettlingDependencies) {
    this.#deps = deps;
  }

  /** Accounts for entries that are being appended to the log. */
  recordAppend(entries: readonly Entry[]): void {
    for (const { data } of entries) this.#recentBytes += data.length;
    if (this.isActive && this.#isBusy()) {
      this.isActive = false;
      this.#rounds = 0;
      this.#timer?.cancel();
      this.#timer = undefined;
    }
    this.watch();
  }

  /** Has the directory measured soon. Call it whenever its files change. */
  watch(): void {
    if (this.#isStopped || this.#timer !== undefined) return;
    if (!this.isActive && this.#deps.dataBytes() < minSettledBytes) return;
    const doublings = Math.max(0, this.#rounds - pause.quickRounds);
    this.#recentBytes = 0;
    this.#timer = this.#deps.clock.after(backoffMs(pause, doublings), () => {
      this.#timer = undefined;
      // The store reports a disk failure by itself.
      this.#settle().catch(() => {});
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #isBusy(): boolean {
    return this.#recentBytes > this.#deps.dataBytes() * busyShare;
  }

  async #settle(): Promise<void> {
    const { isWriting, measure, save, trim } = this.#deps;
    if (this.#isBusy() || isWriting()) return this.watch();
    const found = await measure();
    this.isActive = found.dataBytes >= minSettledBytes && isOversized(found) && !this.#isStopped;
    this.#rounds = this.isActive ? this.#rounds + 1 : 0;
    if (!this.isActive) return;
    await trim();
    const left = await measure();
    if (isOversized(left) && wouldShrink(left) && !this.#isStopped) save();
    this.watch();
  }
}
