import { Readable } from 'node:stream';
import t from 'tap';
import { Archive } from '../../src/archive/archive.ts';
import { firstTimeline } from '../../src/archive/names.ts';
import { periodsOf } from '../../src/archive/periods.ts';
import { restore } from '../../src/archive/restore.ts';
import type { Index, Term } from '../../src/base/ids.ts';
import { seededRandom } from '../../src/base/random.ts';
import { addTime, encodeFrames } from '../../src/protocol/commands.ts';
import type { Entry } from '../../src/protocol/log.ts';
import { emptyDatabasePage } from '../../src/vfs/page-one.ts';
import { hurriedClock } from '../support/hurried-clock.ts';
import { reader, SimulatedBucket } from './simulated-bucket.ts';

const firstMs = Date.UTC(2026, 0, 1);
const minute = 60_000;

/**
 * Creates an archive whose log is a single object, holding a barrier followed by one transaction
 * per minute.
 */
async function archiveOf(transactions: number): Promise<Archive> {
  const bucket = new SimulatedBucket(hurriedClock, seededRandom(1), true);
  const archive = new Archive(bucket.seenBy(reader), 'cluster', undefined);
  const term = 1 as Term;
  const entries: Entry[] = [
    { index: 1 as Index, term, type: 'barrier', data: Buffer.alloc(8) },
    ...Array.from({ length: transactions }, (_, i) => {
      const data = encodeFrames('app', [{ number: 1, content: emptyDatabasePage() }]);
      addTime(data, firstMs + i * minute);
      return { index: (i + 2) as Index, term, type: 'command', data } as const;
    }),
  ];
  const timeMs = firstMs + (transactions - 1) * minute;
  const piece = { first: 1 as Index, last: (transactions + 1) as Index, timeMs };
  const timeline = archive.timeline(firstTimeline);
  await timeline.writeLog(piece, await timeline.packLog({ entries }));
  return archive;
}

t.test('a log in one piece covers the time from its first transaction on', async (t) => {
  const archive = await archiveOf(5);
  const untilMs = firstMs + 4 * minute;
  t.strictSame(await periodsOf(archive.timeline(firstTimeline), 0), [
    { fromMs: firstMs, untilMs, snapshots: 0 },
  ]);
});

t.test('a moment in a gap is refused, with the moments that can be restored', async (t) => {
  const archive = await archiveOf(2);
  const barrier: Entry = {
    index: 10 as Index,
    term: 1 as Term,
    type: 'barrier',
    data: Buffer.alloc(8),
  };
  const piece = { first: barrier.index, last: barrier.index, timeMs: firstMs + 5 * minute };
  const timeline = archive.timeline(firstTimeline);
  await timeline.writeLog(piece, await timeline.packLog({ entries: [barrier] }));
  const database = { applyRemote() {}, applyPart() {}, applyParts() {}, dropParts() {} };
  const restoreGap = () =>
    restore(archive, { beforeMs: firstMs + 3 * minute }, { open: () => database }, hurriedClock);
  await t.rejects(restoreGap(), /after 2026-01-01T00:01:00.000Z: choose an earlier time$/);

  const snapshot = { index: 12 as Index, timeMs: firstMs + 7 * minute };
  await timeline.writeSnapshot(snapshot, Readable.from([]), snapshot.timeMs, (put) => put());
  await t.rejects(restoreGap(), /between 2026-01-01T00:01:00.000Z and 2026-01-01T00:07:00.000Z/);
});
