import t from 'tap';
import { keepFiles, keepFilesOrCut } from '../../src/storage/recovery/findings.ts';
import { applyRepairs } from '../../src/storage/recovery/repair.ts';
import { scanSegments } from '../../src/storage/recovery/scan-segments.ts';
import {
  badEntry,
  change,
  closed,
  closedWith,
  described,
  directory,
  diskWith,
  type Files,
  failing,
  findingsIn,
  open,
  part,
  range,
  segmentOf,
  short,
  spare,
  watch,
} from './recovery-files.ts';
import { entry, steppingClock } from './store-support.ts';

const at = (index: number, term = 1) => ({ index, term });
const padded = (bytes: Buffer) => Buffer.concat([bytes, Buffer.alloc(64)]);
const indexesOf = (entries) => entries.map(({ index }) => index);

async function scanned(files: Files[], options = {}, fails?) {
  const disk = await diskWith(files);
  const seen = watch(disk, fails);
  const names = await disk.list(directory);
  const log = await scanSegments({ disk, directory, names, keepFrom: 0, ...options });
  const read = [...new Set(seen.reads.map(({ name }) => name))].sort();
  return { ...log, read, leftOpen: seen.open };
}

/** The log that each directory yields, its next index, the findings and the repairs. */
const usable = {
  'an empty directory has an empty log': { files: [], log: '', next: 1 },
  'an empty log continues after the snapshot': { files: [], snapshot: 4, log: '', next: 5 },
  'open segments continue the log in the order of their counters': {
    files: [open(10, 1), spare(11), closed(3, 4), open(9, 2, padded), closed(1, 2)],
    log: '1-2 3-4 5-6 7-7',
    next: 8,
    repairs: ['close open-9 as 5-6, 88 bytes', 'close open-10 as 7-7, 48 bytes', 'remove open-11'],
  },
  'an open segment without batches is removed': {
    files: [open(1, 0)],
    log: '',
    next: 1,
    repairs: ['remove open-1'],
  },
  'a log may start right after the snapshot': {
    files: [closed(5, 6)],
    snapshot: 4,
    log: '5-6',
    next: 7,
  },
  'a log may end with the snapshot': { files: [closed(2, 4)], snapshot: 4, log: '2-4', next: 5 },
  'a log that ends before the snapshot is removed': {
    files: [closed(1, 2), closed(3, 3), spare(1)],
    snapshot: 4,
    log: '',
    next: 5,
    findings: ['note 1-2', 'note 3-3'],
    repairs: ['removeCovered 1-2', 'removeCovered 3-3', 'remove open-1'],
  },
  'segments before a gap are removed if the snapshot covers them': {
    files: [closed(1, 2), closed(4, 6)],
    snapshot: 4,
    log: '4-6',
    next: 7,
    findings: ['note 1-2'],
    repairs: ['removeCovered 1-2'],
  },
  'of overlapping segments, the one that ends last and then the longest stays': {
    files: [closed(1, 2), closed(3, 3), closed(4, 6), closed(3, 6), closed(5, 6)],
    log: '1-2 3-6',
    next: 7,
    findings: ['crash 4-6', 'crash 5-6', 'crash 3-3'],
    repairs: ['moveAside 4-6', 'moveAside 5-6', 'moveAside 3-3'],
  },
  'zeros after a closed segment are cut off': {
    files: [closed(1, 2, padded)],
    log: '1-2',
    next: 3,
    findings: ['crash 1-2@88'],
    repairs: ['close 1-2 as 1-2, 88 bytes'],
  },
  'a torn last write is cut off': {
    files: [open(1, 2, badEntry(2)), spare(2)],
    log: '1-1',
    next: 2,
    findings: ['crash open-1@48'],
    repairs: ['close open-1 as 1-1, 48 bytes', 'remove open-2'],
  },
  'an open segment with nothing but a torn write is moved aside': {
    files: [open(1, 1), open(2, 1, badEntry(1))],
    log: '1-1',
    next: 2,
    findings: ['crash open-2@8'],
    repairs: ['close open-1 as 1-1, 48 bytes', 'moveAside open-2'],
  },
  'the log starts after a damaged segment that the snapshot covers': {
    files: [closed(1, 2), closed(3, 4, badEntry(2)), open(1, 1)],
    snapshot: 4,
    log: '5-5',
    next: 6,
    findings: ['warning 3-4@48'],
    repairs: ['close open-1 as 5-5, 48 bytes', 'moveAside 3-4'],
  },
  'a log that is empty after a damaged segment leaves no earlier segment behind': {
    files: [closed(1, 2, padded), closed(3, 4, badEntry(2))],
    snapshot: 4,
    log: '',
    next: 5,
    findings: ['crash 1-2@88', 'warning 3-4@48', 'note 1-2'],
    repairs: ['close 1-2 as 1-2, 88 bytes', 'moveAside 3-4', 'removeCovered 1-2'],
  },
};

for (const [name, { files, findings = [], log, next, repairs = [], snapshot }] of Object.entries(
  usable,
)) {
  t.test(name, async (t) => {
    const found = await scanned(files, { snapshot: snapshot && at(snapshot) });
    t.strictSame([found.closed.map(range).join(' '), found.next], [log, next]);
    t.strictSame([findingsIn(found), described(found.repairs)], [findings, repairs]);
    t.strictSame(indexesOf(found.kept.entries).at(0), found.closed[0]?.first);
    t.equal(found.leftOpen, 0);
  });
}

t.test('a crash between two repairs leaves a log that ends at the same entry', async (t) => {
  for (const [name, { files, next, repairs = [], snapshot }] of Object.entries(usable)) {
    for (let done = 1; done <= repairs.length; done++) {
      const disk = await diskWith(files);
      const options = { disk, directory, keepFrom: 0, snapshot: snapshot && at(snapshot) };
      const scan = async () => scanSegments({ ...options, names: await disk.list(directory) });
      const keepsAll = { remove: async () => false };
      const begun = (await scan()).repairs.slice(0, done);
      await applyRepairs({ clock: steppingClock(), directory, disk }, keepsAll, begun);
      const again = await scan();
      const errors = again.findings.filter(({ severity }) => severity === 'error');
      t.strictSame([errors, again.next], [[], next], `${name}: after ${repairs[done - 1]}`);
    }
  }
});

t.test('a power cut leaves a prefix of the repairs', async (t) => {
  const names = ['tmp-1', 'tmp-2', 'tmp-3'];
  const disk = await diskWith(names.map((name) => ({ [name]: Buffer.alloc(8) })));
  const repairs = names.map((name) => ({ kind: 'remove', path: `${directory}/${name}` }));
  const states = await disk.powerCutsDuring(directory, () =>
    applyRepairs({ clock: steppingClock(), directory, disk }, undefined, repairs),
  );
  const left = new Set(states.map((files) => Object.keys(files).sort().join(' ')));
  t.strictSame([...left].sort(), ['', 'tmp-1 tmp-2 tmp-3', 'tmp-2 tmp-3', 'tmp-3']);
});

/** The only finding for each directory, and what `--auto-recovery` would do about it. */
const refused = {
  'a log that starts too late': {
    files: [closed(3, 4), closed(6, 7), open(1, 1)],
    snapshot: 3,
    error: 'error data',
    what: /^entries 4 to 5 are in no segment .* 0+6-0+7 holds/,
  },
  'an open segment after a log that ends before the snapshot': {
    files: [closed(1, 2), spare(1), open(2, 1)],
    snapshot: 4,
    error: 'error data',
    what: /^entries 3 to 4 .* open-2 holds/,
  },
  'a damaged segment in the middle': {
    files: [closed(1, 2, badEntry(2)), closed(3, 4)],
    snapshot: 1,
    error: 'error 1-2@48',
    what: /checksum/,
  },
  'a damaged last closed segment': {
    files: [
      closed(1, 2),
      closed(3, 4),
      closed(5, 7, badEntry(3)),
      open(1, 1),
      open(2, 1),
      spare(3),
    ],
    error: 'error 5-7@88',
    what: /checksum/,
    remedy: ['moveAside open-2', 'moveAside open-1', 'salvage 5-7 as 5-6, 88 bytes'],
  },
  'a closed segment without the entries of its name': {
    files: [closed(1, 3, (bytes) => bytes.subarray(0, 8))],
    error: 'error 1-3@8',
    what: /^holds 0 entries, its name says 3$/,
    remedy: ['moveAside 1-3'],
  },
  'damage before an intact batch': {
    files: [open(1, 3, badEntry(2))],
    error: 'error open-1@48',
    what: /a whole batch is at byte 88/,
    remedy: ['salvage open-1 as 1-1, 48 bytes'],
  },
  'damage before a later open segment': {
    files: [open(1, 2, badEntry(2)), open(2, 1)],
    error: 'error open-1@48',
    what: /open-2 was written after it/,
    remedy: ['moveAside open-2', 'salvage open-1 as 1-1, 48 bytes'],
  },
};

for (const [name, { error, files, remedy, snapshot, what }] of Object.entries(refused)) {
  t.test(`a start is refused for ${name}`, async (t) => {
    const found = await scanned(files, { snapshot: snapshot && at(snapshot) });
    t.strictSame([findingsIn(found), found.repairs], [[error], []]);
    const [finding] = found.findings;
    t.match(finding.what, what);
    t.strictSame(finding.remedy && described(finding.remedy), remedy);
    t.equal(finding.nextStep, remedy ? keepFilesOrCut : keepFiles);
  });
}

t.test('a segment that ends with the snapshot is a leftover if a gap follows it', async (t) => {
  const found = await scanned([closed(1, 2), closed(4, 4)], { snapshot: at(2) });
  t.strictSame(findingsIn(found), ['note 1-2', 'error data']);
});

t.test('every segment is reported once, also those that are not part of the log', async (t) => {
  const files = [
    closed(1, 2, badEntry(2)),
    closed(3, 4, padded, 2),
    open(1, 2),
    spare(2),
    { other: Buffer.alloc(8) },
  ];
  const { highestTerm, segments } = await scanned(files);
  t.strictSame(
    segments.map((one) => [
      short(one.name),
      one.kind,
      range(one.entries),
      one.batches,
      one.usedBytes,
      one.fileBytes,
      one.end,
    ]),
    [
      ['1-2', 'closed', '1-1', 1, 48, 88, 'damaged'],
      ['3-4', 'closed', '3-4', 2, 88, 152, 'zeros'],
      ['open-1', 'open', 'none', 2, 88, 88, 'exact'],
      ['open-2', 'open', 'none', 0, 0, 4096, 'zeros'],
    ],
  );
  t.equal(highestTerm, 1);
  const empty = await scanned([open(1, 0), spare(2)], { checkpoint: at(1) });
  t.strictSame(
    empty.segments.map(({ entries, name }) => [name, entries]),
    [
      ['open-1', undefined],
      ['open-2', undefined],
    ],
  );
});

t.test('the scan notes the terms and the last configuration of the log', async (t) => {
  const changes = [change(1, 'voter'), change(2, 'voter', 'spare')];
  const files = [closedWith(...changes, entry(3, 2, 8), entry(4, 5, 8), entry(5, 3, 8))];
  for (const checkpoint of [undefined, at(4, 5)]) {
    const found = await scanned(files, { snapshot: at(3, 2), checkpoint, keepFrom: 3 });
    const { highestTerm, kept, lastChange, lastTerm, termAtCheckpoint, termAtSnapshot } = found;
    t.strictSame(
      [termAtSnapshot, termAtCheckpoint, highestTerm, lastTerm],
      [2, checkpoint?.term, 5, 3],
    );
    t.strictSame(lastChange, changes[1]);
    t.strictSame(
      [indexesOf(kept.older), indexesOf(kept.entries)],
      checkpoint ? [[3, 4], [5]] : [[], [3, 4, 5]],
    );
  }
});

t.test('a part in an open segment is located under the name that it will have', async (t) => {
  const files = [closed(1, 2), { 'open-1': segmentOf([part(3)]) }];
  const { kept } = await scanned(files, { pagesStay: true });
  t.equal(short(kept.older[2].stub.rest.segment.path), '3-3');
});

t.test('a log that conflicts with the snapshot is moved aside, newest first', async (t) => {
  const conflicting = closedWith(change(4, 'voter'), entry(5, 1, 8));
  const found = await scanned([closed(1, 1), conflicting, open(1, 1)], { snapshot: at(4, 2) });
  t.strictSame(findingsIn(found), ['note 1-1', 'crash data']);
  t.strictSame(described(found.repairs), [
    'removeCovered 1-1',
    'moveAside open-1',
    'moveAside 4-5',
  ]);
  const { kept, lastChange, lastTerm, next } = found;
  t.strictSame(
    [found.closed, kept.entries, lastChange, lastTerm, next],
    [[], [], undefined, undefined, 5],
  );
});

t.test('a log that cannot be read to its end is not judged against the snapshot', async (t) => {
  for (const end of [closed(3, 4, badEntry(1)), open(1, 2, badEntry(1))]) {
    const { findings, repairs } = await scanned([closed(1, 2), end], { snapshot: at(2, 2) });
    t.strictSame([findings.map(({ severity }) => severity), repairs], [['error'], []]);
  }
});

t.test('segments that are too far behind to be needed are listed without being read', async (t) => {
  const files = [closed(1, 2), closed(3, 4), closed(5, 5), closed(6, 8)];
  const cases = [
    [{ snapshot: at(7), keepBytes: 48 }, ['5-5', '6-8']],
    [{ snapshot: at(7), keepFrom: 7 }, ['1-2', '3-4', '5-5', '6-8']],
    [{ checkpoint: at(7), keepBytes: 48 }, ['5-5', '6-8']],
    [{ checkpoint: at(7), keepFrom: 6 }, ['6-8']],
    [{ checkpoint: at(7) }, ['1-2', '3-4', '5-5', '6-8']],
  ];
  for (const [options, read] of cases) {
    const found = await scanned(files, options);
    t.strictSame(
      [found.read, found.closed.map(range), found.next],
      [read, ['1-2', '3-4', '5-5', '6-8'], 9],
    );
    const indexes = indexesOf([...found.kept.older, ...found.kept.entries]);
    const first = options.keepFrom ?? Number.parseInt(read[0], 10);
    t.strictSame(indexes, [1, 2, 3, 4, 5, 6, 7, 8].slice(first - 1));
  }
  const before = await scanned([closed(1, 2), open(1, 3)], { checkpoint: at(4), keepBytes: 0 });
  t.strictSame([before.read, before.closed.map(range)], [['open-1'], ['1-2', '3-5']]);
});

t.test('a start from a checkpoint verifies only the payloads after it', async (t) => {
  const files = [closed(1, 2, badEntry(2)), closed(3, 4, badEntry(2))];
  const { findings, segments } = await scanned(files, { checkpoint: at(4) });
  t.strictSame([findings, segments], [[], []]);
  t.strictSame(findingsIn(await scanned(files, { checkpoint: at(3) })), ['error 3-4@48']);
});

t.test('a damaged segment cuts the log off from what precedes it', async (t) => {
  const files = [closed(1, 2), closed(3, 4, badEntry(2)), closed(5, 6)];
  const found = await scanned(files, { snapshot: at(4), checkpoint: at(2) });
  t.strictSame([found.termAtCheckpoint, found.closed.map(range)], [undefined, ['5-6']]);
});

t.test('a failed read fails the scan, even after an error was found', async (t) => {
  const files = [closed(2, 3), open(1, 1)];
  await t.rejects(scanned(files, { checkpoint: at(2) }, failing('open-1', 'EACCES')), {
    code: 'EACCES',
  });
});
