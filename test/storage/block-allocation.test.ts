import t from 'tap';
import {
  Blocks,
  roomyLengthFor,
  longRow as row,
  shortFile,
} from '../../src/storage/checkpoint/blocks.ts';
import { range } from './checkpoint-support.ts';

/** Returns the allocator of a file in which only these blocks are free. */
function withFree(length: number, ...free: number[]): Blocks {
  const blocks = new Blocks(2, length);
  for (const block of range(2, length)) if (!free.includes(block)) blocks.claim(block);
  return blocks;
}

const take = (blocks: Blocks, count: number): number[] => range(0, count).map(() => blocks.take());

t.test('a full file grows by one block at a time, after its reserved blocks', (t) => {
  const blocks = new Blocks(2, 1);
  t.equal(blocks.length, 2);
  t.same(take(blocks, 3), [2, 3, 4]);
  blocks.freeNow([3]);
  t.same([blocks.length, blocks.usedCount, blocks.usedShare], [5, 4, 0.8]);
  t.same(take(blocks, 2), [3, 5]);
  t.end();
});

t.test('a block can be claimed only once, and block 0 stands for none', (t) => {
  const blocks = new Blocks(2);
  t.same(
    [1, 9, 9].map((block) => blocks.claim(block)),
    [false, true, false],
  );
  t.equal(blocks.claimLocations(Uint32Array.of(4, 9, 0, 9, 5, 9)), true);
  t.same([blocks.usedCount, blocks.length], [5, 10]);
  t.equal(blocks.claimLocations(Uint32Array.of(6, 0, 5, 0)), false);
  t.end();
});

t.test('the next block comes first, then an entirely free row, then isolated blocks', (t) => {
  const length = 4 * row - 6;
  const free = range(row + 1, length).filter((block) => block !== 3 * row);
  const blocks = withFree(length, 2, 3, 10, ...free);
  t.same(take(blocks, row + 2), [2, 3, ...range(2 * row, 3 * row)]);
  t.same(take(blocks, 2), [10, row + 1]);
  const partial = withFree(2 * row - 1, 10, ...range(row, 2 * row - 1));
  t.equal(partial.take(), 10, 'a partial last row does not count');
  t.end();
});

t.test('rows that become free are used again, the lowest first', (t) => {
  const blocks = new Blocks(2);
  take(blocks, 4 * row - 2);
  blocks.freeNow([10, ...range(row, 2 * row), ...range(3 * row, 4 * row)]);
  t.same(take(blocks, 2 * row), [...range(row, 2 * row), ...range(3 * row, 4 * row)]);
  const nearly = withFree(4 * row - 6, 10, 20, ...range(row, 2 * row - 1));
  t.equal(nearly.take(), 10);
  nearly.freeNow([2 * row - 1]);
  t.equal(nearly.take(), row);
  t.end();
});

t.test('the search for isolated blocks continues where it ended, and wraps around', (t) => {
  for (const length of [192, 200]) {
    const blocks = withFree(length, 10, 65, 127);
    t.same(take(blocks, 2), [10, 65]);
    blocks.freeNow([5]);
    t.same(take(blocks, 3), [127, 5, length]);
  }
  t.equal(withFree(200, 128, 130).take(), 128);
  t.end();
});

t.test('unless a file is short, it grows to a roomy length before its holes are filled', (t) => {
  t.equal(withFree(shortFile - 1, 10).take(), 10);
  t.equal(withFree(shortFile, 10).take(), shortFile);
  const roomy = roomyLengthFor(shortFile);
  const holes = range(10, 10 + 2 * (roomy - shortFile - 1), 2);
  t.equal(withFree(roomy, ...holes).take(), roomy);
  t.equal(withFree(roomy, ...holes, roomy - 20).take(), 10);
  t.equal(withFree(roomy, ...holes).take(1), 10, 'a replaced block is no data');
  t.equal(withFree(roomy, ...holes).takeRow(1, 1), 10);
  const held = withFree(roomy, ...holes);
  held.startReading(0);
  held.replace(1, [roomy - 20]);
  t.equal(held.take(), 10, 'nor is a block that only a reader needs');
  t.end();
});

t.test('from 1 GiB of data on, a file may be a third longer', (t) => {
  t.equal(roomyLengthFor(2 ** 18 - 4), 327_675);
  t.equal(Math.floor(roomyLengthFor(2 ** 18)), 349_525);
  t.end();
});

t.test('contiguous blocks skip the gaps that are too short', (t) => {
  const blocks = withFree(20, 4, 5, 8, 9, 10, 14, 15, 16, 17, 19);
  t.same([blocks.takeRow(3), blocks.takeRow(3), blocks.take()], [8, 14, 17]);
  t.same([blocks.takeRow(3), blocks.length, blocks.usedCount], [19, 22, 20]);
  t.end();
});

t.test('compaction takes the lowest free blocks, and the free end is then trimmed', (t) => {
  const blocks = withFree(200, 50, ...range(128, 199));
  blocks.compacting = true;
  t.same(take(blocks, 2), [50, 128]);
  blocks.freeNow([5, 199]);
  blocks.compacting = true;
  t.equal(blocks.take(), 5);
  t.same([blocks.shorten(), blocks.shorten(), blocks.take()], [129, undefined, 129]);
  t.end();
});

t.test('after trimming, no block beyond the end counts as a free one', (t) => {
  const blocks = withFree(20, 19);
  blocks.freeNow([blocks.take(), 18, 5]);
  t.same([blocks.shorten(), blocks.take()], [18, 5]);
  t.end();
});

t.test('a replaced block is held until the last reader of a checkpoint with it ends', (t) => {
  const blocks = new Blocks(2);
  const counts = () => [blocks.usedCount - 2, blocks.heldCount];
  const [first, kept] = take(blocks, 2);
  blocks.replace(1, []);
  blocks.startReading(1);
  blocks.startReading(1);
  const second = [blocks.take(), blocks.takeRow(1)];
  blocks.replace(2, [first]);
  blocks.startReading(2);
  const third = [blocks.take(), blocks.takeRow(1)];
  blocks.replace(3, [kept, second[0]]);
  take(blocks, 100);
  blocks.replace(4, [...third, second[1]]);
  t.same(counts(), [104, 4], 'no reader needs the blocks of the third');
  blocks.endReading(2);
  t.same(counts(), [102, 2]);
  blocks.endReading(1);
  t.same(counts(), [102, 2]);
  blocks.startReading(4);
  blocks.endReading(1);
  t.same(counts(), [100, 0], 'a later reader holds nothing');
  blocks.startReading(1);
  blocks.endReading(1);
  t.same(counts(), [100, 0]);
  t.end();
});

t.test('without a reader, the blocks that a file started with are freed at once', (t) => {
  const blocks = withFree(4);
  blocks.replace(8, [2]);
  t.same([blocks.usedCount, blocks.heldCount], [3, 0]);
  t.end();
});
