import t from 'tap';
import { pageBytes } from '../../src/protocol/commands.ts';
import { headOf, headOfDatabase } from '../../src/protocol/snapshot-content.ts';
import { pagesPerSlice, restoreDatabases } from '../../src/replica/snapshot-reader.ts';
import { drive } from '../support/drive.ts';
import { headerPage, TurnClock } from './state-support.ts';

const upTo = (count: number) => Array.from({ length: count }, (_, at) => at + 1);

/** Builds a write-ahead log. A frame with a page count ends a transaction. */
function walOf(frames: [number: number, mark: number, pageCount: number][], size = pageBytes) {
  const header = Buffer.alloc(32);
  header.writeUInt32BE(size, 8);
  const encoded = frames.map(([number, mark, pageCount]) => {
    const frame = Buffer.alloc(24 + pageBytes).fill(mark, 24);
    frame.writeUInt32BE(number, 0);
    frame.writeUInt32BE(pageCount, 4);
    return frame;
  });
  return Buffer.concat([header, ...encoded]);
}

/** Restores one database, and returns its transactions as lists of `number:mark`. */
async function restore(pageCount: number, declared: number, wal = Buffer.alloc(0)) {
  const pages = upTo(pageCount).map((number) => Buffer.alloc(pageBytes, number));
  pages[0] = headerPage(declared).content.fill(1, 100);
  let isClosed = false;
  async function* chunks() {
    try {
      yield* [headOf(1), headOfDatabase({ name: 'app', pageCount }, wal.length), ...pages, wal];
    } finally {
      isClosed = true;
    }
  }
  const transactions: string[][] = [];
  const markOf = ({ content, number }) =>
    `${number}:${content.length === pageBytes && content.at(-1)}`;
  const database = { applyRemote: (pages) => transactions.push(pages.map(markOf)) };
  const clock = new TurnClock();
  const databases = await drive(
    clock,
    restoreDatabases(chunks(), () => database, clock),
  );
  return { transactions, turns: clock.turns, isComplete: isClosed && databases.has(database) };
}

t.test('an image is restored one slice per turn, and its source is closed', async (t) => {
  const count = pagesPerSlice + 1;
  const all = upTo(count).map((number) => `${number}:${number}`);
  const transactions = [all.slice(0, pagesPerSlice), all.slice(pagesPerSlice)];
  t.strictSame(await restore(count, count), { transactions, turns: 2, isComplete: true });
});

t.test('an image must have the size that it declares, unless it marks a deletion', async (t) => {
  t.strictSame((await restore(1, 0)).transactions, [['1:1']]);
  await t.rejects(restore(2, 0), { name: 'WireError' });
  await t.rejects(restore(1, 2), { name: 'WireError' });
});

t.test('the complete transactions of a write-ahead log are applied one by one', async (t) => {
  const wal = walOf([
    [2, 5, 0],
    [3, 6, 0],
    [2, 7, 3],
    [4, 8, 4],
    [2, 9, 0],
  ]);
  t.strictSame((await restore(1, 1, wal)).transactions, [['1:1'], ['2:7', '3:6'], ['4:8']]);
  const long = walOf(upTo(pagesPerSlice + 1).map(() => [2, 1, 0]));
  t.equal((await restore(1, 1, long)).turns, 3);
});

t.test('a malformed write-ahead log is refused', async (t) => {
  await t.rejects(restore(1, 1, walOf([], 512)), /page size/);
  await t.rejects(restore(1, 1, walOf([[2, 1, 2]]).subarray(0, -1)), /part of a frame/);
  await t.rejects(restore(1, 1, walOf([[0, 1, 2]])), /page 0/);
});
