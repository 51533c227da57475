import { WireError } from '../../base/errors.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import type { ReadableFile } from '../disk.ts';
import { StorageError } from '../errors.ts';
import { rejoin } from '../findings.ts';
import type { Blocks } from './blocks.ts';
import {
  checkpointBlockBytes,
  type Directory,
  type DirectoryEntry,
  decodeDirectory,
  encodeRoot,
  newestRoot,
  type Place,
  type RootRecord,
  rootBlocks,
  tablePages,
} from './format.ts';
import type { Generation, StoredDatabase, Table } from './generation.ts';

/** Reads that are under way at the same time. */
const readsAtOnce = 8;
/** Tables that lie near each other are read together: up to 512 KiB. */
const longestRun = 128;
/** Up to this many blocks without a table are read, too: two reads would take longer. */
const longestGap = 32;

/** Gets the last entry of a checkpoint before the tables are read, which takes long. They may still turn out to be damaged. */
export type OnMeta = (meta: SnapshotMeta | undefined) => void;

/** Where a generation is read from. */
export interface LoadedFrom {
  readonly path: string;
  readonly file: ReadableFile;
  readonly checksum: (bytes: Uint8Array) => number;
  readonly onMeta?: OnMeta | undefined;
}

/**
 * Reads the newest generation of a checkpoint file. The pages are not read.
 * @param blocks see `claimBlocks`
 * @throws StorageError when the file is damaged
 */
export async function loadGeneration(from: LoadedFrom, blocks?: Blocks): Promise<Generation> {
  const bytes = Buffer.alloc(rootBlocks * checkpointBlockBytes);
  await from.file.read(bytes, 0);
  const root = newestRoot(bytes, from.checksum);
  if (root === undefined) throw damaged(from, 0, 'no root record is whole');
  const directory = await readDirectory(from, root);
  from.onMeta?.(directory.meta);
  const databases = new Map<string, StoredDatabase>();
  for (const entry of directory.databases) databases.set(entry.name, await readTables(from, entry));
  const length = Math.ceil(root.directoryBytes / checkpointBlockBytes);
  const directoryBlocks = Array.from({ length }, (_, i) => root.directory.block + i);
  const { meta } = directory;
  const generation: Generation = { number: root.generation, meta, databases, directoryBlocks };
  if (blocks !== undefined) for (const _ of claimBlocks(from, generation, blocks));
  return generation;
}

/** Tables whose blocks are marked in one step: about a millisecond. */
const tablesPerStep = 64;

/** Marks the blocks of a generation as used, in steps. @throws StorageError when two pages have the same block */
export function* claimBlocks(
  from: LoadedFrom,
  { databases, directoryBlocks }: Generation,
  blocks: Blocks,
): Generator<undefined, void> {
  const isOnce = (isFree: boolean): void => {
    if (!isFree) throw damaged(from, 0, 'a block is used twice');
  };
  for (const block of directoryBlocks) isOnce(blocks.claim(block));
  for (const { tables } of databases.values()) {
    for (const [at, { block, entries }] of tables.entries()) {
      if (at % tablesPerStep === tablesPerStep - 1) yield undefined;
      isOnce(blocks.claim(block) && blocks.claimPlaces(entries));
    }
  }
}

/** Whether every copy of the root record of this generation is whole. */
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

async function readTables(from: LoadedFrom, entry: DirectoryEntry): Promise<StoredDatabase> {
  const { name, pageCount } = entry;
  const wordsPerTable = 2 * tablePages;
  // Like SQLite in WebAssembly, this needs a machine with little-endian numbers.
  const places = new Uint32Array(new SharedArrayBuffer(entry.tables.length * checkpointBlockBytes));
  const tables = entry.tables.map(
    ({ block, checksum }, at): Table => ({
      block,
      checksum,
      entries: places.subarray(at * wordsPerTable, (at + 1) * wordsPerTable),
    }),
  );
  const runs = runsOf(tables);
  const readers = Array.from({ length: Math.min(readsAtOnce, runs.length) }, async () => {
    // The first use of new memory takes longer than reading into it.
    const buffer = Buffer.allocUnsafeSlow(longestRun * checkpointBlockBytes);
    for (let run = runs.pop(); run; run = runs.pop()) await readRun(from, run, buffer);
  });
  await Promise.all(readers);
  return { name, pageCount, tables, places };
}

/** Tables that are read together, in the order of the file. */
function runsOf(tables: readonly Table[]): Table[][] {
  const runs: Table[][] = [];
  let run: Table[] = [];
  for (const table of tables.toSorted((a, b) => a.block - b.block)) {
    const [first = table] = run;
    const gap = table.block - (run.at(-1) ?? table).block - 1;
    if (gap > longestGap || table.block - first.block >= longestRun) {
      runs.push(run);
      run = [];
    }
    run.push(table);
  }
  if (run.length > 0) runs.push(run);
  return runs;
}

async function readRun(from: LoadedFrom, run: readonly Table[], buffer: Buffer): Promise<void> {
  const first = run[0]?.block ?? 0;
  const bytes = buffer.subarray(0, ((run.at(-1)?.block ?? 0) + 1 - first) * checkpointBlockBytes);
  const read = await from.file.read(bytes, first * checkpointBlockBytes);
  for (const { block, checksum, entries } of run) {
    const at = (block - first) * checkpointBlockBytes;
    const table = bytes.subarray(at, at + checkpointBlockBytes);
    if (at + checkpointBlockBytes > read || from.checksum(table) !== checksum) {
      throw damaged(from, block * checkpointBlockBytes, 'the checksum is wrong');
    }
    entries.set(new Uint32Array(table.buffer, at, entries.length));
  }
}

async function readChecked(from: LoadedFrom, place: Place, length: number): Promise<Buffer> {
  const offset = place.block * checkpointBlockBytes;
  const isPossible = offset + length <= from.file.sizeBytes;
  const bytes = Buffer.alloc(isPossible ? length : 0);
  await from.file.read(bytes, offset);
  if (!isPossible || from.checksum(bytes) !== place.checksum) {
    throw damaged(from, offset, 'the checksum is wrong');
  }
  return bytes;
}

function damaged({ path }: LoadedFrom, offset: number, what: string): StorageError {
  return new StorageError(path, offset, what, rejoin);
}
