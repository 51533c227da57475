import { join } from 'node:path';
import type { Index, Term } from '../../base/ids.ts';
import { blockBytes, type Disk, type ReadableFile } from '../disk/disk.ts';
import { garblingUnreadable } from '../disk/read-errors.ts';
import { type Batch, listRuns, readBatchAt, readStamp } from '../log/segment-reader.ts';

/** A summary of a segment, from its headers and a few of its batches. */
export interface Outline {
  readonly stamp: number | undefined;
  /** The number of entries whose headers are intact. */
  readonly count: number;
  /** The term of the last intact entry, if that says when the entry was written. */
  readonly term: Term | undefined;
  /** The first intact batch with a transaction or, if there is none, the last intact batch. */
  readonly sample: Batch;
}

/** Reads small parts of segments, which may be damaged. */
export class SegmentProbe {
  readonly #disk: Disk;
  readonly #directory: string;

  constructor(disk: Disk, directory: string) {
    this.#disk = garblingUnreadable(disk);
    this.#directory = directory;
  }

  startsWithZeros(name: string): Promise<boolean> {
    return this.#withFile(name, async (file) => {
      const block = Buffer.alloc(blockBytes);
      await file.read(block, 0);
      return block.every((byte) => byte === 0);
    });
  }

  /** Returns undefined if the segment has no intact batch. */
  outline(name: string): Promise<Outline | undefined> {
    return this.#withFile(name, async (file) => {
      const runs = await listRuns(file);
      const offsets = runs.flatMap(({ batches }) => batches.map(({ offset }) => offset));
      const last = await this.#find(file, offsets.toReversed(), () => true);
      const entry = last?.entries.at(-1);
      if (last === undefined || entry === undefined) return undefined;
      return {
        stamp: await readStamp(file),
        count: runs.reduce((sum, { end }) => sum + end.first, 0),
        // C dqlite appends a forced configuration in term 1, whatever the log's term is.
        term: entry.type === 'change' && entry.term === 1 ? undefined : entry.term,
        sample: (await this.#find(file, offsets, hasCommand)) ?? last,
      };
    });
  }

  /** Returns whether a segment has the same batch at the same offset. */
  async contains(name: string, { entries, offset }: Batch): Promise<boolean> {
    const isSame = ({ entries: own }: Batch): boolean =>
      entries.every(({ data, term }, at) => own[at]?.term === term && own[at].data.equals(data));
    return (await this.#withFile(name, (file) => this.#find(file, [offset], isSame))) !== undefined;
  }

  async #find(
    file: ReadableFile,
    offsets: readonly number[],
    isWanted: (batch: Batch) => boolean,
  ): Promise<Batch | undefined> {
    for (const offset of offsets) {
      const batch = await readBatchAt(file, { offset, first: 0 as Index }, this.#disk.crc);
      if (batch !== undefined && isWanted(batch)) return batch;
    }
    return undefined;
  }

  async #withFile<T>(name: string, use: (file: ReadableFile) => Promise<T>): Promise<T> {
    const file = await this.#disk.openForReading(join(this.#directory, name));
    return use(file).finally(() => file.close());
  }
}

function hasCommand({ entries }: Batch): boolean {
  return entries.some(({ type }) => type === 'command');
}
