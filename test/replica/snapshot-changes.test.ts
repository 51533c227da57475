import t from 'tap';
import { pageBytes } from '../../src/protocol/commands.ts';
import { databasesPerTurn } from '../../src/replica/checkpointing.ts';
import { maxMarks, SnapshotMarks } from '../../src/replica/snapshot-marks.ts';
import {
  pagesPerSlice,
  sharedPagesPerSlice,
  sliceOf,
  smallWorkPerTurn,
  snapshotOf,
  unreadableSnapshot,
} from '../../src/replica/snapshot-writer.ts';
import { bytesOfSlice } from '../../src/vfs/checkpoint/page-slice.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { Database } from '../../src/vfs/versions/database.ts';
import { drive } from '../support/drive.ts';
import { gate, TurnClock } from './state-support.ts';

const upTo = (count: number) => Array.from({ length: count }, (_, at) => at + 1);
const marksIn = (bytes: Buffer) =>
  upTo(bytes.length / pageBytes).map((n) => bytes[n * pageBytes - 1]);
const pagesOf = (numbers: number[]) =>
  numbers.map((number) => ({ number, content: Buffer.alloc(pageBytes, number) }));

async function allOf<Item>(source: AsyncIterable<Item>): Promise<Item[]> {
  const items: Item[] = [];
  for await (const item of source) items.push(item);
  return items;
}

/** Creates a database in which each page is filled with its number, which is also its checksum. */
function setUp(pageCount: number) {
  const clock = new TurnClock();
  const database = new Database(new PageStore({}, { pageChecksum: (page) => page[0] }), 'app');
  database.applyRemote(pagesOf(upTo(pageCount)), pageCount);
  const read = ({ state }, earlier?: object) => drive(clock, allOf(state.changesSince(earlier)));
  return { clock, database, read };
}

/** Opens an empty checkpoint, so that unchanged pages might be evicted. */
const allowEviction = ({ store }: Database) => store.memory.openCheckpoint({}, () => {});

t.test('the versions of the latest snapshots are known by their index and term', (t) => {
  const { database } = setUp(1);
  const marks = new SnapshotMarks();
  t.equal(marks.versionsAt({ index: 1, term: 1 }), undefined);
  for (const index of [...upTo(maxMarks), maxMarks]) {
    marks.set({ index, term: 1 }, new Map([[database, database.committedVersion]]));
    database.applyRemote(pagesOf([2]));
  }
  const versionAt = (index: number) => marks.versionsAt({ index, term: 1 })?.get(database);
  t.strictSame([1, 2, maxMarks, maxMarks + 1].map(versionAt), [
    undefined,
    2,
    maxMarks + 1,
    undefined,
  ]);
  t.equal(marks.versionsAt({ index: maxMarks, term: 2 }), undefined);
  t.equal(marks.versionsAt(undefined), undefined);
  t.end();
});

t.test('a snapshot yields the pages changed since a known one, or else all pages', async (t) => {
  const { clock, database, read } = setUp(3);
  const marks = new SnapshotMarks();
  marks.set({ index: 1, term: 1 }, new Map([[database, database.committedVersion]]));
  database.applyRemote(pagesOf([3]));
  marks.set({ index: 2, term: 1 }, new Map([[database, database.committedVersion]]));
  allowEviction(database);
  const snapshot = snapshotOf([database], clock, { marks });
  for (const [index, numbers, isNew] of [
    [1, [3], false],
    [2, [], false],
    [3, [1, 2, 3], true],
  ]) {
    const [slice, ...others] = await read(snapshot, { index, term: 1 });
    const { pages, ...rest } = slice;
    t.strictSame(rest, { name: 'app', pageCount: 3, isNew, numbers, checksums: numbers });
    t.strictSame([marksIn(bytesOfSlice(slice)), others], [numbers, []]);
    t.equal(pages instanceof Uint8Array, isNew, 'only pages that might be evicted are copied');
  }
});

t.test('each full slice ends a turn, and is smaller if its pages are copied', async (t) => {
  for (const [isCopied, sizes, turns] of [
    [false, [sharedPagesPerSlice, 1], 1],
    [true, [pagesPerSlice, pagesPerSlice], 2],
    [true, [pagesPerSlice, 1], 1],
  ]) {
    const pageCount = sizes[0] + sizes[1];
    const { clock, database, read } = setUp(pageCount);
    if (isCopied) allowEviction(database);
    const slices = await read(snapshotOf([database], clock));
    t.strictSame([slices.map(({ numbers }) => numbers.length), clock.turns], [sizes, turns]);
    t.strictSame(marksIn(Buffer.concat(slices.map(bytesOfSlice))), [
      ...Buffer.from(upTo(pageCount)),
    ]);
  }
});

t.test('small databases share a turn', async (t) => {
  const { clock, database, read } = setUp(3);
  const slices = await read(snapshotOf(Array(smallWorkPerTurn).fill(database), clock));
  t.strictSame([slices.length, clock.turns], [smallWorkPerTurn, 4]);
});

t.test('unchanged databases are only named, in their order, and share slices', async (t) => {
  const { clock, database, read } = setUp(1);
  const idle = upTo(databasesPerTurn + 4).map((n) => new Database(database.store, `idle-${n}`));
  const databases = idle.toSpliced(2, 0, database);
  const [marks, entry] = [new SnapshotMarks(), { index: 1, term: 1 }];
  await read(snapshotOf(databases, clock, { versions: marks.add(entry) }));
  database.applyRemote(pagesOf([2]));
  const versions = new Map();
  const slices = await read(snapshotOf(databases, clock, { marks, versions }), entry);
  t.strictSame(
    slices.map(({ numbers, unchanged = [] }) => [unchanged.length, numbers]),
    [
      [2, [2]],
      [databasesPerTurn, []],
      [0, []],
    ],
  );
  t.equal(
    slices.flatMap(({ name, unchanged = [] }) => [...unchanged, name]).join(),
    databases.map(({ name }) => name).join(),
  );
  t.equal(versions.size, databases.length);
});

t.test('a snapshot is read only after it is ready, and before it is released', async (t) => {
  const { clock, database, read } = setUp(1);
  const ready = gate();
  const snapshot = snapshotOf([database], clock, { ready: ready.promise });
  const slices = snapshot.state.changesSince(undefined)[Symbol.asyncIterator]();
  const first = slices.next();
  t.equal(await Promise.race([first, clock.elapse()]), undefined);
  ready.open();
  t.match(await first, { value: { numbers: [1] } });
  snapshot.release();
  t.equal(database.pinCount, 0);
  await t.rejects(drive(clock, slices.next()), /released/);
  const empty = snapshotOf([], clock);
  empty.release();
  await t.rejects(read(empty), /released/);
});

t.test('a snapshot that wants no locations releases them at once', (t) => {
  const { state } = snapshotOf([], new TurnClock());
  let releases = 0;
  state.placed({ release: () => releases++ });
  t.strictSame([state.wantsLocations, releases], [undefined, 1]);
  t.end();
});

t.test('the snapshot of a stopped server cannot be read', async (t) => {
  await t.rejects(allOf(unreadableSnapshot('a bad entry').chunks()), /a bad entry/);
});

t.test('an image is copied in slices, into the previous buffer if it has the same size', (t) => {
  const third = 2 * pagesPerSlice + 1;
  const image = setUp(third + 1).database.pinCommitted();
  const first = sliceOf(image, 1);
  t.strictSame(marksIn(first), upTo(pagesPerSlice));
  t.equal(sliceOf(image, pagesPerSlice + 1, first), first);
  t.strictSame(marksIn(first), upTo(2 * pagesPerSlice).slice(pagesPerSlice));
  t.strictSame(marksIn(sliceOf(image, third, first)), [third, third + 1]);
  t.end();
});
