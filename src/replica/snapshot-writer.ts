import { assert } from '../base/assert.ts';
import type { Clock } from '../base/clock.ts';
import { nextTurn } from '../base/next-turn.ts';
import { pageBytes } from '../protocol/commands.ts';
import { type ChangedDatabase, headOfChanges } from '../protocol/page-changes.ts';
import { bytesOfPart, type SharedPart } from '../pages/page-slice.ts';
import { headOf, headOfDatabase, snapshotBytes } from '../protocol/snapshot-content.ts';
import type { EntryName, SnapshotData } from '../raft/types.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { Image } from '../vfs/versions/image.ts';
import type { PageFiling, VersionOf } from './checkpointing.ts';
import { SnapshotMarks, type Versions } from './snapshot-marks.ts';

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
  readonly filing?: PageFiling | undefined;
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
  { filing, marks = new SnapshotMarks(), ready }: SnapshotExtras = {},
): SnapshotData {
  const pinned = databases.map((database): Pinned => {
    const image = database.pinCommitted();
    const { committed: version, name } = database;
    return { database, version, name, image, pageCount: image.pageCount };
  });
  const ended = filing?.snapshotBegins();
  let released = false;
  const turn = async (): Promise<void> => {
    await nextTurn(clock);
    assert(!released, 'a snapshot is read before it is released');
  };
  async function* whenReady(parts: Parts): Parts {
    await ready;
    assert(!released, 'a snapshot is read before it is released');
    yield* parts;
  }
  const content = () => whenReady(contentOf(pinned, turn));
  const changesSince = (earlier: EntryName | undefined) =>
    whenReady(changesIn(pinned, marks.versionsAt(earlier), turn));
  return {
    sizeBytes: snapshotBytes(pinned),
    chunks: () => copiesOf(content()),
    changesSince: (earlier) => copiesOf(changesSince(earlier)),
    sharedParts: (changes) => (changes === undefined ? content() : changesSince(changes.since)),
    ...filing?.forSnapshot(pinned),
    release() {
      if (released) return;
      released = true;
      for (const { image } of pinned) image.release();
      ended?.();
    },
  };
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

type Parts = AsyncGenerator<Uint8Array | SharedPart>;

/** Lets others use the thread. */
type Turn = () => Promise<void>;

/** The whole content. */
async function* contentOf(pinned: readonly Pinned[], turn: Turn): Parts {
  yield headOf(pinned.length);
  for (const database of pinned) {
    const { image, pageCount } = database;
    yield headOfDatabase(database);
    for (let first = 1; first <= pageCount; first += sharedPagesPerSlice) {
      const length = Math.min(sharedPagesPerSlice, pageCount - first + 1);
      const numbers = Array.from({ length }, (_, i) => first + i);
      yield* pagesOf(image, { numbers, areChanged: false, headOf: () => nothing }, turn);
    }
  }
}

const nothing = Buffer.alloc(0);
/** Versions count from 0. */
const beforeAll = -1;

/** What has changed, in the format of protocol/page-changes.ts. */
async function* changesIn(
  pinned: readonly Pinned[],
  versions: Versions | undefined,
  turn: Turn,
): Parts {
  for (const { database, image, name, pageCount } of pinned) {
    const since = versions?.get(database);
    const changed: ChangedDatabase = { name, pageCount, isNew: since === undefined };
    const slice = (numbers: readonly number[]): Slice => ({
      numbers,
      areChanged: since !== undefined,
      headOf: (some) => headOfChanges(changed, some),
    });
    let numbers: number[] = [];
    for (const number of image.changedSince(since ?? beforeAll)) {
      numbers.push(number);
      if (numbers.length < sharedPagesPerSlice) continue;
      yield* pagesOf(image, slice(numbers), turn);
      numbers = [];
    }
    // Also without a page: the database still exists.
    yield* pagesOf(image, slice(numbers), turn);
  }
}

/** Pages that are read together. */
interface Slice {
  readonly numbers: readonly number[];
  /** See `Image.runsOf`. */
  readonly areChanged: boolean;
  /** The bytes before the contents of these pages. */
  readonly headOf: (numbers: readonly number[]) => Uint8Array;
}

async function* pagesOf(image: Image, { numbers, areChanged, headOf }: Slice, turn: Turn): Parts {
  const runs = image.runsOf(numbers, areChanged);
  if (runs !== undefined) {
    yield { head: headOf(numbers), runs };
    await turn();
    return;
  }
  for (let from = 0; from < numbers.length; from += pagesPerSlice) {
    const some = numbers.slice(from, from + pagesPerSlice);
    const head = headOf(some);
    const bytes = Buffer.allocUnsafeSlow(head.length + some.length * pageBytes);
    bytes.set(head);
    const copied = image.copyPages(some, bytes, head.length);
    if (copied !== undefined) await copied;
    yield bytes;
    await turn();
  }
}

async function* copiesOf(parts: Parts): AsyncGenerator<Uint8Array> {
  for await (const part of parts) yield bytesOfPart(part);
}
