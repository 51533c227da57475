import { join } from 'node:path';
import type { Index, Term } from '../../base/ids.ts';
import { timeAt, timeOf } from '../../protocol/commands.ts';
import { blockBytes, type Disk, type ReadableFile } from '../disk/disk.ts';
import { garblingUnreadable } from '../disk/read-errors.ts';
import { segmentHeaderBytes } from '../log/segment.ts';
import type { NamedSegment } from '../log/segment-names.ts';
import { type Batch, listRuns, readBatchAt } from '../log/segment-reader.ts';

/** A batch by which a segment is recognized and dated: its first with a transaction, or else its last. */
export interface Sample extends Batch {
  /** When the leader proposed that transaction. C dqlite does not record it. */
  readonly timeMs: number | undefined;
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

  /** Returns the term of the last intact entry. */
  lastTerm(name: string): Promise<Term | undefined> {
    return this.#withFile(name, async (file) => {
      for (const offset of (await batchOffsets(file)).reverse()) {
        const sample = await this.#read(file, offset);
        if (sample !== undefined) return sample.entries.at(-1)?.term;
      }
      return undefined;
    });
  }

  /** Skips damaged batches, because a copy of a segment that was being written can have holes. */
  sampleOfOpen(name: string): Promise<Sample | undefined> {
    return this.#withFile(name, async (file) => {
      let sample: Sample | undefined;
      for (const offset of await batchOffsets(file)) {
        sample = (await this.#read(file, offset)) ?? sample;
        if (sample && hasCommand(sample)) break;
      }
      return sample;
    });
  }

  /** Returns undefined if the segment is damaged at or before its sample. */
  sampleOfClosed({ first, last, name }: NamedSegment): Promise<Sample | undefined> {
    return this.#withFile(name, async (file) => {
      for (let offset = segmentHeaderBytes, next: number = first; ; ) {
        const sample = await this.#read(file, offset);
        next += sample?.entries.length ?? 0;
        if (sample === undefined || hasCommand(sample) || next > last) return sample;
        offset += sample.sizeBytes;
      }
    });
  }

  /** Returns whether a segment has the same batch at the same offset. */
  async contains(name: string, { entries, offset }: Sample): Promise<boolean> {
    const own = (await this.#withFile(name, (file) => this.#read(file, offset)))?.entries ?? [];
    return entries.every(
      ({ data, term }, at) => own[at]?.term === term && own[at].data.equals(data),
    );
  }

  async #read(file: ReadableFile, offset: number): Promise<Sample | undefined> {
    const batch = await readBatchAt(file, { offset, first: 0 as Index }, this.#disk.crc);
    const command = batch?.entries.find(({ type }) => type === 'command');
    return batch && { ...batch, timeMs: command && timestampOf(command.data) };
  }

  async #withFile<T>(name: string, use: (file: ReadableFile) => Promise<T>): Promise<T> {
    const file = await this.#disk.openForReading(join(this.#directory, name));
    return use(file).finally(() => file.close());
  }
}

async function batchOffsets(file: ReadableFile): Promise<number[]> {
  return (await listRuns(file)).flatMap(({ batches }) => batches.map(({ offset }) => offset));
}

function hasCommand({ entries }: Batch): boolean {
  return entries.some(({ type }) => type === 'command');
}

/** A command that is too short is for the state machine to report. */
function timestampOf(command: Buffer): number | undefined {
  return (timeAt(command) ?? 0) + 8 <= command.length ? timeOf(command) : undefined;
}
