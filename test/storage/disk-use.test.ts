import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { encodeFrames, pageBytes } from '../../src/protocol/commands.ts';
import { readWhole } from '../../src/storage/disk/disk.ts';
import { until } from '../support/until.ts';
import { MemoryDisk } from './memory-disk.ts';
import { checkpoint, directory, page, Server } from './quick-server.ts';
import { append, entry, metaAt } from './store-support.ts';

const delta = readFileSync(join(import.meta.dirname, '../fixtures/page-deltas/command.bin'));
const pageCount = 500;

/** Changes the first `count` pages, and asks for a snapshot. */
async function change(server: Server, count: number): Promise<void> {
  const pages = Array.from({ length: count }, (_, at) => ({
    number: at + 1,
    content: page(at + 1, pageCount, server.index + 1),
  }));
  await server.write(encodeFrames('db', pages));
  await server.snapshot();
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
  await until(
    async () => (await snapshotsOf(server)) !== '',
    () => 'no snapshot is written',
  );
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
