import { join } from 'node:path';
import type { Index } from '../../base/ids.ts';
import { crc } from '../disk/crc.ts';
import type { Disk } from '../disk/disk.ts';
import type { NamedSegment } from '../log/segment-names.ts';
import { type ReadEntry, readHeads } from './segment-heads.ts';

/** Segments that are read at the same time. The log is not in the cache of the operating system, so each read waits for the disk. */
const atOnce = 8;

type Read = Promise<readonly ReadEntry[] | undefined>;

/** Reads the entries of many closed segments, as `readHeads` does. */
export class HeadsAhead {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #covered: Index;
  readonly #waiting: NamedSegment[];
  readonly #underWay: Read[] = [];

  /** @param covered the checkpoint has this entry and all before it */
  constructor(disk: Disk, directory: string, covered: Index, segments: readonly NamedSegment[]) {
    this.#disk = disk;
    this.#directory = directory;
    this.#covered = covered;
    this.#waiting = [...segments];
  }

  /** The entries of the next segment. Undefined: it has to be read completely to find out what is wrong with it. */
  next(): Read {
    while (this.#underWay.length < atOnce) {
      const segment = this.#waiting.shift();
      if (segment === undefined) break;
      const read = this.#read(segment);
      // The caller of `next` gets the error.
      read.catch(() => {});
      this.#underWay.push(read);
    }
    return this.#underWay.shift() ?? Promise.resolve(undefined);
  }

  async #read({ first, last, name }: NamedSegment): Read {
    const segment = { path: join(this.#directory, name) };
    const file = await this.#disk.openForReading(segment.path);
    try {
      const from = { segment, file, checksum: this.#disk.crc ?? crc };
      const entries = await readHeads(from, first, this.#covered);
      return entries?.length === last - first + 1 ? entries : undefined;
    } finally {
      await file.close();
    }
  }
}
