import t from 'tap';
import { addTime } from '../../src/protocol/commands.ts';
import { findStaleSegments } from '../../src/storage/recovery/stale-segments.ts';
import { closedWith, directory, diskWith, part, segmentOf, snapshot } from './recovery-files.ts';

/** Transactions differ only in their timestamps, and C dqlite writes 0. */
function commit(index: number, timeMs: number, term = 1) {
  const entry = { ...part(index), term };
  addTime(entry.data, timeMs);
  return entry;
}

const open = (counter: number, timeMs: number, term = 1) => ({
  [`open-${counter}`]: segmentOf([commit(0, timeMs, term)]),
});
const recorded = (term: number) => ({
  positions: { term, segments: [{ name: 'open-1', first: 6 }] },
});
const retained = { ...snapshot(5), ...closedWith(commit(4, 40), commit(5, 50)) };
const withHole = { 'open-9': segmentOf([commit(4, 40)], [commit(5, 50)]).fill(0, 0, 4096) };

/** Whether open-9 is stale, the files, and the notes. */
const cases = {
  'a copy of a closed segment': [true, [retained, open(9, 40)]],
  'such a copy with a hole at its start': [true, [retained, withHole], { isLiveCopy: true }],
  'older than the retained log': [true, [retained, open(9, 30)]],
  'older than the current segment': [true, [snapshot(5), open(1, 60), open(9, 30)], recorded(1)],
  'of a term before the current segment': [
    true,
    [snapshot(5), open(1, 0, 2), open(9, 30)],
    recorded(2),
  ],
  'after the current segment': [false, [snapshot(5), open(1, 60), open(9, 70)], recorded(1)],
  'a transaction that C dqlite repeats': [false, [closedWith(commit(1, 0)), open(9, 0)]],
  'a clock that steps back within the retained log': [false, [retained, open(9, 45)]],
  'a clock that steps back before a whole log': [false, [closedWith(commit(1, 40)), open(9, 30)]],
  'a new leader with a slow clock': [false, [retained, open(9, 30, 2)]],
};

t.test('an open segment is stale only on evidence that it is older than the log', async (t) => {
  for (const [title, [isStale, files, notes = {}]] of Object.entries(cases)) {
    const disk = await diskWith(files);
    const stale = await findStaleSegments({
      disk,
      directory,
      names: await disk.list(directory),
      notes,
    });
    t.strictSame(
      stale.map(({ name }) => name),
      isStale ? ['open-9'] : [],
      title,
    );
  }
});
