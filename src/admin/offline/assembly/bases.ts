import { join } from 'node:path';
import type { Index, Term } from '../../../base/ids.ts';
import { type Page, pageBytes } from '../../../protocol/commands.ts';
import type { SnapshotMeta } from '../../../raft/types.ts';
import { restoreDatabases } from '../../../replica/snapshot-reader.ts';
import { nodeClock } from '../../../runtime/process/node-clock.ts';
import { checkCheckpoint } from '../../../storage/checkpoint/check-checkpoint.ts';
import { type Generation, pageLocationOf } from '../../../storage/checkpoint/generation.ts';
import {
  checkpointName,
  parseFileName,
  type SnapshotId,
  snapshotName,
} from '../../../storage/directory/file-names.ts';
import { crc } from '../../../storage/disk/crc.ts';
import { type Disk, readWhole } from '../../../storage/disk/disk.ts';
import { garblingUnreadable } from '../../../storage/disk/read-errors.ts';
import { StorageError } from '../../../storage/errors.ts';
import { decodeSnapshotMeta } from '../../../storage/snapshot/snapshot-meta.ts';
import { SnapshotPages } from '../../../storage/snapshot/snapshot-pages.ts';
import { SnapshotReader } from '../../../storage/snapshot/snapshot-reader.ts';
import { claimedPageCount } from '../../../vfs/page-one.ts';
import type { AssembledDatabase } from './assembled-database.ts';

/** A copy of all databases as of one entry, from which the log can be replayed. */
export interface Base {
  readonly index: Index;
  readonly term: Term | undefined;
  /** Undefined if it is damaged. */
  readonly meta: SnapshotMeta | undefined;
  /**
   * - `intact`: it needs nothing else.
   * - `checkable`: some pages are damaged, but each has a checksum by which a copy is recognized.
   * - `damaged`: nothing tells which of its pages are right.
   */
  readonly state: 'intact' | 'checkable' | 'damaged';
  /** Writes its pages over those that the databases have so far. */
  load(open: (name: string) => AssembledDatabase): Promise<void>;
}

const pagesAtOnce = 256;

/** Returns a data directory's snapshots and checkpoint, oldest first. */
export async function findBases(given: Disk, directory: string): Promise<Base[]> {
  const disk = garblingUnreadable(given);
  const bases: Base[] = [];
  for (const file of (await disk.list(directory)).map(parseFileName)) {
    if (file.kind === 'snapshot') bases.push(await snapshotBase(disk, directory, file.id));
  }
  const { damagedPages, generation } = await checkCheckpoint(given, directory);
  if (generation?.meta !== undefined) {
    const { meta } = generation;
    bases.push({
      ...meta,
      meta,
      state: damagedPages.length === 0 ? 'intact' : 'checkable',
      load: (open) => loadCheckpoint(disk, join(directory, checkpointName), generation, open),
    });
  }
  return bases.sort((a, b) => a.index - b.index);
}

/** Loads the contents of an intact snapshot. */
export async function loadSnapshot(
  chunks: AsyncIterable<Uint8Array>,
  open: (name: string) => AssembledDatabase,
): Promise<void> {
  await restoreDatabases(chunks, open, nodeClock);
}

async function snapshotBase(disk: Disk, directory: string, id: SnapshotId): Promise<Base> {
  const path = join(directory, snapshotName(id));
  const described = await readWhole(disk, `${path}.meta`).catch(() => Buffer.alloc(0));
  const meta = decodeSnapshotMeta(id, described);
  const withReader = async <T>(use: (reader: SnapshotReader) => Promise<T>): Promise<T> => {
    const reader = await SnapshotReader.open(disk, path);
    return use(reader).finally(() => reader.close());
  };
  const contentBytes = await withReader((reader) => reader.verify()).catch((error: unknown) => {
    if (!(error instanceof StorageError)) throw error;
    return 0;
  });
  // Anything shorter than the header of its contents passes for an uncompressed snapshot.
  const isIntact = contentBytes >= 16;
  return {
    ...id,
    meta: typeof meta === 'string' ? undefined : meta,
    state: isIntact ? 'intact' : 'damaged',
    load: (open) =>
      isIntact
        ? withReader((reader) => loadSnapshot(reader.chunks(), open))
        : loadDamagedSnapshot(disk, path, open),
  };
}

async function loadDamagedSnapshot(
  disk: Disk,
  path: string,
  open: (name: string) => AssembledDatabase,
): Promise<void> {
  const snapshot = await SnapshotPages.open(disk, path, true);
  if (snapshot === undefined) return;
  try {
    for (const [name, pageCount] of await snapshot.databases()) {
      const database = open(name);
      database.resetTo(pageCount);
      for (const numbers of groupsUpTo(pageCount)) {
        const contents = await snapshot.read(name, numbers);
        database.put(pagesOf(numbers, contents), 'unverified');
      }
    }
  } finally {
    await snapshot.close();
  }
}

/** Takes each page from the checkpoint, or keeps the one that is there, whichever has its checksum. */
async function loadCheckpoint(
  disk: Disk,
  path: string,
  { databases }: Generation,
  open: (name: string) => AssembledDatabase,
): Promise<void> {
  const file = await disk.openForReading(path);
  try {
    for (const stored of databases.values()) {
      const database = open(stored.name);
      database.resetTo(stored.pageCount);
      const findPage = async (number: number): Promise<Buffer | undefined> => {
        const { block, checksum } = pageLocationOf(stored, number);
        const page = Buffer.alloc(pageBytes);
        if (block === 0) return page;
        await file.read(page, block * pageBytes);
        if (crc(page) === checksum) return page;
        const earlier = database.read(number);
        return crc(earlier) === checksum ? earlier : undefined;
      };
      for (const numbers of groupsUpTo(stored.pageCount)) {
        database.put(pagesOf(numbers, await Promise.all(numbers.map(findPage))), 'intact');
      }
      const isWholePage = stored.pageCount === 1 && database.pagesThatAre('lost').length === 0;
      if (isWholePage && claimedPageCount(database.read(1)) === 0) database.resetTo(0);
    }
  } finally {
    await file.close();
  }
}

function* groupsUpTo(pageCount: number): Generator<number[]> {
  for (let first = 1; first <= pageCount; first += pagesAtOnce) {
    const length = Math.min(pagesAtOnce, pageCount - first + 1);
    yield Array.from({ length }, (_, at) => first + at);
  }
}

function pagesOf(
  numbers: readonly number[],
  contents: readonly (Uint8Array | undefined)[],
): Page[] {
  return numbers.flatMap((number, at) => (contents[at] ? [{ number, content: contents[at] }] : []));
}
