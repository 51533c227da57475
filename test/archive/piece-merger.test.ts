// Plan: long

import t from 'tap';
import { Archive } from '../../src/archive/format/archive.ts';
import { summaryOf } from '../../src/archive/format/piece-summary.ts';
import { DirectoryStore } from '../../src/archive/store/directory-store.ts';
import { PieceMerger } from '../../src/archive/writer/piece-merger.ts';
import { temporaryDirectory } from '../support/daemon.ts';

const mib = 1024 ** 2;

t.test('a merge is bounded by the size of its entries, however well they compress', async (t) => {
  const store = new DirectoryStore(await temporaryDirectory(t));
  const timeline = await new Archive(store, 'cluster', undefined).newestTimeline();
  const merger = new PieceMerger(timeline, 4 * mib);
  for (let index = 1; index <= 10; index++) {
    const entries = [{ index, term: 1, type: 'barrier', data: Buffer.alloc(mib) }];
    const bytes = await timeline.packLog({ entries, chain: undefined });
    const name = { first: index, last: index, timeMs: 1e12 };
    const summary = summaryOf(name, { entries, chain: undefined });
    const piece = { ...name, jumps: [], bytes, contentBytes: mib, summary };
    await timeline.writeLog(piece, bytes);
    merger.stored(piece);
  }
  await merger.merge();
  const ranges = [];
  for await (const { first, last } of timeline.log(1)) ranges.push(`${first}-${last}`);
  t.strictSame(ranges, ['1-4', '5-8', '9-9', '10-10']);
});
