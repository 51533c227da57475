import { crc32 } from 'node:zlib';
import type { Clock } from '../../base/clock.ts';
import { type Fingerprint, fingerprintStep } from '../../protocol/report.ts';

/** A database whose committed version can be read while it changes. */
export interface FingerprintSource {
  readonly name: string;
  pinCommitted(): {
    readonly pageCount: number;
    copyPage(number: number, target: Uint8Array, offset: number): void;
    release(): void;
  };
}

/** The dependencies of `Fingerprints`. */
export interface FingerprintDependencies {
  /** How often a fingerprint is taken, in milliseconds. 0: never. */
  readonly intervalMs: number;
  readonly clock: Pick<Clock, 'nextTurn'>;
  readonly wallClockMs: () => number;
  /** All databases that the log has created. */
  readonly databases: () => Iterable<FingerprintSource>;
  readonly onTaken: (fingerprint: Fingerprint) => void;
}

const PAGE_BYTES = 4096;
/** Pages of one turn: less than a millisecond. */
const PAGES_A_TURN = 128;

/**
 * Takes fingerprints of the databases. All servers begin at the first fitting entry after the same moment, for example after each full hour, so
 * they can compare them. If the clocks of two servers differ by more than the pause between two such entries, they try again the next time.
 */
export class Fingerprints {
  /** The newest one. */
  last: Fingerprint | undefined;
  readonly #deps: FingerprintDependencies;
  readonly #buffer = Buffer.alloc(PAGES_A_TURN * PAGE_BYTES);
  #interval: number;
  #isTaking = false;

  constructor(deps: FingerprintDependencies) {
    this.#deps = deps;
    this.#interval = this.#present();
  }

  /** Call this after each entry that was applied. */
  applied(index: number): void {
    if (index % fingerprintStep !== 0 || this.#deps.intervalMs === 0) return;
    const interval = this.#present();
    if (interval === this.#interval || this.#isTaking) return;
    this.#interval = interval;
    void this.#take(index);
  }

  /** The number of the present interval. */
  #present(): number {
    return Math.floor(this.#deps.wallClockMs() / this.#deps.intervalMs);
  }

  async #take(index: number): Promise<void> {
    this.#isTaking = true;
    const images = [...this.#deps.databases()]
      .map((database) => ({ name: database.name, image: database.pinCommitted() }))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
    let sum = 0;
    for (const { image, name } of images) {
      sum = crc32(`${name} ${image.pageCount}`, sum);
      for (let first = 1; first <= image.pageCount; first += PAGES_A_TURN) {
        const count = Math.min(PAGES_A_TURN, image.pageCount - first + 1);
        for (let i = 0; i < count; i++) image.copyPage(first + i, this.#buffer, i * PAGE_BYTES);
        sum = crc32(this.#buffer.subarray(0, count * PAGE_BYTES), sum);
        await new Promise<void>((resolve) => this.#deps.clock.nextTurn(resolve));
      }
      image.release();
    }
    this.#isTaking = false;
    this.last = { index, sum: sum.toString(16).padStart(8, '0') };
    this.#deps.onTaken(this.last);
  }
}
