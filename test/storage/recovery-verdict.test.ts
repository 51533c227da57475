import t from 'tap';
import { keepFiles } from '../../src/storage/recovery/findings.ts';
import {
  currentNotes,
  findMisplaced,
  hasOpenSegments,
  reachedIndex,
} from '../../src/storage/recovery/missing-end.ts';
import { scan } from '../../src/storage/recovery/scan.ts';
import { newestConfiguration, reachVerdict } from '../../src/storage/recovery/verdict.ts';
import {
  badEntry,
  change,
  closed,
  closedWith,
  directory,
  diskWith,
  type Files,
  findingsIn,
  metadata,
  open,
  serversIn,
  snapshot,
  spare,
} from './recovery-files.ts';
import { metaAt } from './store-support.ts';

const at = (index: number, term = 1) => ({ index, term });
const page = (database = 'd') => ({ database, number: 1, checksum: 0 });
const lostSnapshot = { 'snapshot-1-2-0.meta': Buffer.alloc(8) };

/** Returns the record of where open segments start, from pairs of counter and first index. */
function positions(...pairs: [number, number][]) {
  return {
    term: 1,
    segments: pairs.map(([counter, first]) => ({ name: `open-${counter}`, first })),
  };
}

async function evidenceOf(files: Files[]) {
  const disk = await diskWith([metadata(2), ...files]);
  const scanFrom = (checkpoint?) =>
    scan({ disk, directory, checkpoint, trailingEntries: 0, allSnapshots: false });
  return {
    directory,
    names: await disk.list(directory),
    hasOtherVoters: false,
    damagedPages: [],
    scanFrom,
  };
}

const scanned = async (...files: Files[]) => (await evidenceOf(files)).scanFrom();
const verdictOn = async (files: Files[], notes = {}, more = {}) =>
  reachVerdict({ ...(await evidenceOf(files)), notes, ...more });

t.test('a note from a term before that of the last entry does not apply', async (t) => {
  const notes = {
    appended: at(9, 2),
    committed: at(8, 1),
    positions: positions(),
    isLiveCopy: true,
  };
  t.strictSame(currentNotes(notes, undefined), notes);
  t.strictSame(currentNotes(notes, 2), { ...notes, committed: undefined, positions: undefined });
  for (const files of [closed(1, 2, undefined, 2), snapshot(2, 2)]) {
    t.equal((await verdictOn([files], { committed: at(8, 1) })).missingEnd, undefined);
  }
});

t.test('any other file can show how far the log has reached', async (t) => {
  const cases = [
    [{}, ['other', 'snapshot-1-9-0.meta'], undefined, 0],
    [{ appended: at(5), committed: at(4) }, [], at(3), 5],
    [{ appended: at(4), committed: at(5) }, [], at(3), 5],
    [{ positions: positions([1, 1], [2, 3], [3, 5]) }, [], at(3), 5],
    [{ positions: positions() }, ['snapshot-1-4-0'], at(5), 5],
    [{}, ['snapshot-1-5-0', 'snapshot-1-4-0'], at(3), 5],
  ];
  for (const [notes, names, checkpoint, index] of cases)
    t.equal(reachedIndex(notes, names, checkpoint), index);
});

/** After entries 1 and 2: the open segments, the notes, and the segment whose position is in doubt. */
const placements = {
  'no note': [[open(1, 2)], {}, undefined],
  'no open segment with entries': [[open(1, 0), spare(2)], { appended: at(9) }, undefined],
  'a note of the last entry': [[open(1, 2)], { appended: at(4) }, undefined],
  'a note of a later entry': [[spare(1), open(2, 1), open(3, 1)], { appended: at(5) }, 'open-2'],
  'a note of a damaged last write': [
    [open(1, 1), open(2, 2, badEntry(2))],
    { appended: at(5) },
    undefined,
  ],
  'damage in a closed segment only': [
    [closed(1, 2, badEntry(1)), snapshot(2), open(1, 2)],
    { appended: at(5) },
    'open-1',
  ],
  'a record of earlier segments only': [[open(2, 2)], { positions: positions([1, 1]) }, undefined],
  'such a record and a later note': [
    [open(2, 2)],
    { positions: positions([1, 1]), committed: at(5) },
    'open-2',
  ],
  'a matching record, whatever the note': [
    [open(2, 2)],
    { positions: positions([1, 1], [2, 3]), committed: at(9) },
    undefined,
  ],
  'a record of a later start': [
    [open(2, 2), open(3, 1)],
    { positions: positions([1, 1], [2, 3], [3, 6]) },
    'open-3',
  ],
  'a crash before the next record': [
    [open(1, 1), open(2, 1), open(3, 1)],
    { positions: positions([1, 3], [2, 4]) },
    undefined,
  ],
  'a copy made before the next record': [
    [open(1, 2), open(2, 1)],
    { positions: positions([1, 3]), isLiveCopy: true },
    'open-2',
  ],
  'a missing recorded segment': [[open(10, 1)], { positions: positions([9, 3]) }, 'open-10'],
  'a segment older than the record': [[open(9, 2)], { positions: positions([10, 5]) }, undefined],
};

t.test(
  'an open segment is misplaced if the notes show that entries before it may be lost',
  async (t) => {
    for (const [name, [files, notes, misplaced]] of Object.entries(placements)) {
      t.equal(findMisplaced(await scanned(closed(1, 2), ...files), notes)?.name, misplaced, name);
    }
  },
);

t.test('a copy has its open segments if it has all on record from its oldest on', async (t) => {
  const found = await scanned(closed(1, 2), open(2, 1), spare(3));
  t.equal(hasOpenSegments(found, positions([2, 3])), true);
  t.equal(hasOpenSegments(found, positions([1, 1], [2, 3], [3, 4])), true);
  t.equal(hasOpenSegments(found, positions([2, 3], [4, 4])), false);
  t.equal(hasOpenSegments(found, positions([3, 4])), false);
  t.equal(hasOpenSegments(found, undefined), false);
  t.equal(hasOpenSegments(await scanned(closed(1, 2)), positions([2, 3])), false);
});

t.test('a server is alone unless its members or its log name another voter', async (t) => {
  const isAlone = async (files, hasOtherVoters) =>
    (await verdictOn(files, {}, { hasOtherVoters })).isAlone;
  t.equal(await isAlone([], false), true);
  t.equal(await isAlone([], true), false);
  t.equal(await isAlone([closedWith(change(1, 'voter', 'standby', 'spare'))], false), true);
  t.equal(await isAlone([closedWith(change(1, 'voter', 'voter'))], false), false);
});

t.test(
  'the newest configuration is the later of the log and the snapshot that is valid',
  async (t) => {
    const state = snapshot(3, 1, { ...metaAt(3, 1), configurationIndex: 3 });
    const ofSnapshot = { index: 3, value: metaAt(3, 1).configuration };
    const newestWith = async (...files) => newestConfiguration(await scanned(...files));
    const value = { servers: serversIn('voter', 'spare') };
    t.strictSame(await newestWith(state, closedWith(change(4, 'voter', 'spare'))), {
      index: 4,
      value,
    });
    t.strictSame(await newestWith(state, closedWith(change(3, 'voter', 'spare'))), ofSnapshot);
    t.strictSame(
      await newestWith(state, closedWith({ ...change(4, 'voter'), data: Buffer.alloc(8) })),
      ofSnapshot,
    );
    t.equal(await newestWith(closed(1, 1)), undefined);
  },
);

t.test('a start prefers the checkpoint, unless other files are better', async (t) => {
  const cases = {
    intact: [true, [closed(1, 4)], []],
    'not in the log': [false, [closed(1, 4, undefined, 2)], []],
    'damage after it': [false, [closed(1, 3), closed(4, 4, badEntry(1))], []],
    'damaged pages, and a whole log': [false, [closed(1, 4)], [page()]],
    'damaged pages, and a log that is damaged before them': [
      true,
      [closed(1, 4, badEntry(1))],
      [page()],
    ],
    'damaged pages, and no other data': [
      true,
      [{ 'snapshot-1-3-0.meta': Buffer.alloc(8) }],
      [page()],
    ],
  };
  for (const [name, [fromCheckpoint, files, damagedPages]] of Object.entries(cases)) {
    const { found, lostPages } = await verdictOn(
      files,
      {},
      { checkpoint: metaAt(3, 1), damagedPages },
    );
    t.strictSame(
      [found.fromCheckpoint, lostPages !== undefined],
      [fromCheckpoint, fromCheckpoint && damagedPages.length > 0],
      name,
    );
  }
});

t.test('lost pages are counted by database', async (t) => {
  const damagedPages = [page('a'), page('\xc3\xa4'), page('a')];
  const { lostPages } = await verdictOn(
    [lostSnapshot],
    {},
    { checkpoint: metaAt(2, 1), damagedPages },
  );
  t.equal(
    lostPages,
    'no intact copy exists of 2 pages of the database "a" and 1 page of the database "ä"',
  );
});

t.test('a missing end is reported, unless the files are refused for other damage', async (t) => {
  const { found, missingEnd } = await verdictOn([closed(1, 2)], { committed: at(3) });
  t.match(missingEnd, /ends at entry 2, but had reached at least entry 3$/);
  t.strictSame(found.findings, []);
  t.equal((await verdictOn([closed(1, 2)], { committed: at(2) })).missingEnd, undefined);
  const refused = await verdictOn([closed(2, 2)], { committed: at(3) });
  t.strictSame(
    [findingsIn(refused.found), refused.isAlone, refused.missingEnd],
    [['error data'], true, undefined],
  );
});

t.test('any server refuses a misplaced segment', async (t) => {
  const { found } = await verdictOn(
    [open(1, 2, badEntry(2))],
    { positions: positions([1, 3]) },
    { hasOtherVoters: true },
  );
  t.strictSame(findingsIn(found), ['crash open-1@48', 'error data']);
  t.match(found.findings[1], { what: /position of open-1/, nextStep: keepFiles });
});

t.test(
  'only an only voter refuses a missing log or a flawed copy of a running server',
  async (t) => {
    const copy = { isLiveCopy: true, committed: at(3), positions: positions([1, 1]) };
    const bad = { checkpoint: metaAt(2, 1), damagedPages: [page()] };
    const cases = [
      [[], {}, {}],
      [[], { committed: at(1) }, {}, 'error data', /^the log is missing$/],
      [[closed(1, 3)], copy, {}],
      [[open(1, 2)], copy, {}],
      [[closed(1, 2)], copy, {}, 'error data', /in use, and the end of the log is missing/, []],
      [[lostSnapshot], copy, bad, 'error checkpoint', /in use, and no intact copy/, []],
    ];
    for (const [files, notes, more, error, what, remedy] of cases) {
      const errorsOf = async (hasOtherVoters: boolean) => {
        const { found } = await verdictOn(files, notes, { ...more, hasOtherVoters });
        return found.findings.filter(({ severity }) => severity === 'error');
      };
      const findings = await errorsOf(false);
      t.strictSame([findingsIn({ findings }), findings[0]?.remedy], [error ? [error] : [], remedy]);
      if (what) t.match(findings[0].what, what);
      t.strictSame(await errorsOf(true), []);
    }
  },
);
