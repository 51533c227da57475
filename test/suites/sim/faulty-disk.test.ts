// Plan: long

import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { type Disk, readWhole, writeWhole } from '../../../src/storage/disk/disk.ts';
import { hurriedClock } from '../../support/hurried-clock.ts';
import { diskConformance } from '../conformance/disk.ts';
import { FaultyDisk } from './faulty-disk.ts';

function faultyDisk(seed: number): FaultyDisk {
  const options = { directories: ['/data'], minLatencyMs: 0, maxLatencyMs: 1 };
  return new FaultyDisk(hurriedClock, seededRandom(seed), options);
}

diskConformance(t, 'simulated', async () => ({
  disk: faultyDisk(1),
  directory: '/data',
  real: false,
}));

/**
 * Runs `work` on many disks, crashes them, and returns the distinct contents of /data/a in sorted
 * order.
 */
async function outcomes(
  work: (disk: Disk) => Promise<void>,
  how: 'crash' | 'kill' = 'crash',
): Promise<string[]> {
  const found = new Set<string>();
  for (let seed = 1; seed <= 60; seed++) {
    const disk = faultyDisk(seed);
    await work(disk);
    disk[how]();
    const names = await disk.list('/data');
    found.add(names.includes('a') ? `${await readWhole(disk, '/data/a')}` : 'nothing');
  }
  return [...found].sort();
}

/** Creates /data/a and syncs the file and its directory. */
async function createDurably(disk: Disk, content: string): Promise<void> {
  await writeWhole(disk, '/data/a', Buffer.from(content));
  await disk.syncDirectory('/data');
}

t.test('after a power cut', async (t) => {
  const synced = await outcomes((disk) => createDurably(disk, 'old'));
  t.strictSame(synced, ['old'], 'a synced file is there');

  const unnamed = await outcomes((disk) => writeWhole(disk, '/data/a', Buffer.from('new')));
  t.strictSame(unnamed, ['new', 'nothing'], 'a new file may be lost until its directory is synced');

  const unsynced = await outcomes(async (disk) => {
    await createDurably(disk, 'old');
    const file = await disk.openForWriting('/data/a');
    await file.write(Buffer.from('new'), 0);
  });
  t.strictSame(unsynced, ['new', 'old'], 'a write may be lost until it is synced');

  const torn = await outcomes(async (disk) => {
    await createDurably(disk, 'o'.repeat(1024));
    const file = await disk.openForWriting('/data/a');
    await file.write(Buffer.from('n'.repeat(1024)), 0);
  });
  t.ok(torn.includes(`${'n'.repeat(512)}${'o'.repeat(512)}`), 'only the first sector may be new');
  t.ok(torn.includes(`${'o'.repeat(512)}${'n'.repeat(512)}`), 'only the second sector may be new');
  t.equal(torn.length, 4, 'no sector is torn');

  const cut = await outcomes(async (disk) => {
    await createDurably(disk, 'old');
    const file = await disk.openForWriting('/data/a');
    await file.truncate(1);
  });
  t.strictSame(cut, ['o', 'old'], 'a truncation may be lost until it is synced');

  const renamed = await outcomes(async (disk) => {
    await createDurably(disk, 'old');
    await writeWhole(disk, '/data/b', Buffer.from('new'));
    await disk.rename('/data/b', '/data/a');
  });
  t.strictSame(renamed, ['new', 'old'], 'a rename may be lost until its directory is synced');

  const overtaken = await outcomes(async (disk) => {
    await createDurably(disk, 'old');
    const file = await disk.openForWriting('/data/a');
    await file.write(Buffer.from('new'), 0);
    const log = await disk.openLog('/data/a');
    await log.writeDurably(Buffer.from('log'), 0);
  });
  t.strictSame(
    overtaken,
    ['log'],
    'an older write that was not synced never replaces a durable one',
  );

  const underWay = await outcomes(async (disk) => {
    await createDurably(disk, 'old');
    const log = await disk.openLog('/data/a');
    void log.writeDurably(Buffer.from('new'), 0);
  });
  t.strictSame(underWay, ['new', 'old'], 'a durable write may be lost until it completes');

  const early = await outcomes(async (disk) => {
    await createDurably(disk, 'old');
    const file = await disk.openForWriting('/data/a');
    const sync = file.sync();
    await file.write(Buffer.from('new'), 0);
    await sync;
  });
  t.strictSame(early, ['new', 'old'], 'a sync does not cover a write that came after its call');
});

t.test('after a kill every write is visible, and a power cut may still remove it', async (t) => {
  const change = async (disk: Disk) => {
    await createDurably(disk, 'old');
    const file = await disk.openForWriting('/data/a');
    await file.write(Buffer.from('new'), 0);
  };
  t.strictSame(await outcomes(change, 'kill'), ['new']);
  const later = await outcomes(async (disk) => {
    await change(disk);
    (disk as FaultyDisk).kill();
  });
  t.strictSame(later, ['new', 'old']);
});
