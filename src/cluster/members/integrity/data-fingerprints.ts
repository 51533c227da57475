import { crc32 } from 'node:zlib';
import type { Clock } from '../../../base/clock.ts';
import { DqliteError } from '../../../base/errors.ts';
import { type DataFingerprint, dataFingerprintStep } from '../../../protocol/report.ts';

/** A database whose committed version can be pinned and read while writes continue. */
export interface DataFingerprintSource {
  readonly name: string;
  pinCommitted(): {
    readonly pageCount: number;
    copyPage(number: number, target: Uint8Array, offset: number): void;
    release(): void;
  };
}

export interface DataFingerprintDependencies {
  /** The interval between fingerprints. 0 disables them. */
  readonly intervalMs: number;
  readonly clock: Pick<Clock, 'nextTurn'>;
  readonly wallClockMs: () => number;
  /** Returns all databases that were created through the log. */
  readonly databases: () => Iterable<DataFingerprintSource>;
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
  #interval: number;
  #isTaking = false;

  constructor(deps: DataFingerprintDependencies) {
    this.#deps = deps;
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
    const images = [...this.#deps.databases()]
      .map((database) => ({ name: database.name, image: database.pinCommitted() }))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
    try {
      let sum = 0;
      for (const { image, name } of images) {
        sum = crc32(`${name} ${image.pageCount}`, sum);
        for (let first = 1; first <= image.pageCount; first += pagesATurn) {
          const count = Math.min(pagesATurn, image.pageCount - first + 1);
          for (let i = 0; i < count; i++) image.copyPage(first + i, this.#buffer, i * pageBytes);
          sum = crc32(this.#buffer.subarray(0, count * pageBytes), sum);
          await new Promise<void>((resolve) => this.#deps.clock.nextTurn(resolve));
        }
        image.release();
      }
      this.last = { index, sum: sum.toString(16).padStart(8, '0') };
      this.#deps.onTaken(this.last);
    } catch (error) {
      // The page's source has reported the damage, so this interval only lacks a fingerprint.
      if (!(error instanceof DqliteError && error.code === 'pageLost')) throw error;
      for (const { image } of images) image.release();
    } finally {
      this.#isTaking = false;
    }
  }
}
