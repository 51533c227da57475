import { basename } from 'node:path';
import { CheckpointFile } from '../../src/storage/checkpoint/checkpoint-file.ts';
import { checkpointBlockBytes as blockBytes } from '../../src/storage/checkpoint/format.ts';
import type { GenerationReader } from '../../src/storage/checkpoint/generation-reader.ts';
import { MemoryDisk } from './memory-disk.ts';
import { metaAt } from './store-support.ts';

export const path = '/data/checkpoint';

/** Records operations, such as `write 3+2` for two blocks from block 3, and fails chosen ones. */
export class BlockTraceDisk extends MemoryDisk {
  readonly trace: string[] = [];
  openCount = 0;
  #fault: { pattern: RegExp; error: Error; skipped: number } | undefined;

  constructor() {
    super(['/data']);
  }

  /** Makes one matching operation fail, after `skipped` others have succeeded. */
  failAt(pattern: RegExp, error: Error, skipped = 0): void {
    this.#fault = { pattern, error, skipped };
  }

  /** Returns the matching operations since the last call. */
  took(pattern = /./): string[] {
    return this.trace.splice(0).filter((operation) => pattern.test(operation));
  }

  flipBit(offset: number): void {
    this.damage(path, (bytes) => bytes.fill(bytes[offset] ^ 1, offset, offset + 1));
  }

  override async openForReading(name: string) {
    const file = this.#counted(await super.openForReading(name));
    return { ...file, read: this.#traced('read', file.read) };
  }

  override async openForWriting(name: string) {
    const file = this.#counted(await super.openForWriting(name));
    return {
      ...file,
      write: this.#traced('write', file.write),
      sync: () => this.#run('sync', file.sync),
    };
  }

  override rename(from: string, to: string) {
    return this.#run(`rename to ${basename(to).replace(/-\d+/, '')}`, () => super.rename(from, to));
  }

  override remove(name: string) {
    return this.#run(`remove ${basename(name)}`, () => super.remove(name));
  }

  override syncDirectory(name: string) {
    return this.#run('syncDirectory', () => super.syncDirectory(name));
  }

  #counted<File>(file: File): File {
    this.openCount++;
    return { ...file, close: async () => void this.openCount-- };
  }

  #traced(verb: string, transfer) {
    return (bytes: Uint8Array, at: number) =>
      this.#run(`${verb} ${at / blockBytes}+${Math.ceil(bytes.length / blockBytes)}`, () =>
        transfer(bytes, at),
      );
  }

  #run(operation: string, run) {
    this.trace.push(operation);
    const fault = this.#fault;
    return fault?.pattern.test(operation) && fault.skipped-- === 0
      ? Promise.reject(fault.error)
      : run();
  }
}

export function range(first: number, end: number, step = 1): number[] {
  return Array.from({ length: Math.ceil((end - first) / step) }, (_, i) => first + i * step);
}

/** Returns a page that starts with this value. */
export function page(value: number): Buffer {
  const bytes = Buffer.alloc(blockBytes);
  bytes.writeUInt32LE(value);
  return bytes;
}

/** The value of each page by its number. A value of 0 stands for a page that was never written. */
export type Values = Record<number, number>;

/** Gives each of these pages its own number as its value. */
export function numbered(first: number, end: number): Values {
  return Object.fromEntries(range(first, end).map((number) => [number, number]));
}

export function change(name: string, pageCount: number, values: Values = {}, isNew = false) {
  const pages = Object.entries(values).map(([number, value]) => ({
    number: Number(number),
    content: value === 0 ? undefined : page(value),
  }));
  return { name, pageCount, isNew, changed: [pages] };
}

/** Creates a file, and writes a checkpoint for each list of changes, at entries 1, 2 and so on. */
export async function fileWith(...checkpoints: ReturnType<typeof change>[][]) {
  const disk = new BlockTraceDisk();
  await CheckpointFile.create(disk, path, '/data/tmp-new');
  await disk.syncDirectory('/data');
  const file = await CheckpointFile.open(disk, path);
  for (const [at, changes] of checkpoints.entries()) await file.write(metaAt(at + 1, 1), changes);
  disk.took();
  return { disk, file };
}

/** Reads all databases, omitting the pages of zeros, and releases the reader. */
export async function valuesIn(reader: GenerationReader): Promise<Record<string, Values>> {
  const found = {};
  for (const database of reader.databases) {
    const bytes = Buffer.alloc(database.pageCount * blockBytes, 0xee);
    await reader.readPages(database, 1, bytes);
    const all = range(0, database.pageCount).map((i) => [
      i + 1,
      bytes.readUInt32LE(i * blockBytes),
    ]);
    found[database.name] = Object.fromEntries(all.filter(([, value]) => value !== 0));
  }
  reader.release();
  return found;
}

export async function* streamOf<Item>(...items: (Item | Error)[]): AsyncGenerator<Item> {
  for (const item of items) {
    if (item instanceof Error) throw item;
    yield item;
  }
}

/** Returns a clock whose turns take no time, and are counted. */
export function turnCounter() {
  const clock = {
    turns: 0,
    now: () => 0,
    nextTurn(run: () => void) {
      clock.turns++;
      queueMicrotask(run);
    },
  };
  return clock;
}
