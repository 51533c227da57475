// Plan: long

import t, { type Test } from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { pageHash } from '../../src/cluster/catch-up/page-hash.ts';
import { chunksOf } from '../../src/cluster/catch-up/snapshot-chunks.ts';
import { pageBytes } from '../../src/protocol/commands.ts';
import { pageHashBytes, type SnapshotMessage } from '../../src/protocol/snapshot-messages.ts';
import type { Snapshot, SnapshotData } from '../../src/raft/types.ts';
import { checkpointBlockBytes } from '../../src/storage/checkpoint/format.ts';
import { readWhole } from '../../src/storage/disk/disk.ts';
import { type Disturbance, exchange } from '../cluster/catch-up/snapshot-exchange.ts';
import { numberSetting } from '../support/settings.ts';
import { MemoryDisk } from './memory-disk.ts';
import { checkpoint, directory, Life, Server } from './quick-server.ts';
import { metaAt } from './store-support.ts';

const absences = numberSetting('ARRIVING_ABSENCES', { short: 6, full: 6, nightly: 25 });

/**
 * A leader, and a server (`away`) that missed the leader's latest log entries and needs a snapshot.
 */
interface Absence {
  readonly leader: Snapshot;
  /** The content of the leader's snapshot. */
  readonly content: Buffer;
  readonly away: Server;
  /** The size of the pages that are missing from that server's latest checkpoint or snapshot. */
  readonly lackedBytes: number;
}

async function absence(seed: number, checkpointFromBytes = 0): Promise<Absence> {
  const life = new Life(seededRandom(seed));
  const away = new Server(new MemoryDisk([directory]), undefined, checkpointFromBytes);
  const leader = new Server(new MemoryDisk([directory]));
  await away.start();
  await leader.start();
  let before = new Map<string, Buffer>();
  for (let i = 1; i <= 30; i++) {
    const command = life.next();
    await leader.write(command);
    if (i <= 26) await away.write(command);
    if (i !== 25) continue;
    await away.snapshot();
    before = await pagesOf(leader.machine.takeSnapshot());
  }
  const data = leader.machine.takeSnapshot();
  let lackedBytes = 0;
  for (const [name, page] of await pagesOf(data)) {
    if (before.get(name)?.equals(page) !== true) lackedBytes += pageBytes;
  }
  const content = await contentOf(data);
  return { away, content, lackedBytes, leader: { data, meta: metaAt(leader.index, 1) } };
}

async function contentOf(data: Pick<SnapshotData, 'chunks'>): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  for await (const chunk of data.chunks()) parts.push(chunk);
  return Buffer.concat(parts);
}

async function pagesOf(data: SnapshotData): Promise<Map<string, Buffer>> {
  const found = new Map<string, Buffer>();
  for await (const { database, first, pages } of chunksOf(data.chunks())) {
    for (let at = 0; at < pages.length; at += pageBytes) {
      found.set(`${database} ${first + at / pageBytes}`, pages.subarray(at, at + pageBytes));
    }
  }
  return found;
}

/** Transfers the snapshot, and returns the size of the pages that were sent. */
async function arrive(
  t: Test,
  { content, leader }: Absence,
  server: Server,
  disturbance?: Disturbance,
): Promise<number> {
  const { received, lackedBytes } = await exchange(leader, server.store, disturbance);
  if (!(await contentOf(received.data)).equals(content)) t.fail('another snapshot has arrived');
  received.data.release();
  return lackedBytes;
}

for (const [what, fromBytes] of [
  ['checkpoint', 0],
  ['snapshot', Number.POSITIVE_INFINITY],
] as const) {
  t.test(`a server gets exactly the pages that its ${what} does not have`, async (t) => {
    let total = 0;
    for (let seed = 1; seed <= absences; seed++) {
      const found = await absence(seed, fromBytes);
      t.equal(await arrive(t, found, found.away), found.lackedBytes, `seed ${seed}`);
      total += found.content.length;
      await found.away.stop();
    }
    t.comment(`of ${total} bytes`);
  });
}

t.test('a wrong bit in any block of its checkpoint does not reach the snapshot', async (t) => {
  const found = await absence(4);
  const random = seededRandom(1);
  const { length } = await readWhole(found.away.disk, checkpoint);
  let more = 0;
  for (let block = 0; block * checkpointBlockBytes < length; block++) {
    const disk = found.away.disk.remains(random);
    const server = new Server(disk);
    await server.start();
    const at = block * checkpointBlockBytes + random.int(0, checkpointBlockBytes - 1);
    disk.damage(checkpoint, (bytes) => {
      bytes[at] = (bytes[at] ?? 0) ^ (1 << random.int(0, 7));
      return bytes;
    });
    if ((await arrive(t, found, server)) > found.lackedBytes) more++;
    await server.stop();
  }
  t.ok(more > 0, `${more} damaged pages came from the leader`);
});

t.test('an interrupted transfer resumes, also after a restart', async (t) => {
  for (const restarts of [false, true]) {
    const found = await absence(25);
    const all = await arrive(t, found, await fresh());
    let server = await fresh();
    let sentBytes = 0;
    for (let attempt = 0; attempt < 3; attempt++) {
      const disturbance = cutAfter(all / 4);
      await t.rejects(exchange(found.leader, server.store, disturbance), /the cable was cut/);
      sentBytes += disturbance.seenBytes();
      if (!restarts) continue;
      await server.stop();
      server = new Server(server.disk);
      await server.start();
    }
    sentBytes += await arrive(t, found, server);
    t.ok(sentBytes < 1.2 * all, `${sentBytes} instead of ${all} bytes`);
    const left = (await server.disk.list(directory)).filter((name) => name.startsWith('arriv'));
    t.strictSame(left, [], 'nothing is left');
    await server.stop();
  }
});

async function fresh(): Promise<Server> {
  const server = new Server(new MemoryDisk([directory]));
  await server.start();
  return server;
}

/** Cuts the connection once `bytes` bytes of pages have been sent. */
function cutAfter(bytes: number): Disturbance & { seenBytes(): number } {
  let seen = 0;
  return {
    seenBytes: () => seen,
    onMessage: (message) => {
      if (seen >= bytes) throw new Error('the cable was cut');
      if (message.kind === 'pageContents') seen += message.contents.length;
      return message;
    },
  };
}

t.test(
  'a page that is wrongly taken for equal is found, and the next snapshot comes whole',
  async (t) => {
    const found = await absence(5);
    const old = await pagesOf(await found.away.store.openSnapshot(metaAt(25, 1)));
    let lies = 0;
    // Simulate a hash collision between two different pages.
    const onMessage = (message: SnapshotMessage): SnapshotMessage => {
      if (message.kind !== 'pageHashes' || lies > 0) return message;
      const hashes = Buffer.from(message.hashes);
      for (let at = 0; at < hashes.length; at += pageHashBytes) {
        const page = old.get(`${message.database} ${message.first + at / pageHashBytes}`);
        if (page === undefined || lies > 0) continue;
        const hash = pageHash(page);
        if (hash.equals(hashes.subarray(at, at + pageHashBytes))) continue;
        hashes.set(hash, at);
        lies++;
      }
      return { ...message, hashes };
    };
    const use = { allowed: true };
    await t.rejects(exchange(found.leader, found.away.store, { onMessage, use }), /wrong checksum/);
    t.equal(lies, 1);
    t.equal(await arrive(t, found, found.away, { use }), found.content.length);
    await found.away.stop();
  },
);

t.test('a snapshot that arrives before the store is loaded is refused', async (t) => {
  const disk = new MemoryDisk([directory]);
  const server = new Server(disk);
  const receive = () =>
    server.store.receiveSnapshot(metaAt(1, 1), server.machine.takeSnapshot().chunks());
  await t.rejects(receive(), /not loaded/);
  t.strictSame(await disk.list(directory), []);
  await server.start();
  await t.resolves(receive());
  await server.stop();
});
