import t, { type Test } from 'tap';
import type { SessionLimits } from '../../src/gateway/ports/limits.ts';
import { pageBytes } from '../../src/protocol/commands.ts';
import { crc } from '../../src/storage/disk/crc.ts';
import type { PageFile } from '../../src/vfs/backing/checkpoint-source.ts';
import { request } from '../support/wire.ts';
import { Harness } from './harness.ts';

const rows = 3000;
const text = (id: number): string => `row ${id} ${'x'.repeat(1000)}`;

/**
 * A fake disk that completes reads immediately or, if `isSlow` is set, only when the test calls
 * `respond`. While it is slow, a blocking read from the main thread fails the test.
 */
class SlowDisk {
  readonly pages: Buffer[] = [];
  isSlow = false;
  #waiting: (() => void)[] = [];

  /** The number of reads in flight. */
  get busy(): number {
    return this.#waiting.length;
  }

  respond(): void {
    for (const go of this.#waiting.splice(0)) go();
  }

  file(t: Test): PageFile {
    const copy = (target: Uint8Array, offset: number): number => {
      const all = Buffer.concat(
        this.pages.slice(offset / pageBytes, (offset + target.length) / pageBytes),
      );
      target.set(all);
      return all.length;
    };
    return {
      readNow: (target, offset) => {
        if (this.isSlow) t.fail('the main thread waits for the disk');
        return copy(target, offset);
      },
      read: async (target, offset) => {
        if (this.isSlow) await new Promise<void>((resolve) => void this.#waiting.push(resolve));
        return copy(target, offset);
      },
      checksum: crc,
      failed: () => t.fail('no page is damaged'),
      close: async () => {},
    };
  }
}

/** Creates a server whose database "cold" is only on disk. */
async function serverWithColdPages(
  t: Test,
  limits: Partial<SessionLimits> = {},
): Promise<{ harness: Harness; disk: SlowDisk }> {
  const harness = new Harness({ limits, moving: 'long' });
  const writer = await harness.open('cold');
  await writer.exec('CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)');
  for (let id = 1; id <= rows; id += 100) {
    const values = Array.from({ length: 100 }, (_, i) => `(${id + i}, '${text(id + i)}')`);
    await writer.exec(`INSERT INTO t VALUES ${values.join()}`);
  }
  writer.session.close();
  await harness.settle();
  const { memory } = harness.store;
  const database = harness.machine.replicas.get('cold')?.database;
  if (database === undefined) throw new Error('the database exists');
  const disk = new SlowDisk();
  disk.pages.push(Buffer.alloc(pageBytes));
  const filed = memory.openCheckpoint(disk.file(t), () => {});
  for (let page = 1; page <= database.committedPageCount; page++) {
    const slot = database.slotOf(page, database.committed);
    const content = Buffer.from(memory.page(slot));
    filed.add(slot, disk.pages.push(content) - 1, crc(content));
  }
  memory.maxFrames = 1;
  while (memory.residentPages > 10) memory.evictSurplus();
  memory.maxFrames = 10_000;
  // Opening the database makes SQLite read its schema.
  const reader = await harness.open('cold');
  await reader.query('SELECT 1 FROM t WHERE id = 1');
  disk.isSlow = true;
  return { harness, disk };
}

t.test('others are served while a statement waits for pages from the disk', async (t) => {
  const { disk, harness } = await serverWithColdPages(t);
  const other = await harness.open('hot');
  await other.exec('CREATE TABLE t(id)');
  const client = await harness.open('cold');
  const statements = [
    [request.querySql('SELECT v FROM t WHERE id = 1500'), text(1500)],
    [request.execSql("UPDATE t SET v = 'new' WHERE id = 2000"), 'result'],
    [request.querySql("UPDATE t SET v = 'newer' WHERE id = 2500 RETURNING id"), '2500'],
  ] as const;
  for (const [message, expected] of statements) {
    client.send(message);
    await harness.settle();
    t.equal(disk.busy, 1, 'the statement waits');
    t.match(await other.exec('INSERT INTO t VALUES (1)'), /^result/);
    t.match(await other.query('SELECT count(*) FROM t'), /^\d/);
    while (client.messages.length === 0 && disk.busy > 0) {
      disk.respond();
      await harness.settle();
    }
    const response = expected === 'result' ? (await client.next())?.kind : await client.rows();
    t.ok(response?.startsWith(expected), response?.slice(0, 50) ?? 'no response');
  }
  const changed = "SELECT group_concat(id) FROM t WHERE id IN (1500, 2000, 2500) AND v LIKE 'new%'";
  t.equal(await client.query(changed), '2000,2500');
});

t.test(
  'a client that leaves while its write waits for the disk gives the write lock back',
  async (t) => {
    const { disk, harness } = await serverWithColdPages(t);
    const client = await harness.open('cold');
    client.send(request.execSql('DELETE FROM t WHERE id = 1500'));
    await harness.settle();
    t.equal(disk.busy, 1);
    client.session.close();
    const next = await harness.open('cold');
    next.send(request.execSql('DELETE FROM t WHERE id = 1'));
    t.equal((await next.next())?.kind, 'result');
    disk.respond();
    await harness.settle();
    disk.isSlow = false;
    t.equal(await next.query('SELECT count(*) FROM t WHERE id IN (1, 1500)'), '1');
  },
);

for (const writesBeforeSharedConnection of [0, Number.POSITIVE_INFINITY]) {
  const isShared = writesBeforeSharedConnection === 0;
  t.test(`a write keeps its counts across a page fault (shared: ${isShared})`, async (t) => {
    const { disk, harness } = await serverWithColdPages(t, { writesBeforeSharedConnection });
    const client = await harness.open('cold');
    const copy = 'REPLACE INTO t VALUES (?, changes()) RETURNING v';
    disk.isSlow = false;
    await client.query(copy, 1);
    await client.exec("UPDATE t SET v = 'new' WHERE id <= 2");
    disk.isSlow = true;
    client.send(request.querySql(copy, [1000]));
    await harness.settle();
    t.equal(disk.busy, 1, 'the statement waits');
    while (client.messages.length === 0 && disk.busy > 0) {
      disk.respond();
      await harness.settle();
    }
    t.equal(await client.rows(), '2');
    t.equal(harness.gateway.shared.times.sharedWrites > 1, isShared);
  });
}
