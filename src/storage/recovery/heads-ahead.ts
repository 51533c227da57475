import { join } from 'node:path';
import type { Index } from '../../base/ids.ts';
import { crc } from '../disk/crc.ts';
import type { NamedSegment } from '../log/segment-names.ts';
import { type ReadEntry, readHeads } from './segment-heads.ts';
import type { LogScanOptions } from './segment-scan.ts';

/**
 * The number of segments read concurrently at startup. The log is not in the kernel's page cache
 * then, so every read has to wait for the disk.
 */
const atOnce = 8;

type Read = Promise<readonly ReadEntry[] | undefined>;

/**
 * Reads the entries of a series of closed segments with `readHeads`, which skips data that startup
 * does not need. Several segments are read ahead concurrently.
 */
export class HeadsAhead {
  readonly #options: LogScanOptions;
  readonly #covered: Index;
  readonly #waiting: NamedSegment[];
  readonly #inFlight: Read[] = [];

  /** @param covered the last entry included in the checkpoint */
  constructor(options: LogScanOptions, covered: Index, segments: readonly NamedSegment[]) {
    this.#options = options;
    this.#covered = covered;
    this.#waiting = [...segments];
  }

  /**
   * Resolves to the next segment's entries, or to undefined if something is wrong with it and it
   * needs a full scan.
   */
  next(): Read {
    while (this.#inFlight.length < atOnce) {
      const segment = this.#waiting.shift();
      if (segment === undefined) break;
      const read = this.#read(segment);
      // Avoid an unhandled rejection. The error surfaces in the caller of `next`.
      read.catch(() => {});
      this.#inFlight.push(read);
    }
    return this.#inFlight.shift() ?? Promise.resolve(undefined);
  }

  async #read({ first, last, name }: NamedSegment): Read {
    const { directory, disk, verifiesParts } = this.#options;
    const segment = { path: join(directory, name) };
    const file = await disk.openForReading(segment.path);
    try {
      const from = { segment, file, checksum: disk.crc ?? crc };
      const entries = await readHeads(from, first, this.#covered, verifiesParts);
      return entries?.length === last - first + 1 ? entries : undefined;
    } finally {
      await file.close();
    }
  }
}
