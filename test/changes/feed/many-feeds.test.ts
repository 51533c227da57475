import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import t from 'tap';
import { encodeFeeds, readIndex, writeIndex } from '../../../src/changes/feed/directory-index.ts';
import { Feed } from '../../../src/changes/feed/feed.ts';
import { recordersPerTurn, recordersTurn } from '../../../src/changes/feed/recorders-turn.ts';
import { inSlices } from '../../../src/runtime/slices/time-slice.ts';
import { temporaryDirectory } from '../../support/daemon.ts';

function feedsOf(count: number) {
  return Array.from({ length: count }, (_, floor) => {
    return { database: `ténant "${floor}"`, floor, wasDropped: false, segments: [] };
  });
}

t.test('the index is encoded one feed at a time, to the same text as in one piece', async (t) => {
  const directory = await temporaryDirectory(t);
  for (const feeds of [0, 1, 300].map(feedsOf)) {
    t.equal([...encodeFeeds(feeds)].length, feeds.length);
    await writeIndex(directory, await inSlices(encodeFeeds(feeds)));
    const whole = JSON.stringify({ format: 2, checksum: crc32(JSON.stringify(feeds)), feeds });
    t.equal(await readFile(join(directory, 'index.json'), 'utf8'), `${whole}\n`);
    t.same(await readIndex(directory), { format: 2, feeds });
  }
});

t.test('recorders start in order, and only so many in a turn', async (t) => {
  const numbers = Array.from({ length: 2 * recordersPerTurn + 1 }, (_, number) => number);
  const started: number[] = [];
  for (const number of numbers) void recordersTurn().then(() => started.push(number));
  const counts: number[] = [];
  while (started.length < numbers.length) {
    await nextTurn();
    counts.push(started.length);
  }
  t.same(counts, [recordersPerTurn, 2 * recordersPerTurn, numbers.length]);
  t.same(started, numbers);
  await recordersTurn();
});

t.test('a gap keeps a feed under maintenance only until the feed ends', async (t) => {
  const log = { floor: 0, segments: [], skipTo() {}, gapAfter: () => ({ from: 0, to: 1 }) };
  const feed = new Feed({ log });
  feed.switchOn({ index: 1, time: 1 }, { pinCommitted: () => ({ release() {} }) });
  t.equal(feed.isSettled, false);
  await new Promise((resolve) => feed.end(resolve));
  t.equal(feed.isSettled, true);
});
