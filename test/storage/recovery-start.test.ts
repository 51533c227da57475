import t from 'tap';
import { nullLogger } from '../../src/base/logger.ts';
import { seededRandom } from '../../src/base/random.ts';
import { CheckpointFile } from '../../src/storage/checkpoint/checkpoint-file.ts';
import { CheckpointKeeper } from '../../src/storage/checkpoint/checkpoint-keeper.ts';
import {
  decodeDirectory,
  encodeDirectory,
  encodeRoot,
  newestRoot,
} from '../../src/storage/checkpoint/format.ts';
import { encodeCommitNote } from '../../src/storage/directory/commit-note.ts';
import { encodePositions } from '../../src/storage/directory/positions.ts';
import { crc } from '../../src/storage/disk/crc.ts';
import { readWhole } from '../../src/storage/disk/disk.ts';
import { DiskFullError } from '../../src/storage/errors.ts';
import { FileRemover } from '../../src/storage/recovery/file-remover.ts';
import { keepFiles, salvageAdvice } from '../../src/storage/recovery/findings.ts';
import { recover } from '../../src/storage/recovery/recover.ts';
import { applyRepairs } from '../../src/storage/recovery/repair.ts';
import type { MemoryDisk } from './memory-disk.ts';
import {
  badEntry,
  change,
  checkpoint,
  closed,
  closedWith,
  directory,
  diskWith,
  type Files,
  failing,
  flip,
  metadata,
  open,
  part,
  reached,
  realDirectory,
  serversIn,
  short,
  snapshot,
  spare,
  watch,
  withBadPages,
} from './recovery-files.ts';
import { append, entry, metaAt, steppingClock, storeOn } from './store-support.ts';

const liveCopy = { positions: encodePositions({ term: 1, inode: 'another', segments: [] }) };
const inCluster = (index: number) => ({
  ...metaAt(index, 1),
  configuration: { servers: serversIn('voter', 'voter') },
});
const dataDisk = (...files: Files[]) => diskWith([metadata(), ...files]);

async function namesOn(disk: MemoryDisk, at = directory): Promise<string> {
  const names = (await disk.list(at)).filter((name) => name !== 'metadata1');
  return names.map(short).sort().join(' ');
}

/** Recovers a directory. Also returns its files and the log lines, as `LEVEL FILE`. */
async function started(disk: MemoryDisk, options = {}, onSnapshot?) {
  const logged: string[] = [];
  const at = (level: string) => (fields) => logged.push(`${level} ${short(fields.file ?? 'loss')}`);
  const logger = { ...nullLogger, info: at('info'), warn: at('warn'), error: at('error') };
  const store = {
    disk,
    directory,
    clock: steppingClock(),
    logger,
    trailingEntries: 100,
    ...options,
  };
  const remover = new FileRemover(store);
  const keeper = new CheckpointKeeper(store, remover);
  const found = await recover(store, keeper, remover, onSnapshot);
  return { ...found, files: await namesOn(disk, store.directory), logged };
}

t.test('a start tidies up after a crash, logs it, and counts no damage', async (t) => {
  const disk = await dataDisk(
    closed(1, 1),
    closed(3, 4),
    snapshot(4),
    open(1, 2, badEntry(2)),
    spare(2),
    { 'tmp-x': Buffer.alloc(8) },
  );
  const { awaitsAdmission, damage, files, logged, spares } = await started(disk);
  t.equal(files, '3-4 5-5 snapshot-1-4-0 snapshot-1-4-0.meta');
  t.strictSame(logged, ['info 1-1', 'warn open-1']);
  t.strictSame([damage, spares, awaitsAdmission], [{ files: 0, hasLostPages: false }, [], false]);
});

t.test('a start counts each damaged file once', async (t) => {
  const disk = await dataDisk(
    closed(1, 2),
    closed(3, 4),
    closed(5, 6, badEntry(1)),
    closed(7, 7),
    snapshot(6),
  );
  watch(disk, failing('1-2', 'EIO'));
  t.strictSame((await started(disk)).damage, { files: 2, hasLostPages: false });
});

t.test('a start makes durable what a killed process has left', async (t) => {
  const disk = await dataDisk();
  await disk.create(`${directory}/other`);
  await (await disk.openForWriting(`${directory}/metadata1`)).write(metadata(7).metadata1, 0);
  await started(disk);
  for (let seed = 1; seed <= 8; seed++) {
    const { files, metadata } = await started(disk.remains(seededRandom(seed)));
    t.strictSame([files, metadata.vote.term], ['other', 7]);
  }
});

t.test(
  'repairs are durable, and a segment that no snapshot covers is only moved aside',
  async (t) => {
    const disk = await dataDisk(closed(1, 2), spare(1));
    const deps = { disk, directory, clock: steppingClock() };
    const [name] = Object.keys(closed(1, 2));
    await applyRepairs(deps, new FileRemover(deps), [
      { kind: 'removeCovered', path: `${directory}/${name}`, last: 2 },
      { kind: 'remove', path: `${directory}/open-1` },
    ]);
    for (let seed = 1; seed <= 8; seed++) {
      t.equal(await namesOn(disk.remains(seededRandom(seed))), 'corrupt-1-2');
    }
  },
);

t.test('a snapshot that a start has not verified does not justify a removal', async (t) => {
  const cut = { 'snapshot-1-4-0': Buffer.from('04224d186440a70400000001', 'hex') };
  const disk = await dataDisk(
    closed(1, 1),
    closed(3, 4),
    snapshot(4),
    cut,
    await checkpoint(metaAt(4, 1)),
  );
  const { files, fromCheckpoint } = await started(disk);
  t.strictSame([fromCheckpoint, /corrupt-1-1/.test(files)], [true, true]);
  const badMeta = { 'snapshot-1-4-0.meta': Buffer.alloc(8) };
  const other = await dataDisk(
    closed(2, 2),
    closed(4, 4),
    snapshot(4),
    badMeta,
    await checkpoint(metaAt(4, 1)),
  );
  t.match((await started(other, { verifiesAll: true })).files, /corrupt-2-2/);
});

for (const [name, [trailingBytes, ...files]] of Object.entries({
  'a damaged segment': [999, closed(1, 2), closed(3, 4, badEntry(1)), snapshot(4)],
  'a conflict with the snapshot': [0, closed(1, 2), closed(3, 5), snapshot(4, 2)],
})) {
  t.test(`a log that starts anew after ${name} survives the next crash`, async (t) => {
    const disk = await dataDisk(metadata(2), ...files);
    const store = storeOn(disk, directory, { trailingBytes });
    await store.load();
    await store.persist(append(entry(5, 2, 8)));
    const { log } = await started(disk.remains(seededRandom(1)));
    t.strictSame(log.kept.entries, [entry(5, 2, 8)]);
    await store.close();
  });
}

t.test('a refusal names the damage and changes nothing', async (t) => {
  const disk = await dataDisk(closed(1, 2, badEntry(2)), closed(3, 4), spare(1));
  const refusal = {
    name: 'StorageError',
    path: /0+1-0+2$/,
    offset: 48,
    what: /checksum/,
    nextStep: keepFiles,
  };
  for (const autoRecovery of [false, true])
    await t.rejects(started(disk, { autoRecovery }), refusal);
  t.equal(await namesOn(disk), '1-2 3-4 open-1');
  t.match(salvageAdvice('/my data'), "dqlited doctor '/my data' --salvage");
});

/** For each kind of server whose log has lost its end: its files afterwards, and what it logs. */
const lostEnds = {
  'a tool leaves the evidence': [{}, '1-2 appended', 'warn'],
  'an only voter leaves the evidence': [{ hasOtherVoters: false }, '1-2 appended', 'warn'],
  'an only voter records the loss': [
    { hasOtherVoters: false, onLoss: 'record' },
    '1-2 lost',
    'error',
  ],
  'a member awaits admission': [
    { hasOtherVoters: true, onLoss: 'record' },
    '1-2 appended unadmitted',
    'warn',
  ],
  'a member does not refuse to start': [
    { hasOtherVoters: true, onLoss: 'refuse' },
    '1-2 appended unadmitted',
    'warn',
  ],
};

for (const [name, [options, files, level]] of Object.entries(lostEnds)) {
  t.test(`if the end of the log is missing, ${name}`, async (t) => {
    const found = await started(await dataDisk(closed(1, 2), reached(3)), options);
    t.strictSame([found.files, found.logged], [files, [`${level} loss`]]);
    t.strictSame([found.awaitsAdmission, found.damage.files], [/unadmitted/.test(files), 1]);
  });
}

t.test('an only voter can refuse to start without the end of its log', async (t) => {
  const refusal = { path: directory, what: /ends at entry 2, but had reached at least entry 3/ };
  await t.rejects(started(await dataDisk(closed(1, 2), reached(3)), { onLoss: 'refuse' }), refusal);
  for (const onLoss of ['refuse', 'record']) {
    const { files, logged } = await started(await dataDisk(closed(1, 2), reached(2)), { onLoss });
    t.strictSame([files, logged], ['1-2 appended', []], 'a complete log');
  }
});

t.test('only an only voter trusts its checked commit note over the unchecked one', async (t) => {
  const directory = realDirectory(t, Object.fromEntries(encodeCommitNote({ index: 2, term: 1 })));
  for (const hasOtherVoters of [false, true]) {
    const disk = await diskWith([metadata(), closed(1, 2), reached(3)], directory);
    const { logged } = await started(disk, { directory, hasOtherVoters });
    t.strictSame(logged, hasOtherVoters ? ['warn loss'] : []);
  }
});

t.test('a tool does not make a member wait for admission', async (t) => {
  const disk = await dataDisk(closedWith(change(1, 'voter', 'voter')), reached(3));
  t.equal((await started(disk)).files, '1-1 appended');
});

t.test('a damaged last write is preserved if it is known to have been acknowledged', async (t) => {
  const disk = await dataDisk(open(1, 1), open(2, 2, badEntry(2)), reached(3), {
    'tmp-x': Buffer.alloc(8),
  });
  t.equal((await started(disk)).files, '1-1 2-2 appended corrupt-open-2');
  const nothingIntact = await dataDisk(closed(1, 2), open(1, 1, badEntry(1)), reached(3));
  t.equal((await started(nothingIntact)).files, '1-2 appended corrupt-open-1');
  const onlyPadded = await dataDisk(
    closed(1, 2, (bytes) => Buffer.concat([bytes, Buffer.alloc(8)])),
    reached(3),
  );
  t.equal((await started(onlyPadded)).files, '1-2 appended');
});

t.test('--auto-recovery cuts the log, keeps a copy, and treats the cut as a loss', async (t) => {
  const damaged = () => dataDisk(open(1, 3, badEntry(2)));
  await t.rejects(started(await damaged()), { offset: 48 });
  const alone = await damaged();
  const { files, logged } = await started(alone, { autoRecovery: true, onLoss: 'record' });
  t.strictSame([files, logged], ['1-1 corrupt-open-1 lost', ['warn open-1', 'error loss']]);
  t.match(String(await readWhole(alone, `${directory}/lost`)), /has cut the log in open-1/);
  const refuses = { autoRecovery: true, onLoss: 'refuse' };
  await t.rejects(started(await damaged(), refuses), { offset: 48 }, 'other sources come first');
  const member = await started(await damaged(), { ...refuses, hasOtherVoters: true });
  t.equal(member.files, '1-1 corrupt-open-1 unadmitted');
  t.equal((await started(await dataDisk(open(1, 3)), { autoRecovery: true })).files, '1-3');
});

t.test('--auto-recovery accepts an incomplete copy of a running server', async (t) => {
  const disk = await dataDisk(closed(1, 2), reached(3), liveCopy);
  await t.rejects(started(disk), { what: /copy of a directory that was in use/ });
  t.equal((await started(disk, { autoRecovery: true, onLoss: 'record' })).files, '1-2 lost');
  t.match(
    String(await readWhole(disk, `${directory}/lost`)),
    /^the end of the log is missing.*\n$/,
  );
});

t.test(
  'a start offers the checkpoint early, and drops one that the log does not continue',
  async (t) => {
    const offered: number[] = [];
    const onSnapshot = ({ data, meta }) => {
      offered.push(meta.index);
      data.release();
    };
    const fitting = await started(
      await dataDisk(closed(1, 3), await checkpoint(metaAt(2, 1))),
      {},
      onSnapshot,
    );
    t.strictSame([fitting.files, fitting.snapshot.index, offered], ['1-3 checkpoint', 2, [2]]);
    t.equal(fitting.damage.files, 0);
    const other = await started(await dataDisk(closed(1, 3), await checkpoint(metaAt(2, 2))));
    t.strictSame(
      [other.files, other.snapshot, other.log.kept.entries.length],
      ['1-3', undefined, 3],
    );
    await started(await dataDisk(closed(1, 3)), {}, onSnapshot);
    const bad = await dataDisk(closed(1, 3), withBadPages(await checkpoint(metaAt(2, 1))));
    await started(bad, { verifiesAll: true }, onSnapshot);
    t.strictSame(offered, [2], 'a missing or damaged one is not offered');
  },
);

t.test('a checkpoint file that was never written to is removed', async (t) => {
  const disk = await dataDisk(closed(1, 3));
  await CheckpointFile.create(disk, `${directory}/checkpoint`, `${directory}/tmp-checkpoint`);
  const { damage, files } = await started(disk);
  t.strictSame([files, damage.files], ['1-3', 0]);
});

t.test('the checkpoint is offered before the log has been read', async (t) => {
  const disk = await dataDisk(closed(1, 3), await checkpoint(metaAt(2, 1)));
  const { reads } = watch(disk, (name) => name === '1-3' && new Promise(setImmediate));
  const hasReadLog = () => reads.some(({ name }) => name === '1-3');
  const offers: boolean[] = [];
  await started(disk, {}, () => offers.push(hasReadLog()));
  t.strictSame([offers, hasReadLog()], [[false], true]);
});

/** Returns a checkpoint in which two databases share their blocks, under valid checksums. */
function withSharedBlocks({ checkpoint }: Files): Files {
  const root = newestRoot(checkpoint.subarray(0, 8192), crc);
  const at = root.directory.block * 4096;
  const { databases, meta } = decodeDirectory(checkpoint.subarray(at, at + root.directoryBytes));
  const bytes = encodeDirectory({
    meta,
    databases: [...databases, { ...databases[0], name: 'e' }],
  });
  bytes.copy(checkpoint, at);
  const directory = { ...root.directory, checksum: crc(bytes) };
  encodeRoot({ ...root, directory, directoryBytes: bytes.length }, crc).copy(checkpoint, 4096);
  return { checkpoint };
}

t.test('a checkpoint whose tables contradict each other is given up, with its scan', async (t) => {
  const disk = await dataDisk(closed(1, 3), withSharedBlocks(await checkpoint(metaAt(2, 1))));
  let slowReads = 1;
  const seen = watch(
    disk,
    (name) => name === '1-3' && slowReads-- > 0 && new Promise(setImmediate),
  );
  const { damage, files } = await started(disk, { verifiesAll: true });
  t.strictSame([files, damage.files, seen.open], ['1-3 corrupt-checkpoint', 1, 0]);
});

t.test(
  'the pages of the checkpoint are verified on request, and in a copy of a running server',
  async (t) => {
    const bad = withBadPages(await checkpoint(metaAt(2, 1)));
    const cases = [
      [{}, {}, '1-3 checkpoint', 0],
      [{ verifiesAll: true }, {}, '1-3 corrupt-checkpoint', 1],
      [{}, liveCopy, '1-3 corrupt-checkpoint', 1],
    ];
    for (const [options, more, files, damaged] of cases) {
      const found = await started(await dataDisk(closed(1, 3), bad, more), options);
      t.strictSame([found.files, found.damage], [files, { files: damaged, hasLostPages: false }]);
    }
    const intact = await dataDisk(closed(1, 3), await checkpoint(metaAt(2, 1)));
    t.equal((await started(intact, { verifiesAll: true })).files, '1-3 checkpoint');
  },
);

t.test('a checkpoint with damaged pages is a loss if it is the only copy', async (t) => {
  const bad = withBadPages(await checkpoint(metaAt(2, 1)));
  const disk = await dataDisk(closed(3, 3), { 'snapshot-1-2-0.meta': Buffer.alloc(8) }, bad);
  const what = 'no intact copy exists of 1 page of the database "d"';
  await t.rejects(started(disk, { verifiesAll: true, onLoss: 'refuse' }), { what });
  const { damage, fromCheckpoint } = await started(disk, { verifiesAll: true, onLoss: 'record' });
  t.strictSame([fromCheckpoint, damage], [true, { files: 2, hasLostPages: true }]);
  t.equal(String(await readWhole(disk, `${directory}/lost`)), `${what}\n`);
});

t.test('a start reads the log before the saved state only for followers', async (t) => {
  const log = [closed(1, 2), closed(3, 4), closed(5, 6)];
  const cases = [
    [snapshot(5), {}, 1],
    [snapshot(5), { trailingBytes: 88 }, 3],
    [snapshot(5), { trailingEntries: 2 }, 4],
    [await checkpoint(inCluster(5)), {}, 1],
    [await checkpoint(inCluster(5)), { trailingBytes: 88 }, 3],
    [await checkpoint(metaAt(5, 1)), {}, 5],
  ];
  for (const [state, options, first] of cases) {
    const { entries, older } = (await started(await dataDisk(...log, state), options)).log.kept;
    t.equal([...older, ...entries][0].index, first);
  }
});

t.test('damage before the checkpoint does not prevent a start from it', async (t) => {
  const disk = await dataDisk(closed(1, 2, flip(8)), closed(3, 4), await checkpoint(inCluster(3)));
  const { fromCheckpoint, log } = await started(disk);
  t.strictSame([fromCheckpoint, log.next], [true, 5]);
});

t.test('a damaged page number after the checkpoint is refused like any other damage', async (t) => {
  const [[name, bytes]] = Object.entries(closedWith(part(3)));
  const damaged = { [name]: flip(bytes.length - 4096 - 1)(bytes) };
  const disk = await dataDisk(closed(1, 2), damaged, await checkpoint(metaAt(2, 1)));
  await t.rejects(started(disk), { name: 'StorageError', offset: 8 });
});

t.test(
  'on a nearly full disk, a start keeps the spare segments and adds the reserve',
  async (t) => {
    const padded = (bytes: Buffer) => Buffer.concat([bytes], 4096);
    const files = [
      open(1, 1, padded),
      spare(10),
      spare(9, 8192),
      spare(3, 100),
      spare(4, 0),
      { reserve: Buffer.alloc(4096) },
    ];
    const cases = [
      [0, true, '1-1 open-10 open-11 open-9', [9, 10, 11]],
      [0, false, '1-1 open-10 open-9 reserve', [9, 10]],
      [2 ** 40, true, '1-1 reserve', []],
    ];
    for (const [freeBytes, keepsReserve, names, counters] of cases) {
      const disk = Object.assign(await dataDisk(...files), { freeBytes: async () => freeBytes });
      const found = await started(disk, { keepsReserve });
      const spares = counters.map((counter) => ({
        name: `open-${counter}`,
        counter,
        sizeBytes: counter === 9 ? 8192 : 4096,
      }));
      t.strictSame([found.files, found.spares], [names, spares]);
    }
  },
);

t.test('a start does without the reserve only if the disk is too full to rename it', async (t) => {
  const disk = Object.assign(await dataDisk({ reserve: Buffer.alloc(4096) }), {
    freeBytes: async () => 0,
  });
  disk.rename = () => Promise.reject(new DiskFullError(directory, undefined));
  t.equal((await started(disk, { keepsReserve: true })).files, 'reserve');
  disk.rename = () => Promise.reject(new Error('broken'));
  await t.rejects(started(disk, { keepsReserve: true }), { message: 'broken' });
});
