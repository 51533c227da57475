import { assert } from '../base/assert.ts';
import type { Clock } from '../base/clock.ts';
import { TurnQuota } from '../base/next-turn.ts';
import { pageBytes } from '../protocol/commands.ts';
import { type SnapshotDatabase, snapshotBytes } from '../protocol/snapshot-content.ts';
import type { SnapshotData } from '../raft/types.ts';
import { StateSnapshot } from '../vfs/checkpoint/checkpoint-port.ts';
import type { PageSlice } from '../vfs/checkpoint/page-slice.ts';
import { Cut } from '../vfs/versions/cut.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { Image } from '../vfs/versions/image.ts';
import { type Checkpointing, databasesPerTurn } from './checkpointing.ts';
import { SnapshotMarks } from './snapshot-marks.ts';

/** The number of pages copied per event loop turn, which takes about a tenth of a millisecond. */
export const pagesPerSlice = 16;
/**
 * The number of pages handed over per event loop turn when they are passed by reference and another
 * thread copies them. That costs this thread less, so the number is larger than `pagesPerSlice`.
 */
export const sharedPagesPerSlice = 128;
/**
 * Slices of fewer than `pagesPerSlice` pages share a turn, until they and their pages add up to this
 * number. That takes a few milliseconds.
 */
export const smallWorkPerTurn = 256;

/** The optional inputs of a snapshot, other than its databases. */
export interface SnapshotExtras {
  /**
   * The version of each database in earlier snapshots, which is used to find the pages that have
   * changed since.
   */
  readonly marks?: SnapshotMarks;
  /** Receives the version of each database that has been read. See `SnapshotMarks.add`. */
  readonly versions?: Map<Database, number>;
  /** Receives the location of each page when the pages are written to a checkpoint. */
  readonly checkpointing?: Checkpointing | undefined;
  /** The snapshot cannot be read until this resolves. See `CommitSubscriber.beforeSnapshot`. */
  readonly ready?: Promise<unknown>;
}

/**
 * Takes a snapshot of the committed versions of `databases`. The versions stay pinned until
 * `release`, and other transactions can continue in the meantime.
 */
export function snapshotOf(
  databases: readonly Database[],
  clock: Clock,
  { checkpointing, marks = new SnapshotMarks(), ready, versions }: SnapshotExtras = {},
): StateSnapshot {
  const cut = new Cut(databases);
  const ended = checkpointing?.snapshotBegins();
  const hooks = checkpointing?.forSnapshot(cut);
  /** The images that are being read. A reader may stop at any point. */
  const images = new Set<Image>();
  let released = false;
  const check = (): void => assert(!released, 'a snapshot is read before it is released');
  return new StateSnapshot({
    sizeBytes: snapshotBytes(headsOf(databases)),
    databaseCount: databases.length,
    async *changesSince(earlier) {
      await ready;
      check();
      const before = marks.versionsAt(earlier);
      const quota = new TurnQuota(clock, smallWorkPerTurn);
      const names: string[] = [];
      for (const database of databases) {
        const since = before?.get(database);
        const { number } = cut.versionOf(database);
        versions?.set(database, number);
        // A name costs far less than a slice. The last database has to carry the names before it.
        if (since === number && names.length < databasesPerTurn && database !== databases.at(-1)) {
          names.push(database.name);
          continue;
        }
        const image = cut.imageOf(database);
        images.add(image);
        for await (const slice of slicesOf(database.name, image, since)) {
          const unchanged = names.splice(0);
          yield unchanged.length > 0 ? { ...slice, unchanged } : slice;
          const { length } = slice.numbers;
          const work = 1 + length + (smallWorkPerTurn * unchanged.length) / databasesPerTurn;
          await quota.spend(length < pagesPerSlice ? work : smallWorkPerTurn);
          check();
        }
        image.release();
        images.delete(image);
      }
    },
    ...(hooks ?? {
      wantsLocations: undefined,
      placed: ({ release }) => release(),
    }),
    release() {
      if (released) return;
      released = true;
      for (const image of images) image.release();
      cut.release();
      ended?.();
      hooks?.release();
    },
  });
}

/**
 * Returns a placeholder snapshot that throws when read. It is used when the databases are missing
 * log entries, so that no valid snapshot can be taken.
 */
export function unreadableSnapshot(reason: string): SnapshotData {
  return {
    sizeBytes: 0,
    // biome-ignore lint/correctness/useYield: the generator only throws
    async *chunks() {
      throw new Error(`there is no state to write: ${reason}`);
    },
    release() {},
  };
}

/**
 * Copies one slice of pages, starting at `first`.
 * @param used an earlier slice whose buffer may be reused
 */
export function sliceOf(
  image: Pick<Image, 'copyPage' | 'pageCount'>,
  first: number,
  used?: Buffer,
): Buffer {
  const count = Math.min(pagesPerSlice, image.pageCount - first + 1);
  const slice = used?.length === count * pageBytes ? used : Buffer.allocUnsafe(count * pageBytes);
  for (let i = 0; i < count; i++) image.copyPage(first + i, slice, i * pageBytes);
  return slice;
}

function* headsOf(databases: readonly Database[]): Generator<SnapshotDatabase> {
  for (const { committedPageCount, name } of databases)
    yield { name, pageCount: committedPageCount };
}

/** Yields the pages that changed after version `since`, or all pages if it is undefined. */
async function* slicesOf(
  name: string,
  image: Image,
  since: number | undefined,
): AsyncGenerator<PageSlice> {
  const { pageCount } = image;
  const isNew = since === undefined;
  for (const all of groupsOf(isNew ? upTo(pageCount) : image.changedSince(since))) {
    const runs = image.runsOf(all, !isNew);
    if (runs !== undefined) {
      yield {
        name,
        pageCount,
        isNew,
        numbers: all,
        pages: runs,
        checksums: image.checksumsOf(all),
      };
    }
    for (let from = 0; runs === undefined && from < all.length; from += pagesPerSlice) {
      const numbers = all.slice(from, from + pagesPerSlice);
      const pages = Buffer.allocUnsafeSlow(numbers.length * pageBytes);
      await image.copyPages(numbers, pages, 0);
      yield { name, pageCount, isNew, numbers, pages, checksums: image.checksumsOf(numbers) };
    }
  }
}

function* upTo(pageCount: number): Generator<number> {
  for (let page = 1; page <= pageCount; page++) yield page;
}

function* groupsOf(pages: Iterable<number>): Generator<number[]> {
  let group: number[] = [];
  for (const page of pages) {
    group.push(page);
    if (group.length < sharedPagesPerSlice) continue;
    yield group;
    group = [];
  }
  // Yield the last group even if it has no pages. A database for which nothing is yielded is taken
  // to have been deleted.
  yield group;
}
