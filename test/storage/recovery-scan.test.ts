import t from 'tap';
import { encodeMetadata } from '../../src/storage/directory/metadata.ts';
import { keepFiles } from '../../src/storage/recovery/findings.ts';
import { findLostSnapshot } from '../../src/storage/recovery/lost-snapshot.ts';
import { firstIndex, scan } from '../../src/storage/recovery/scan.ts';
import { snapshotMetaBytesLimit } from '../../src/storage/snapshot/snapshot-meta.ts';
import {
  badEntry,
  closed,
  closedWith,
  described,
  directory,
  diskWith,
  type Files,
  failing,
  findingsIn,
  flip,
  metadata,
  open,
  part,
  snapshot,
  watch,
} from './recovery-files.ts';
import { entry, metaAt } from './store-support.ts';

const junk = Buffer.alloc(8, 0xff);
const name = (index: number) => `snapshot-1-${index}-0`;
const badData = (index: number) => ({ ...snapshot(index), [name(index)]: junk });
const badMeta = (index: number) => ({ ...snapshot(index), [`${name(index)}.meta`]: junk });
const noData = (index: number) => ({ ...snapshot(index), [name(index)]: Buffer.alloc(0) });
const bothAside = (index: number) => [`moveAside ${name(index)}`, `moveAside ${name(index)}.meta`];

async function scanned(files: Files[], options = {}, fails?) {
  const disk = await diskWith([metadata(2), ...files]);
  const seen = watch(disk, fails);
  const found = await scan({
    disk,
    directory,
    trailingEntries: 0,
    allSnapshots: false,
    ...options,
  });
  return { ...found, leftOpen: seen.open };
}

/** Beside entries 1 to 4: the snapshot that a start loads, the findings and the repairs. */
const snapshotCases = {
  'the newest snapshot is loaded': [[snapshot(2), snapshot(4), snapshot(3)], 4, [], []],
  'temporary files are removed': [
    [{ 'tmp-b': junk, 'tmp-a': junk, other: junk }],
    undefined,
    [],
    ['remove tmp-a', 'remove tmp-b'],
  ],
  'a description without data is removed': [
    [{ [`${name(4)}.meta`]: junk }],
    undefined,
    [`note ${name(4)}.meta`],
    [`remove ${name(4)}.meta`],
  ],
  'data without a description is moved aside': [
    [{ [name(4)]: junk }],
    undefined,
    [`warning ${name(4)}`],
    [`moveAside ${name(4)}`],
  ],
  'an empty snapshot is moved aside': [
    [snapshot(2), noData(9)],
    2,
    [`warning ${name(9)}@0`],
    bothAside(9),
  ],
  'an older snapshot and the log replace a damaged one': [
    [snapshot(2), badData(4)],
    2,
    [`warning ${name(4)}@0`],
    bothAside(4),
  ],
  'the whole log replaces a damaged snapshot': [
    [badMeta(4)],
    undefined,
    [`warning ${name(4)}.meta@0`],
    bothAside(4),
  ],
  'a damaged snapshot beyond the log is an error': [
    [snapshot(2), badData(5)],
    2,
    [`error ${name(5)}@0`],
    bothAside(5),
  ],
  'a damaged older snapshot is moved aside': [
    [badMeta(2), snapshot(4)],
    4,
    [`warning ${name(2)}.meta@0`],
    bothAside(2),
  ],
  'the start of an older snapshot is checked too': [
    [badData(2), snapshot(4)],
    4,
    [`warning ${name(2)}@0`],
    bothAside(2),
  ],
};

for (const [rule, [files, index, findings, repairs]] of Object.entries(snapshotCases)) {
  t.test(rule, async (t) => {
    const found = await scanned([closed(1, 4), ...files]);
    t.strictSame(found.snapshot, index && metaAt(index, 1));
    t.strictSame([findingsIn(found), described(found.repairs)], [findings, repairs]);
    t.strictSame([found.fromCheckpoint, found.leftOpen, firstIndex(found.log)], [false, 0, 1]);
  });
}

t.test('a finding says what is wrong with a snapshot, and what replaces it', async (t) => {
  const { findings, snapshots } = await scanned([
    closed(1, 4),
    badMeta(1),
    snapshot(2),
    badData(4),
  ]);
  t.match(findings, [
    { what: 'the file is truncated' },
    { what: /not the start of a snapshot/, nextStep: /^The snapshot at entry 2 and the log/ },
  ]);
  t.strictSame(
    snapshots.map(({ meta }) => meta?.index),
    [4, 2, undefined],
  );
  t.equal(snapshots[2].meta, undefined);
  t.match(snapshots[0], { fileBytes: 8, damage: { offset: 0 } });
  const long = (sizeBytes: number) => ({ [`${name(1)}.meta`]: Buffer.alloc(sizeBytes) });
  const whatOf = async (sizeBytes: number) =>
    (await scanned([snapshot(1), long(sizeBytes)])).findings[0].what;
  t.match(await whatOf(snapshotMetaBytesLimit), /unknown format/);
  t.match(await whatOf(snapshotMetaBytesLimit + 1), /too many/);
});

t.test('only a readable log can replace a damaged snapshot', async (t) => {
  const severities = async (...log: Files[]) =>
    (await scanned([...log, badData(2)])).findings.map(({ severity }) => severity);
  t.strictSame(await severities(closed(1, 2), open(1, 1, badEntry(1))), ['warning', 'warning']);
  t.strictSame(await severities(closed(1, 2), closed(2, 2), open(1, 2, badEntry(1))), [
    'error',
    'warning',
    'error',
  ]);
});

t.test('a scan verifies the snapshot that it will load, or all on request', async (t) => {
  const sizesWith = async (options) => {
    const { snapshots } = await scanned([closed(1, 4), snapshot(2), snapshot(4)], options);
    return snapshots.map(({ contentBytes }) => contentBytes);
  };
  t.strictSame(await sizesWith({}), [16, undefined]);
  t.strictSame(await sizesWith({ allSnapshots: true }), [16, 16]);
  t.strictSame(await sizesWith({ checkpoint: metaAt(4, 1) }), [undefined, undefined]);
});

t.test('the trailing entries are counted back from the state that is loaded', async (t) => {
  const keptWith = async (files, options) => {
    const { entries, older } = (await scanned([closed(1, 6), files], options)).log.kept;
    return [...older, ...entries].map(({ index }) => index).join(' ');
  };
  t.equal(await keptWith({}, {}), '1 2 3 4 5 6');
  t.equal(await keptWith({}, { trailingEntries: undefined }), '');
  t.equal(await keptWith(snapshot(3), { trailingEntries: 1 }), '3 4 5 6');
  t.equal(await keptWith(snapshot(3), { trailingEntries: 1, checkpoint: metaAt(5, 1) }), '5 6');
});

t.test('a scan that keeps no entries reads no segment before the checkpoint', async (t) => {
  const options = { checkpoint: metaAt(3, 1), trailingEntries: undefined };
  t.strictSame(findingsIn(await scanned([closed(1, 2, flip(0)), closed(3, 4)], options)), []);
});

t.test('a scan of everything also verifies the pages after the checkpoint', async (t) => {
  const [[file, bytes]] = Object.entries(closedWith(entry(1, 1, 8), part(2)));
  const files = [{ [file]: flip(bytes.length - 1)(bytes) }];
  const checkpoint = metaAt(1, 1);
  t.strictSame(findingsIn(await scanned(files, { checkpoint })), []);
  t.strictSame(findingsIn(await scanned(files, { checkpoint, allSnapshots: true })), [
    'error 1-2@48',
  ]);
});

t.test('a checkpoint is usable only if the log continues from it', async (t) => {
  const cases = {
    'in the log': [true, closed(1, 4)],
    'in the log, after the snapshot': [true, closed(3, 4), snapshot(2)],
    'in the log, before the snapshot': [true, closed(1, 4), snapshot(4)],
    'at the snapshot': [true, snapshot(3)],
    'at a snapshot of another term': [false, snapshot(3, 2)],
    'beyond the log': [false, closed(1, 2)],
    'in a log of another term': [false, closed(1, 4, undefined, 2)],
    'before a snapshot from a leader': [false, closed(1, 4), snapshot(4, 2)],
  };
  const checkpoint = metaAt(3, 1);
  for (const [where, [isUsable, ...files]] of Object.entries(cases)) {
    const found = await scanned(files, { checkpoint });
    t.strictSame(
      [found.fromCheckpoint, found.snapshot === checkpoint],
      [isUsable, isUsable],
      where,
    );
    t.equal(found.lostSnapshot, undefined);
  }
});

t.test('the checkpoint stands in for a damaged snapshot, whose files stay', async (t) => {
  const cases = [
    [badData(2), `warning ${name(2)}@0`, /not the start/],
    [badMeta(2), `warning ${name(2)}.meta@0`, /truncated/],
    [noData(2), `warning ${name(2)}`, /incomplete/],
    [{ [`${name(2)}.meta`]: junk }, `warning ${name(2)}`, /incomplete/],
  ];
  for (const [files, finding, what] of cases) {
    const others = [closed(3, 4), badData(4), { [name(1)]: junk }];
    const found = await scanned([files, ...others], { checkpoint: metaAt(3, 1) });
    t.strictSame([found.fromCheckpoint, found.lostSnapshot.index], [true, 2]);
    t.strictSame(findingsIn(found), [`warning ${name(1)}`, finding, `warning ${name(4)}@0`]);
    t.match(found.findings[1].what, what);
    t.strictSame(described(found.repairs), [`moveAside ${name(1)}`, ...bothAside(4)]);
  }
});

t.test(
  'the lost snapshot is the newest up to the checkpoint, unless the log is whole',
  async (t) => {
    const lostIn = (...names: string[]) => findLostSnapshot(names, metaAt(5, 1))?.index;
    const snapshots = [name(5), name(6), `${name(2)}.meta`, name(3), 'other'];
    t.equal(lostIn(...snapshots, ...Object.keys(closed(2, 6))), 5);
    t.equal(lostIn(...snapshots, ...Object.keys(closed(1, 6))), undefined);
  },
);

t.test(
  'an unreadable block is reported once per file, and is an error in an open segment',
  async (t) => {
    const long = (bytes: Buffer) => Buffer.concat([bytes], 8192);
    const files = [closed(1, 2, long), snapshot(2), open(1, 1)];
    const inClosed = await scanned(files, {}, failing('1-2', 'EIO'));
    t.strictSame(findingsIn(inClosed), ['warning 1-2@0', 'warning 1-2@0']);
    t.match(inClosed.findings[0], { what: /cannot read/, nextStep: /replace the disk/ });
    const inOpen = await scanned(files, {}, failing('open-1', 'EIO'));
    t.match(inOpen.findings[0], {
      severity: 'error',
      path: /open-1/,
      offset: 0,
      nextStep: keepFiles,
    });
  },
);

t.test('a failure that is not damage fails the scan', async (t) => {
  for (const file of ['metadata1', name(2)]) {
    await t.rejects(scanned([snapshot(2)], {}, failing(file, 'EACCES')), { code: 'EACCES' });
  }
});

t.test('a term and vote that are damaged, or older than the data, are an error', async (t) => {
  const second = { metadata2: encodeMetadata({ version: 2, vote: { term: 2 } }) };
  const cases = [
    [[closed(1, 1, undefined, 3)], 'error metadata1', /term 2 is older than entries of term 3/],
    [[snapshot(1, 3), second], 'error metadata2', /term 2 is older than entries of term 3/],
    [[closed(1, 1), { metadata1: Buffer.alloc(0) }], 'error metadata1', /are missing although/],
    [[closed(1, 1), { metadata1: Buffer.alloc(40, 1) }], 'error metadata1@32', /40 bytes/],
  ];
  for (const [files, finding, what] of cases) {
    const found = await scanned(files);
    t.strictSame(findingsIn(found), [finding]);
    t.match(found.findings[0], { what, nextStep: keepFiles });
  }
  const current = await scanned([snapshot(1, 2)]);
  t.strictSame([current.findings, firstIndex(current.log)], [[], undefined]);
});
