import { assert } from '../base/assert.ts';
import type { Clock } from '../base/clock.ts';
import { nextTurn } from '../base/next-turn.ts';
import { StateSnapshot } from '../pages/checkpoint-port.ts';
import type { PageSlice } from '../pages/page-slice.ts';
import { pageBytes } from '../protocol/commands.ts';
import { snapshotBytes } from '../protocol/snapshot-content.ts';
import type { SnapshotData } from '../raft/types.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { Image } from '../vfs/versions/image.ts';
import type { Checkpointing, VersionOf } from './checkpointing.ts';
import { SnapshotMarks } from './snapshot-marks.ts';

/** Pages copied between two turns of the event loop: about a tenth of a millisecond. */
const pagesPerSlice = 16;
/** Pages that another thread copies take less time. */
const sharedPagesPerSlice = 128;

/** A database in a snapshot. The version is pinned. */
interface Pinned extends VersionOf {
  readonly name: string;
  readonly image: Image;
  readonly pageCount: number;
}

/** What a snapshot can have beside its databases. */
export interface SnapshotExtras {
  /** Knows the earlier snapshots. */
  readonly marks?: SnapshotMarks;
  /** Wants to know where the pages are when they are in a checkpoint. */
  readonly checkpointing?: Checkpointing | undefined;
  /** No byte of the snapshot can be read before this resolves: see `CommitSubscriber.beforeSnapshot`. */
  readonly ready?: Promise<unknown>;
}

/**
 * A snapshot with the committed versions of `databases`. The versions stay pinned until `release`; other transactions can go
 * on meanwhile.
 */
export function snapshotOf(
  databases: readonly Database[],
  clock: Clock,
  { checkpointing, marks = new SnapshotMarks(), ready }: SnapshotExtras = {},
): StateSnapshot {
  const pinned = databases.map((database): Pinned => {
    const image = database.pinCommitted();
    const { committed: version, name } = database;
    return { database, version, name, image, pageCount: image.pageCount };
  });
  const ended = checkpointing?.snapshotBegins();
  let released = false;
  const check = (): void => assert(!released, 'a snapshot is read before it is released');
  return new StateSnapshot({
    sizeBytes: snapshotBytes(pinned),
    databaseCount: pinned.length,
    async *changesSince(earlier) {
      await ready;
      check();
      const versions = marks.versionsAt(earlier);
      for (const one of pinned) {
        for await (const slice of slicesOf(one, versions?.get(one.database))) {
          yield slice;
          await nextTurn(clock);
          check();
        }
      }
    },
    ...(checkpointing?.forSnapshot(pinned) ?? {
      wantsPlaces: undefined,
      placed: ({ release }) => release(),
    }),
    release() {
      if (released) return;
      released = true;
      for (const { image } of pinned) image.release();
      ended?.();
    },
  });
}

/** Stands for a snapshot that cannot be taken, because entries are missing in the databases. */
export function unreadableSnapshot(reason: string): SnapshotData {
  return {
    sizeBytes: 0,
    // biome-ignore lint/correctness/useYield: there is nothing to read
    async *chunks() {
      throw new Error(`there is no state to write: ${reason}`);
    },
    release() {},
  };
}

/** Copies of the pages from `first` on, as many as one slice holds. @param used an earlier slice that may be overwritten */
export function sliceOf(image: Image, first: number, used?: Buffer): Buffer {
  const count = Math.min(pagesPerSlice, image.pageCount - first + 1);
  const slice = used?.length === count * pageBytes ? used : Buffer.allocUnsafe(count * pageBytes);
  for (let i = 0; i < count; i++) image.copyPage(first + i, slice, i * pageBytes);
  return slice;
}

/** The pages that have changed after the version `since`, or all. */
async function* slicesOf(
  { image, name, pageCount }: Pinned,
  since: number | undefined,
): AsyncGenerator<PageSlice> {
  const isNew = since === undefined;
  for (const all of groupsOf(isNew ? upTo(pageCount) : image.changedSince(since))) {
    const runs = image.runsOf(all, !isNew);
    if (runs !== undefined) yield { name, pageCount, isNew, numbers: all, pages: runs };
    for (let from = 0; runs === undefined && from < all.length; from += pagesPerSlice) {
      const numbers = all.slice(from, from + pagesPerSlice);
      const pages = Buffer.allocUnsafeSlow(numbers.length * pageBytes);
      await image.copyPages(numbers, pages, 0);
      yield { name, pageCount, isNew, numbers, pages };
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
  // Also without a page: the database still exists.
  yield group;
}
