import t from 'tap';
import { addTime } from '../../src/protocol/commands.ts';
import { indexOfStamp, stampOf } from '../../src/storage/log/index-stamp.ts';
import { inspectDirectory } from '../../src/storage/recovery/inspect.ts';
import { findStaleSegments } from '../../src/storage/recovery/stale-segments.ts';
import {
  closedWith,
  directory,
  diskWith,
  metadata,
  part,
  segmentOf,
  short,
  snapshot,
} from './recovery-files.ts';
import { stampedSegmentOf } from './traced-disk.ts';

/** Transactions differ only in their timestamps, and C dqlite writes 0. */
function commit(index: number, timeMs = index * 10, term = 1) {
  const entry = { ...part(index), term };
  addTime(entry.data, timeMs);
  return entry;
}

function stamped(counter: number, ...entries) {
  return { [`open-${counter}`]: stampedSegmentOf(entries) };
}

const unstamped = (counter: number, entry) => ({ [`open-${counter}`]: segmentOf([entry]) });
const retained = { ...snapshot(5), ...closedWith(commit(4), commit(5)) };
const withHole = { 'open-9': segmentOf([commit(4)], [commit(5)]).fill(0, 0, 4096) };
const forced = { index: 2, term: 1, type: 'change', data: Buffer.alloc(8) };
const replaced = [snapshot(1, 3), closedWith(commit(1, 10, 2)), closedWith(commit(2, 20, 4))];

function notesOf(name: string, first: number, committed: number, isLiveCopy = false) {
  const positions = { term: 1, segments: [{ name, first }] };
  return { positions, committed: { index: committed, term: 1 }, isLiveCopy };
}

/** The stale segments, the files, and the notes. */
const cases = {
  'a copy of a closed segment': ['open-9', [retained, stamped(9, commit(4))]],
  'such a copy with a hole at its start': ['open-9', [retained, withHole], { isLiveCopy: true }],
  'a compacted segment of an earlier process': [
    'open-9',
    [retained, stamped(1, commit(6)), stamped(9, commit(2))],
  ],
  'a segment from before the stamps wrapped': [
    'open-9',
    [snapshot(2 ** 24 + 9), stamped(9, commit(2 ** 24 - 9))],
  ],
  'a segment that a later leader has overwritten': [
    'open-9',
    [retained, stamped(1, commit(6, 60, 2)), stamped(9, commit(6))],
  ],
  'a clock that steps back': ['', [retained, stamped(9, commit(6, 1))]],
  'a transaction that recurs': ['', [retained, stamped(9, commit(6, 40))]],
  'a segment after a gap': ['', [retained, stamped(9, commit(8))]],
  'a segment that reaches past the snapshot': ['', [snapshot(5), stamped(9, commit(5), commit(6))]],
  'a crash while a snapshot replaces a log of a later term': [
    '',
    replaced,
    { committed: { index: 0, term: 1 } },
  ],
  "C dqlite's forced configuration": [
    '',
    [closedWith(commit(1, 0, 2)), closedWith(forced)],
    { committed: { index: 1, term: 2 } },
  ],
  'a transaction that C dqlite repeats': [
    '',
    [closedWith(commit(1, 0)), unstamped(9, commit(2, 0))],
  ],
  'a name that C dqlite reuses': [
    '',
    [retained, unstamped(9, commit(6, 0))],
    notesOf('open-9', 2, 3, true),
  ],
  '0.5.0: a copy of a closed segment': ['open-9', [retained, unstamped(9, commit(4))]],
  '0.5.0: a compacted segment': [
    'open-9',
    [retained, unstamped(9, commit(2))],
    notesOf('open-9', 2, 5),
  ],
  '0.5.0: the same, with a commit note that just reaches the last closed segment': [
    'open-9',
    [retained, unstamped(9, commit(2))],
    notesOf('open-9', 2, 4),
  ],
  '0.5.0: a segment before the current one': [
    'open-2',
    [retained, unstamped(2, commit(2)), unstamped(9, commit(6))],
    notesOf('open-9', 6, 6),
  ],
  '0.5.0: a power failure before the record': [
    '',
    [retained, unstamped(9, commit(6, 1))],
    notesOf('open-8', 2, 5),
  ],
  '0.5.0: the same, under a reused name': [
    '',
    [retained, unstamped(9, commit(6))],
    notesOf('open-9', 4, 5),
  ],
};

t.test('a segment is stale only if other files have taken its place', async (t) => {
  for (const [title, [expected, files, notes = {}]] of Object.entries(cases)) {
    const disk = await diskWith(files);
    const names = await disk.list(directory);
    const stale = await findStaleSegments({ disk, directory, names, notes });
    t.equal(stale.map(({ name }) => short(name)).join(), expected, title);
  }
});

t.test('a stamp reveals a gap even if every note is lost', async (t) => {
  const disk = await diskWith([metadata(), retained, stamped(9, commit(8))]);
  const { findings, startable } = await inspectDirectory(disk, directory);
  t.equal(startable, false);
  t.match(findings, [{ what: /entries are missing/ }]);
});

t.test('a stamp is never zero, and gives its index back', async (t) => {
  for (const index of [1, 2 ** 24 - 1, 2 ** 24, 2 ** 25 - 2, 2 ** 40]) {
    t.ok(stampOf(index) > 0 && stampOf(index) < 2 ** 24);
    for (const ahead of [0, 2 ** 24 - 2])
      t.equal(indexOfStamp(stampOf(index), index + ahead), index);
  }
});
