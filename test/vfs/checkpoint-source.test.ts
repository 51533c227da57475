// Plan: long

import { closeSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { pageBytes } from '../../src/protocol/commands.ts';
import type { CheckpointSource, PageFile } from '../../src/vfs/backing/checkpoint-source.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { BufferPool } from '../../src/vfs/pool/buffer-pool.ts';
import type { PageChanges } from '../../src/vfs/pool/shared-pages.ts';
import { Database } from '../../src/vfs/versions/database.ts';
import { testSeed } from '../support/settings.ts';
import type { ReaderData } from './shared-pages-worker.ts';

interface Filed {
  readonly filed: CheckpointSource;
  readonly first: number;
  readonly memory: BufferPool;
  readonly reads: { now: number; later: number };
  readonly released: string[];
}

/**
 * Creates pages in a file, starting at its second block, each filled with its own number. Every
 * third page was never written.
 */
function filedPages(count: number, change: Partial<PageFile> = {}): Filed {
  const memory = new BufferPool();
  const reads = { now: 0, later: 0 };
  const readNow: PageFile['readNow'] = (target, offset) => {
    for (let at = 0; at < target.length; at++) {
      target[at] = Math.floor((offset + at) / pageBytes) & 0xff;
    }
    return target.length;
  };
  const file: PageFile = {
    readNow: (target, offset) => {
      reads.now++;
      return readNow(target, offset);
    },
    read: async (target, offset) => {
      reads.later++;
      await setImmediate();
      return readNow(target, offset);
    },
    checksum: (page) => page[0] ?? 0,
    failed: () => t.fail('no page is damaged'),
    close: async () => {},
    ...change,
  };
  const released: string[] = [];
  const filed = memory.openCheckpoint(file, () => released.push('first'));
  const first = memory.slots.takeRow(count);
  for (let at = 0; at < count; at++) {
    if (at % 3 === 2) memory.free(first + at);
    else filed.add(first + at, at + 1, (at + 1) & 0xff);
  }
  return { filed, first, memory, reads, released };
}

const noFile: PageFile = {
  readNow: () => 0,
  read: async () => 0,
  checksum: () => 0,
  failed: () => {},
  close: async () => {},
};

const always = (): boolean => true;

t.test('a page is read when it is used for the first time, or in the background', async (t) => {
  const { filed, first, memory, reads } = filedPages(1000);
  t.same([memory.livePages, memory.residentPages], [667, 0]);
  t.equal(memory.page(first + 6)[9], 7);
  t.equal(memory.page(first + 6)[9], 7);
  t.same([memory.residentPages, reads], [1, { now: 1, later: 0 }]);
  t.equal(memory.readUncached(first + 7)[9], 8);
  t.equal(memory.residentPages, 1, 'who reads everything brings no page into memory');
  await filed.readAhead(always, () => setImmediate());
  t.equal(filed.hasNonResident, false);
  for (const at of [0, 1, 999]) t.equal(memory.page(first + at)[0], (at + 1) & 0xff);
  t.equal(reads.now, 2);
});

t.test('a pool that shrinks keeps the pages that are not on disk or are being read', async (t) => {
  const count = 15_000;
  const { filed, first, memory } = filedPages(count);
  await filed.readAhead(always, () => setImmediate());
  const dirty = memory.take();
  memory.page(dirty).fill(0xee);
  const beingRead = memory.page(first + 12_000);
  memory.eviction.readers.add(Int32Array.of(memory.slots.frameOf(first + 12_000)));
  const before = memory.reservedBytes;
  let discarded = 0;
  memory.shrink(64, (slab) => {
    new Uint8Array(slab).fill(0);
    discarded++;
  });
  t.ok(discarded >= 16, `${discarded} slabs were released`);
  t.equal(memory.reservedBytes, before - discarded * 1024 ** 2);
  t.same([memory.page(dirty)[9], beingRead[9]], [0xee, 12_001 & 0xff]);
  const written = [...Array(count).keys()].filter((at) => at % 3 !== 2);
  t.ok(written.every((at) => memory.page(first + at)[9] === ((at + 1) & 0xff)));
});

t.test('the page of a slot that was given back is not read', async (t) => {
  const { filed, first, memory, reads } = filedPages(20_000);
  const reading = filed.readAhead(always, () => setImmediate());
  // Yield once, so that the read of the first batch of pages is in flight.
  await Promise.resolve();
  for (let at = 0; at < 20_000; at++) if (at % 3 !== 2) memory.free(first + at);
  t.equal(memory.reservedBytes, 0);
  const slot = memory.take();
  memory.page(slot).fill(0xee);
  await reading;
  t.equal(memory.page(slot)[0], 0xee);
  t.same([memory.residentPages, memory.sources.pageCount, reads], [1, 0, { now: 0, later: 1 }]);
});

t.test('a damaged page is given to nobody', async (t) => {
  const failures: number[] = [];
  const { filed, first, memory } = filedPages(9, {
    checksum: (page) => (page[0] === 5 ? 0 : (page[0] ?? 0)),
    failed: (offset) => failures.push(offset),
  });
  t.equal(memory.page(first)[0], 1);
  for (const _ of [1, 2]) t.throws(() => memory.page(first + 4), { message: /cannot be read/ });
  await filed.readAhead(always, () => setImmediate());
  t.same([...new Set(failures)], [5 * pageBytes]);
  t.equal(memory.page(first + 6)[0], 7, 'the other pages stay readable');
  t.throws(() => memory.page(first + 4), { message: /cannot be read/ });
  t.equal(memory.page(first)[0], 1);
});

t.test('pages leave a full memory, but only those that are in the file', (t) => {
  const random = seededRandom(testSeed + 2);
  const { first, memory } = filedPages(30_000);
  memory.maxFrames = 1024;
  const own: number[] = [];
  for (let step = 0; step < 50_000; step++) {
    if (random.int(0, 99) === 0) {
      own.push(memory.take());
      memory.page(own.at(-1) ?? 0).fill(own.length & 0xff);
      continue;
    }
    const at = 3 * random.int(0, 9999) + random.int(0, 1);
    if (memory.page(first + at)[random.int(0, pageBytes - 1)] !== ((at + 1) & 0xff)) t.fail();
  }
  for (const [i, slot] of own.entries()) {
    if (memory.page(slot)[0] !== ((i + 1) & 0xff)) t.fail('the page of a new slot has changed');
  }
  const filedInMemory = memory.residentPages - own.length;
  t.ok(own.length > 400 && filedInMemory < 1024, `${own.length} new pages and ${filedInMemory}`);
  t.end();
});

t.test('another thread copies only pages that stay in memory', (t) => {
  const store = new PageStore();
  const database = new Database(store, 'data');
  const first = Buffer.alloc(pageBytes);
  first.writeUInt32BE(2, 28);
  database.applyRemote([
    { number: 1, content: first },
    { number: 2, content: Buffer.alloc(pageBytes, 2) },
  ]);
  const image = database.pinCommitted();
  t.equal(image.runsOf([1, 2], false)?.length, 1);
  const filed = store.memory.openCheckpoint(noFile, () => {});
  t.equal(image.runsOf([1, 2], false), undefined, 'the checkpoint may soon have the pages');
  t.equal(image.runsOf([1, 2], true)?.length, 1);
  filed.add(database.slotOf(2, database.committed), 1, 2);
  t.equal(image.runsOf([1, 2], true), undefined, 'page 2 may leave the memory');
  image.release();
  t.end();
});

t.test('blocks that an old version needs stay in the file until it has ended', (t) => {
  const { filed, first, memory, released } = filedPages(9);
  // Simulate the next checkpoint, which has new content for the first two pages, while a reader
  // still uses the second page's old content.
  const next = [memory.take(), memory.take()];
  for (const [i, slot] of next.entries()) filed.add(slot, 20 + i, 20 + i);
  memory.free(first);
  filed.follow([1, 2], () => released.push('second'));
  t.same(released, []);
  t.equal(memory.page(first + 1)[0], 2);
  memory.free(first + 1);
  t.same(released, ['first']);
  filed.follow([], () => released.push('third'));
  t.same(released, ['first', 'second']);
  memory.closeCheckpoint();
  t.same(released, ['first', 'second', 'third']);
  t.end();
});

t.test('other threads read while pages leave the memory and come back', async (t) => {
  const count = 3000;
  const path = `${t.testdir()}/pages`;
  const content = Buffer.alloc((count + 2) * pageBytes);
  for (let block = 0; block < count + 2; block++) {
    new Uint32Array(content.buffer, content.byteOffset + block * pageBytes, 1024).fill(block);
  }
  writeFileSync(path, content);
  const descriptor = openSync(path, 'r');
  const readNow: PageFile['readNow'] = (target, offset) =>
    readSync(descriptor, target, 0, target.length, offset);
  const { first, memory } = filedPages(count, {
    readNow,
    descriptor,
    checksum: (page) => page[0] ?? 0,
  });
  memory.maxFrames = 512;
  const reader = new Int32Array(new SharedArrayBuffer(4));
  memory.eviction.readers.add(reader);
  for (let at = 0; at < 400; at++) if (at % 3 !== 2) memory.page(first + at);
  const changes: PageChanges = {
    slabs: memory.frames.changesSince(0),
    groups: memory.slots.groups.map((group) => group.shared),
    nodes: [],
    spares: [],
    reader,
    sources: memory.sources.shared,
    spill: undefined,
  };
  const stop = new Int32Array(new SharedArrayBuffer(12));
  const workerData: ReaderData = { changes, first, count, stop };
  const worker = new Worker(new URL('./shared-pages-worker.ts', import.meta.url), { workerData });
  const done = new Promise<{ reads: number; fromMemory: number; wrong: number }>(
    (resolve, reject) => {
      worker.on('error', reject);
      worker.on('message', (message) => (message === 'began' ? undefined : resolve(message)));
    },
  );
  await new Promise((resolve) => worker.once('message', resolve));
  const random = seededRandom(testSeed + 4);
  // Run for at least 300 turns, and until the other thread has made enough reads. How many of them
  // find their page in memory depends on how the two threads are scheduled.
  const hasReadEnough = () => Atomics.load(stop, 1) > 1000 && Atomics.load(stop, 2) > 100;
  for (let turn = 0; turn < 300 || (!hasReadEnough() && t.passing()); turn++) {
    for (let i = 0; i < 500; i++) memory.page(first + 3 * random.int(0, 999) + random.int(0, 1));
    await setImmediate();
  }
  Atomics.store(stop, 0, 1);
  const { fromMemory, reads, wrong } = await done;
  t.equal(wrong, 0);
  t.ok(reads > 1000 && fromMemory > 100, `${reads} reads, ${fromMemory} of them from memory`);
  await worker.terminate();
  closeSync(descriptor);
  rmSync(path);
});
