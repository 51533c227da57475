import { crc32 } from 'node:zlib';
import type { Clock } from '../../../base/clock.ts';
import { DqliteError } from '../../../base/errors.ts';
import { inTurns, TurnQuota } from '../../../base/next-turn.ts';
import { sortInSteps } from '../../../base/sort-in-steps.ts';
import { type DataFingerprint, dataFingerprintStep } from '../../../protocol/report.ts';
import type { SqlStateMachine } from '../../../replica/state-machine.ts';

type Cut = ReturnType<SqlStateMachine['cut']>;

export interface DataFingerprintDependencies {
  /** The interval between fingerprints. 0 disables them. */
  readonly intervalMs: number;
  readonly clock: Pick<Clock, 'nextTurn'>;
  readonly wallClockMs: () => number;
  /** Returns all databases that were created through the log. */
  readonly cut: () => Cut;
  readonly onTaken: (fingerprint: DataFingerprint) => void;
}

const pageBytes = 4096;
/** The number of pages checksummed per event loop turn, which takes less than a millisecond. */
const pagesATurn = 128;

/**
 * Computes fingerprints (checksums) of the databases. Fingerprints are comparable only if they are
 * computed at the same log index, so all servers use the same rule: once a new wall-clock interval
 * begins, such as a new hour, they pick the next index that is a multiple of `dataFingerprintStep`. If
 * clock skew makes two servers pick different indexes, their fingerprints cannot be compared until
 * the next interval.
 */
export class DataFingerprints {
  /** The latest fingerprint. */
  last: DataFingerprint | undefined;
  readonly #deps: DataFingerprintDependencies;
  readonly #buffer = Buffer.alloc(pagesATurn * pageBytes);
  readonly #quota: TurnQuota;
  #interval: number;
  #isTaking = false;

  constructor(deps: DataFingerprintDependencies) {
    this.#deps = deps;
    this.#quota = new TurnQuota(deps.clock, pagesATurn);
    this.#interval = this.#present();
  }

  /** Must be called after each entry is applied. */
  applied(index: number): void {
    if (index % dataFingerprintStep !== 0 || this.#deps.intervalMs === 0) return;
    const interval = this.#present();
    if (interval === this.#interval || this.#isTaking) return;
    this.#interval = interval;
    void this.#take(index);
  }

  /**
   * Returns the sequence number of the current wall-clock interval, counted from the Unix epoch.
   */
  #present(): number {
    return Math.floor(this.#deps.wallClockMs() / this.#deps.intervalMs);
  }

  async #take(index: number): Promise<void> {
    this.#isTaking = true;
    const cut = this.#deps.cut();
    try {
      const sorting = sortInSteps(
        cut.databases,
        (one) => one,
        (a, b) => (a.name < b.name ? -1 : 1),
      );
      let sum = 0;
      for (const database of await inTurns(sorting, this.#deps.clock))
        sum = await this.#add(cut, database, sum);
      this.last = { index, sum: sum.toString(16).padStart(8, '0') };
      this.#deps.onTaken(this.last);
    } catch (error) {
      // The page's source has reported the damage, so this interval only lacks a fingerprint.
      if (!(error instanceof DqliteError && error.code === 'pageLost')) throw error;
    } finally {
      cut.release();
      this.#isTaking = false;
    }
  }

  /** Returns the checksum `before`, continued over a database's name, size and pages. */
  async #add(cut: Cut, database: Cut['databases'][number], before: number): Promise<number> {
    const image = cut.imageOf(database);
    try {
      let sum = crc32(`${database.name} ${image.pageCount}`, before);
      for (let first = 1; first <= image.pageCount; first += pagesATurn) {
        const count = Math.min(pagesATurn, image.pageCount - first + 1);
        for (let i = 0; i < count; i++) image.copyPage(first + i, this.#buffer, i * pageBytes);
        sum = crc32(this.#buffer.subarray(0, count * pageBytes), sum);
        await this.#quota.spend(count);
      }
      return sum;
    } finally {
      image.release();
    }
  }
}
