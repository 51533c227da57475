import { Readable } from 'node:stream';
import t from 'tap';
import { Archive } from '../../src/archive/format/archive.ts';
import { firstTimeline, newTimelineName } from '../../src/archive/format/names.ts';
import { unfinishedAfter } from '../../src/archive/format/unfinished-timeline.ts';
import { periodsOf, restorableRanges } from '../../src/archive/restore/periods.ts';
import { restore } from '../../src/archive/restore/restore.ts';
import type { Index, Term } from '../../src/base/ids.ts';
import { seededRandom } from '../../src/base/random.ts';
import { addTime, encodeFrames } from '../../src/protocol/commands.ts';
import type { Entry } from '../../src/protocol/log.ts';
import { headOf } from '../../src/protocol/snapshot-content.ts';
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
  const untilMs = firstMs + 4 * minute + 1;
  t.strictSame(await periodsOf(archive.timeline(firstTimeline), 0), [
    { fromMs: firstMs, untilMs, snapshots: 0 },
  ]);
});

const discarded = { open: () => ({ applyRemote() {} }), batch: (apply) => apply() };
const lastMs = firstMs + minute;

async function addPiece(timeline, index) {
  const entries = [{ index, term: 1, type: 'barrier', data: Buffer.alloc(8) }];
  const piece = { first: index, last: index, timeMs: lastMs + minute };
  await timeline.writeLog(piece, await timeline.packLog({ entries }));
}

async function close(archive, completeMs) {
  const next = archive.timeline(newTimelineName(2));
  await addPiece(next, 20);
  await next.publish({
    cause: 'gap',
    beganMs: lastMs + minute,
    currentFromMs: Math.max(lastMs, completeMs),
    previous: { timeline: firstTimeline, index: 3, completeMs },
  });
}

for (const [what, prepare] of [
  ['the end of the log', () => {}],
  ['a gap', (archive) => addPiece(archive.timeline(firstTimeline), 10)],
  ['the next timeline', (archive) => close(archive, firstMs)],
]) {
  t.test(`the end of a range restores the last write before ${what}`, async (t) => {
    const archive = await archiveOf(2);
    await prepare(archive);
    const [{ untilMs }] = await restorableRanges(archive);
    const at = (beforeMs) => restore(archive, { beforeMs }, discarded, hurriedClock);
    t.match(await at(untilMs), { index: 3, isAtEdge: true });
    t.match(await at(untilMs - 1), { index: 2, isAtEdge: false });
    await t.rejects(at(untilMs + 1), /the archive (ends|is missing|begins)/);
  });
}

t.test('a restore says if nothing vouches for the end of the log', async (t) => {
  const archive = await archiveOf(2);
  const isUnconfirmed = async (wish) =>
    (await restore(archive, wish, discarded, hurriedClock)).isEndUnconfirmed;
  t.equal(await isUnconfirmed({}), true);
  t.equal(await isUnconfirmed({ beforeMs: lastMs }), false);
  await close(archive, lastMs + 500);
  t.equal(await isUnconfirmed({ timeline: 1 }), false);
});

t.test('an unfinished timeline matters only if it may hold later writes', async (t) => {
  const archive = await archiveOf(2);
  const name = newTimelineName(2);
  await addPiece(archive.timeline(name), 20);
  const laterMs = lastMs + 2 * minute;
  t.match(await unfinishedAfter(archive, firstTimeline, lastMs), { number: 2 });
  t.match(await unfinishedAfter(archive, firstTimeline, laterMs, name), { number: 2 });
  t.equal(await unfinishedAfter(archive, firstTimeline, laterMs), undefined);
});

t.test('a stray object does not harm a closed timeline', async (t) => {
  const archive = await archiveOf(2);
  await close(archive, lastMs + 500);
  await addPiece(archive.timeline(firstTimeline), 10);
  t.match(await restorableRanges(archive), [{ untilMs: lastMs + 500 }]);
  for (const wish of [{ timeline: 1 }, { beforeMs: lastMs + 500 }]) {
    t.match(await restore(archive, wish, discarded, hurriedClock), { index: 3, isAtEdge: false });
  }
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
    restore(
      archive,
      { beforeMs: firstMs + 3 * minute },
      { ...discarded, open: () => database },
      hurriedClock,
    );
  await t.rejects(restoreGap(), /after 2026-01-01T00:01:00.001Z: choose an earlier time/);

  const snapshot = { index: 12 as Index, timeMs: firstMs + 7 * minute };
  await timeline.writeSnapshot(snapshot, Readable.from([headOf(0)]), snapshot.timeMs, (put) =>
    put(),
  );
  await t.rejects(restoreGap(), /between 2026-01-01T00:01:00.001Z and 2026-01-01T00:07:00.000Z/);
});
