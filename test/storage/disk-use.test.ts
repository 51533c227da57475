// Plan: long

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { encodeFrames, pageBytes } from '../../src/protocol/commands.ts';
import { readWhole } from '../../src/storage/disk/disk.ts';
import { weightOf } from '../../src/vfs/checkpoint/sql-state-format.ts';
import { until } from '../support/until.ts';
import { MemoryDisk } from './memory-disk.ts';
import { checkpoint, directory, page, Server } from './quick-server.ts';
import { append, entry, metaAt } from './store-support.ts';

const delta = readFileSync(join(import.meta.dirname, '../fixtures/page-deltas/command.bin'));
const pageCount = 500;

/** Changes the first `count` pages, asks for a snapshot, and returns its cost. */
async function change(server: Server, count: number, size = pageCount): Promise<number> {
  const pages = Array.from({ length: count }, (_, at) => ({
    number: at + 1,
    content: page(at + 1, size, server.index + 1),
  }));
  await server.write(encodeFrames('db', pages));
  return server.snapshot();
}

/** Logs deltas without applying them. The store looks only at their sizes. */
async function logDeltas(server: Server, count: number): Promise<void> {
  const entries = Array.from({ length: count }, () => entry(++server.index, 1, delta));
  await server.store.persist(append(...entries));
}

async function lengthOfCheckpoint({ disk }: Server): Promise<number> {
  return (await readWhole(disk, checkpoint)).length / pageBytes / pageCount;
}

async function snapshotsOf({ disk }: Server): Promise<string> {
  return (await disk.list(directory)).filter((name) => /^snapshot-[\d-]+$/.test(name)).join();
}

t.test('a checkpoint waits instead of growing while a snapshot is being written', async (t) => {
  const disk = new MemoryDisk([directory]);
  const server = new Server(disk);
  await server.start();
  let openGate = (): void => {};
  const gate = new Promise<void>((resolve) => {
    openGate = resolve;
  });
  const create = disk.create.bind(disk);
  disk.create = async (path) => {
    if (path.includes('tmp-snapshot')) await gate;
    return create(path);
  };
  await change(server, pageCount);
  await logDeltas(server, 400);
  await change(server, 100);
  const third = change(server, 100);
  for (let turn = 0; turn < 1000; turn++) await setImmediate();
  openGate();
  await third;
  t.ok((await lengthOfCheckpoint(server)) < 1.3, `${await lengthOfCheckpoint(server)}`);
  await server.stop();
});

t.test('an enlarged checkpoint shrinks before the next snapshot', async (t) => {
  const server = new Server(new MemoryDisk([directory]));
  await server.start();
  await change(server, pageCount);
  await until(async () => (await snapshotsOf(server)) !== '', 'no snapshot is written');
  const first = await snapshotsOf(server);
  const reader = await server.store.openSnapshot(metaAt(server.index, 1));
  for (const count of [160, 160]) await change(server, count);
  t.ok((await lengthOfCheckpoint(server)) > 1.6);
  t.equal(await snapshotsOf(server), first, 'the snapshot that is due waits for the reader');
  reader.release();
  await change(server, 1);
  t.ok((await lengthOfCheckpoint(server)) < 1.1, `${await lengthOfCheckpoint(server)}`);
  await server.stop();
});

t.test(
  'a large checkpoint defers the next one for longer if the log is mostly deltas',
  async (t) => {
    const server = new Server(new MemoryDisk([directory]));
    await server.start();
    const size = 4200;
    t.equal(await change(server, size, size), size * pageBytes);
    await until(async () => (await snapshotsOf(server)) !== '', 'no snapshot is written');
    const weight = weightOf(entry(1, 1, delta));
    await logDeltas(server, Math.ceil((2 * size * pageBytes) / weight));
    t.equal(await change(server, 10, size), 10 * pageBytes);
    t.equal(await change(server, size, size), 16 * size * pageBytes);
    await server.stop();
  },
);
