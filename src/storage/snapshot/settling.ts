import type { Clock, Timer } from '../../base/clock.ts';
import type { Entry } from '../../raft/types.ts';

/** How often the log's growth is measured after a burst of writes. */
const intervalMs = 5000;
/** Below this size, the preallocated log outweighs whatever could be freed. */
const minDataBytes = 32 * 1024 ** 2;
/**
 * As fractions of the data: how much the log must have grown to count as a burst, and how little it
 * must grow in one interval for the burst to be over.
 */
const logShare = { burst: 1 / 4, quiet: 1 / 32 };
/** As fractions of the data, what a settled directory may hold in addition to its snapshots. */
const settledShare = { checkpoint: 1.4, log: 1 / 2, trailingLog: 1 / 4 };
/**
 * Each round frees what the previous one has made obsolete. More rounds would not help, because
 * whatever remains is held by a reader.
 */
const maxRounds = 4;

/** The sizes of the databases, and of the files that can outgrow them. */
export interface Footprint {
  readonly dataBytes: number;
  /** Zero if there is no checkpoint. */
  readonly checkpointBytes: number;
  /** The log that follows the oldest snapshot. */
  readonly logBytes: number;
}

export interface SettlingDependencies {
  readonly clock: Clock;
  /** Returns the size of the databases when they were last saved. */
  readonly dataBytes: () => number;
  readonly isWriting: () => boolean;
  /** Removes the log that is no longer needed, and measures what is left. */
  readonly trim: () => Promise<Footprint>;
  /** Has the state saved again, even if nothing has changed. */
  readonly save: () => void;
}

/**
 * Gives back disk space after a burst of writes, such as a large UPDATE. Only a growing log triggers
 * checkpoints and snapshots, so the directory would otherwise stay at the size that the burst left.
 */
export class Settling {
  readonly #deps: SettlingDependencies;
  #timer: Timer | undefined;
  /** The bytes appended since the last burst ended, and in the current interval. */
  #burstBytes = 0;
  #recentBytes = 0;
  #roundsLeft = 0;
  #isQuiet = false;
  #isStopped = false;

  constructor(deps: SettlingDependencies) {
    this.#deps = deps;
  }

  /** Whether the next checkpoint should shrink its file. */
  get isCompacting(): boolean {
    return this.#isQuiet && this.#timer !== undefined;
  }

  /** How much log to keep for lagging followers. After a burst, a snapshot serves them as well. */
  get trailingBytes(): number {
    const bytes = this.#deps.dataBytes() * settledShare.trailingLog;
    return this.#isQuiet ? bytes : Number.POSITIVE_INFINITY;
  }

  /** Accounts for entries that are being appended to the log. */
  recordAppend(entries: readonly Entry[]): void {
    for (const { data } of entries) {
      this.#burstBytes += data.length;
      this.#recentBytes += data.length;
    }
    this.watch();
  }

  /** Waits for the end of a burst, if there is one. Call it when the size of the data has changed. */
  watch(): void {
    const dataBytes = this.#deps.dataBytes();
    if (dataBytes < minDataBytes || this.#burstBytes < dataBytes * logShare.burst) return;
    this.#isQuiet = false;
    this.#roundsLeft = maxRounds;
    if (this.#timer === undefined) this.#checkLater();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #checkLater(): void {
    if (this.#isStopped) return;
    this.#recentBytes = 0;
    this.#timer = this.#deps.clock.after(intervalMs, () => void this.#check());
  }

  async #check(): Promise<void> {
    // The store reports a disk failure by itself.
    const isDone = await this.#settle().catch(() => true);
    if (isDone && this.#isQuiet) this.#timer = undefined;
    else this.#checkLater();
  }

  /** Takes the next step. Returns true if there is nothing more to do. */
  async #settle(): Promise<boolean> {
    const { dataBytes, isWriting, save, trim } = this.#deps;
    if (this.#recentBytes > dataBytes() * logShare.quiet || isWriting()) return false;
    this.#isQuiet = true;
    this.#burstBytes = 0;
    if (!isOversized(await trim()) || this.#roundsLeft === 0 || this.#isStopped) return true;
    this.#roundsLeft--;
    save();
    return false;
  }
}

function isOversized({ checkpointBytes, dataBytes, logBytes }: Footprint): boolean {
  return (
    checkpointBytes > dataBytes * settledShare.checkpoint ||
    logBytes >= dataBytes * settledShare.log
  );
}
