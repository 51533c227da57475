import { WireError } from '../../base/errors.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import type { ReadableFile } from '../disk/disk.ts';
import { readScattered } from '../disk/read-scattered.ts';
import { StorageError } from '../errors.ts';
import { keepFiles } from '../recovery/findings.ts';
import type { Blocks } from './blocks.ts';
import {
  type BlockLocation,
  checkpointBlockBytes,
  type Directory,
  type DirectoryEntry,
  decodeDirectory,
  encodeRoot,
  newestRoot,
  type RootRecord,
  rootBlocks,
  type TableEntries,
  tablePages,
} from './format.ts';
import { type Generation, type StoredDatabase, type Table, trimmed } from './generation.ts';

/** The maximum number of concurrent reads. */
const readsAtOnce = 8;
/** A small database needs a single read, which costs more waiting than work. */
const databasesAtOnce = 32;
/**
 * Page tables that are close together are read in one call, in runs of up to this many blocks (512
 * KiB).
 */
export const maxRun = 128;
/**
 * A read spans gaps of up to this many blocks between page tables, because that is faster than two
 * reads.
 */
export const maxGap = 32;

/**
 * Called with a checkpoint's last log entry before its page tables are read, which is slow. The
 * tables may still turn out to be corrupt.
 */
export type OnMeta = (meta: SnapshotMeta | undefined) => void;

/** The checkpoint file to load from. */
export interface LoadedFrom {
  readonly path: string;
  readonly file: ReadableFile;
  readonly checksum: (bytes: Uint8Array) => number;
  readonly onMeta?: OnMeta | undefined;
}

/**
 * Loads the directory and page tables of the latest checkpoint in a file, without reading its
 * pages.
 * @param blocks if given, the checkpoint's blocks are marked as in use in this allocator
 * @throws StorageError if the file is corrupt
 */
export async function loadGeneration(from: LoadedFrom, blocks?: Blocks): Promise<Generation> {
  const bytes = Buffer.alloc(rootBlocks * checkpointBlockBytes);
  await from.file.read(bytes, 0);
  const root = newestRoot(bytes, from.checksum);
  if (root === undefined) throw damaged(from, 0, 'no root record is intact');
  const directory = await readDirectory(from, root);
  from.onMeta?.(directory.meta);
  const databases = new Map<string, StoredDatabase>();
  // The blocks between the tables of a run are read into this buffer and discarded.
  const gap = Buffer.allocUnsafeSlow(maxGap * checkpointBlockBytes);
  for (let at = 0; at < directory.databases.length; at += databasesAtOnce) {
    const entries = directory.databases.slice(at, at + databasesAtOnce);
    // No read may outlast a failure, after which the file is closed.
    for (const read of await Promise.allSettled(entries.map((one) => readTables(from, one, gap)))) {
      if (read.status === 'rejected') throw read.reason;
      databases.set(read.value.name, read.value);
    }
  }
  const length = Math.ceil(root.directoryBytes / checkpointBlockBytes);
  const directoryBlocks = Array.from({ length }, (_, i) => root.directory.block + i);
  const { meta } = directory;
  const generation: Generation = { number: root.generation, meta, databases, directoryBlocks };
  if (blocks !== undefined) for (const _ of claimBlocks(from, generation, blocks));
  return generation;
}

/** The number of page tables processed per step, which takes about a millisecond. */
export const tablesPerStep = 64;

/**
 * Incrementally marks a generation's blocks as in use.
 * @throws StorageError if a block is referenced twice
 */
export function* claimBlocks(
  from: LoadedFrom,
  { databases, directoryBlocks }: Generation,
  blocks: Blocks,
): Generator<undefined, void> {
  const isOnce = (isFree: boolean): void => {
    if (!isFree) throw damaged(from, 0, 'a block is used twice');
  };
  for (const block of directoryBlocks) isOnce(blocks.claim(block));
  let count = 0;
  for (const { tables } of databases.values()) {
    for (const { block, entries } of tables) {
      if (++count % tablesPerStep === 0) yield undefined;
      isOnce(blocks.claim(block) && blocks.claimLocations(entries));
    }
  }
}

/** Returns whether every copy of this generation's root record is intact. */
export async function isWholeRoot(from: LoadedFrom, generation: number): Promise<boolean> {
  const bytes = Buffer.alloc(checkpointBlockBytes);
  await from.file.read(bytes, (generation % rootBlocks) * checkpointBlockBytes);
  const root = newestRoot(bytes, from.checksum);
  return root?.generation === generation && encodeRoot(root, from.checksum).equals(bytes);
}

async function readDirectory(from: LoadedFrom, root: RootRecord): Promise<Directory> {
  const bytes = await readChecked(from, root.directory, root.directoryBytes);
  try {
    return decodeDirectory(bytes);
  } catch (error) {
    if (!(error instanceof WireError || error instanceof RangeError)) throw error;
    throw damaged(from, root.directory.block * checkpointBlockBytes, 'the directory is damaged');
  }
}

/**
 * A page table within the buffer that holds all tables of its database. `entries` is created
 * lazily, because creating thousands of views would slow down startup.
 */
class LoadedTable implements Table {
  readonly block: number;
  readonly checksum: number;
  readonly #memory: ArrayBufferLike;
  readonly #offset: number;
  #entries: TableEntries | undefined;

  constructor({ block, checksum }: BlockLocation, memory: ArrayBufferLike, offset: number) {
    this.block = block;
    this.checksum = checksum;
    this.#memory = memory;
    this.#offset = offset;
  }

  get entries(): TableEntries {
    this.#entries ??= new Uint32Array(this.#memory, this.#offset, 2 * tablePages);
    return this.#entries;
  }

  get bytes(): Uint8Array {
    return new Uint8Array(this.#memory, this.#offset, checkpointBlockBytes);
  }
}

async function readTables(
  from: LoadedFrom,
  entry: DirectoryEntry,
  gap: Buffer,
): Promise<StoredDatabase> {
  const { name, pageCount } = entry;
  // The entries are read in native byte order. That assumes a little-endian machine, as running
  // SQLite in WebAssembly already does.
  const isSmall = entry.tables.length === 1;
  const bytes = entry.tables.length * checkpointBlockBytes;
  const memory = isSmall ? new ArrayBuffer(bytes) : new SharedArrayBuffer(bytes);
  const tables = entry.tables.map(
    (location, at) => new LoadedTable(location, memory, at * checkpointBlockBytes),
  );
  const runs = runsOf(tables);
  const readers = Array.from({ length: Math.min(readsAtOnce, runs.length) }, async () => {
    for (let run = runs.pop(); run; run = runs.pop()) await readRun(from, run, gap);
  });
  await Promise.all(readers);
  if (isSmall) return { name, pageCount, tables: tables.map(trimmed) };
  return { name, pageCount, tables, locations: new Uint32Array(memory) };
}

/** Groups tables into runs that can be read together, in file order. */
function runsOf(tables: readonly LoadedTable[]): LoadedTable[][] {
  const runs: LoadedTable[][] = [];
  let run: LoadedTable[] = [];
  let first = 0;
  let next = 0;
  for (const table of tables.toSorted((a, b) => a.block - b.block)) {
    const { block } = table;
    const isNear = block >= next && block - next <= maxGap && block - first < maxRun;
    if (run.length === 0 || !isNear) {
      run = [];
      runs.push(run);
      first = block;
    }
    run.push(table);
    next = block + 1;
  }
  return runs;
}

/**
 * Reads a run of page tables with scatter I/O, so that the kernel copies each table directly to its
 * final place in memory. That memory is newly allocated, so touching it causes slow page faults.
 * This way they occur on the I/O threads rather than on the calling thread.
 */
async function readRun(from: LoadedFrom, run: readonly LoadedTable[], gap: Buffer): Promise<void> {
  const first = run[0]?.block ?? 0;
  const contents: Uint8Array[] = [];
  const targets: Uint8Array[] = [];
  let next = first;
  for (const { block, bytes } of run) {
    if (block > next) targets.push(gap.subarray(0, (block - next) * checkpointBlockBytes));
    contents.push(bytes);
    targets.push(bytes);
    next = block + 1;
  }
  const readBytes = await readScattered(from.file, targets, first * checkpointBlockBytes);
  const end = first + readBytes / checkpointBlockBytes;
  const wrong = run.find(
    ({ block, checksum }, at) => block + 1 > end || from.checksum(contents[at] ?? gap) !== checksum,
  );
  if (wrong !== undefined) {
    throw damaged(from, wrong.block * checkpointBlockBytes, 'the checksum is wrong');
  }
}

async function readChecked(
  from: LoadedFrom,
  location: BlockLocation,
  length: number,
): Promise<Buffer> {
  const offset = location.block * checkpointBlockBytes;
  const isPossible = offset + length <= from.file.sizeBytes;
  const bytes = Buffer.alloc(isPossible ? length : 0);
  await from.file.read(bytes, offset);
  if (!isPossible || from.checksum(bytes) !== location.checksum) {
    throw damaged(from, offset, 'the checksum is wrong');
  }
  return bytes;
}

function damaged({ path }: LoadedFrom, offset: number, what: string): StorageError {
  return new StorageError(path, offset, what, keepFiles);
}
