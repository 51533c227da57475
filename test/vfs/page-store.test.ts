import t from 'tap';
import { assert } from '../../src/base/assert.ts';
import { seededRandom } from '../../src/base/random.ts';
import { MainFile } from '../../src/vfs/files/main-file.ts';
import { lockLevel, resultCode } from '../../src/vfs/files/sqlite-codes.ts';
import { TemporaryFile } from '../../src/vfs/files/temporary-file.ts';
import { TemporarySpace } from '../../src/vfs/files/temporary-space.ts';
import {
  claimedPageCount,
  emptyDatabasePage,
  presentToSqlite,
  trunks,
} from '../../src/vfs/page-one.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { BufferPool } from '../../src/vfs/pool/buffer-pool.ts';
import { Database } from '../../src/vfs/versions/database.ts';
import type { Version } from '../../src/vfs/versions/version.ts';
import { testSeed } from '../support/settings.ts';

t.test(
  'a freelist with a cycle and a wrong length is followed no further than the file',
  async (t) => {
    const pages = [emptyDatabasePage(), Buffer.alloc(4096)];
    pages[0].writeUInt32BE(2, 28);
    pages[0].writeUInt32BE(2, 32);
    pages[0].writeUInt32BE(100_000, 36);
    pages[1].writeUInt32BE(2, 0);
    t.equal([...trunks((number) => pages[number - 1])].length, 2);
  },
);

t.test('pages come from slabs of 1 MiB and are recycled', (t) => {
  const slabs = new BufferPool();
  const slots = Array.from({ length: 300 }, () => slabs.take());
  const pages = slots.map((slot) => slabs.page(slot));
  t.same([slabs.livePages, slabs.reservedBytes], [300, 2 * 1024 * 1024]);
  t.equal(new Set(pages.map((page) => `${page.byteOffset}`)).size, 256);
  for (const slot of slots) slabs.free(slot);
  for (let i = 0; i < 512; i++) slabs.take();
  t.same([slabs.livePages, slabs.reservedBytes], [512, 2 * 1024 * 1024]);
  t.end();
});

t.test('slabs without a page in use are given back, others stay', (t) => {
  const slabs = new BufferPool();
  const slots = Array.from({ length: 40 * 256 }, () => slabs.take());
  const kept = slots.filter((_, i) => i % 2560 === 0);
  const marks = kept.map((slot, i) => slabs.page(slot).fill(i));
  for (const [i, slot] of slots.entries()) if (i % 2560 !== 0) slabs.free(slot);
  // Of the 40 MiB that were allocated, the pool keeps only the slabs that are still in use and a 16
  // MiB reserve of free memory, which together must not exceed 24 MiB.
  t.ok(slabs.reservedBytes <= 24 * 1024 * 1024, `${slabs.reservedBytes} bytes are left`);
  t.equal(slabs.livePages, kept.length);
  const again = Array.from({ length: 40 * 256 }, () => slabs.page(slabs.take()).fill(0xff));
  t.ok(marks.every((page, i) => page.every((byte) => byte === i)));
  t.equal(new Set(again.map((page) => page.buffer)).size * 1024 * 1024, slabs.reservedBytes);
  t.end();
});

t.test(
  'another thread learns which slabs there are, and nothing keeps those that were given back',
  (t) => {
    const seen: (ArrayBufferLike | undefined)[] = [];
    const givenBack = new Set<ArrayBufferLike>();
    const memory = new BufferPool({ onGivenBack: (slab) => givenBack.add(slab) });
    let known = 0;
    for (let round = 0; round < 5; round++) {
      const slots = Array.from({ length: 64 * 256 }, () => memory.take());
      for (const { index, slab } of memory.frames.changesSince(known)) seen[index] = slab;
      known = memory.frames.changeCount;
      const last = slots.at(-1) ?? 0;
      t.equal(seen[Math.floor((memory.slots.frameOf(last) - 1) / 256)], memory.page(last).buffer);
      for (const slot of slots) memory.free(slot);
    }
    const kept = memory.frames.changesSince(0).filter(({ slab }) => slab !== undefined);
    t.equal(kept.length * 1024 * 1024, memory.reservedBytes);
    t.ok(givenBack.size > 100);
    t.notOk(kept.some(({ slab }) => slab !== undefined && givenBack.has(slab)));
    t.end();
  },
);

t.test('random transactions, pins, drops and commits show every version its own pages', (t) => {
  const random = seededRandom(testSeed + 6);
  const store = new PageStore();
  const database = new Database(store, 'db');
  const pins: { version: Version; expected: Map<number, number> }[] = [];
  let committed = new Map([[1, 0]]);
  let chain: Map<number, number>[] = [];
  for (let i = 0; i < 5000; i++) {
    const head = chain.at(-1) ?? committed;
    const chance = random.int(0, 99);
    if (chance < 40) chain.push(publishRandom(database, head, random.int(1, 255), random));
    else if (chance < 70 && chain.length > 0) {
      database.commitOldest();
      committed = chain.shift() ?? committed;
    } else if (chance < 72) {
      database.dropSpeculative();
      chain = [];
    } else if (chance < 86) {
      const onHead = random.int(0, 1) === 1;
      const version = onHead ? database.head : database.committed;
      database.pin(version);
      pins.push({ version, expected: onHead ? head : committed });
    } else if (pins.length > 0) {
      const [{ version, expected }] = pins.splice(random.int(0, pins.length - 1), 1) as [Pin];
      checkPages(database, version, expected);
      database.unpin(version);
    }
  }
  for (const { version } of pins) database.unpin(version);
  while (database.speculativeCount > 0) database.commitOldest();
  t.equal(database.pinCount, 0);
  t.equal(database.countPages(), database.committedPageCount);
  t.equal(store.livePages, database.committedPageCount);
  database.close();
  t.equal(store.livePages, 0);
  t.end();
});

t.test('a long reader costs one old version of each page, however many follow', (t) => {
  const store = new PageStore();
  const database = new Database(store, 'db');
  const reader = database.pinCommitted();
  for (let i = 0; i < 1000; i++) {
    database.applyRemote([{ number: 1, content: emptyDatabasePage() }]);
  }
  t.equal(store.livePages, 2);
  reader.release();
  reader.release();
  t.equal(store.livePages, 1);
  t.end();
});

t.test('applied pages say how large the database is, by page 1 or by their numbers', (t) => {
  const database = new Database(new PageStore(), 'db');
  const page = Buffer.alloc(4096, 3);
  const sized = (count: number) => {
    const pageOne = emptyDatabasePage();
    pageOne.writeUInt32BE(count, 28);
    return { number: 1, content: pageOne };
  };
  const sizes = [
    [sized(3), { number: 2, content: page }, { number: 3, content: page }],
    [{ number: 2, content: page }],
    [sized(2), { number: 3, content: page }],
    [{ number: 4, content: page }],
    [sized(0)],
  ].map((pages) => {
    database.applyRemote(pages);
    return database.committedPageCount;
  });
  t.same(sizes, [3, 3, 2, 4, 1]);
  t.equal(database.countPages(), 1);
  t.end();
});

t.test('an image replaces everything, and what is pinned stays', (t) => {
  const store = new PageStore();
  const database = new Database(store, 'db');
  const before = database.pinCommitted();
  const image = [emptyDatabasePage(), Buffer.alloc(4096, 1), Buffer.alloc(4096, 2)];
  database.restore(image);
  t.same([database.committedPageCount, before.pageCount], [3, 1]);
  database.restore([emptyDatabasePage()]);
  t.equal(database.committedPageCount, 1);
  before.release();
  t.equal(store.livePages, 1);
  t.end();
});

t.test('after a loss of leadership a write transaction cannot read, write or commit', (t) => {
  const store = new PageStore();
  store.leading = true;
  const database = new Database(store, 'db');
  const file = new MainFile(database);
  const memory = Buffer.alloc(4096);
  t.same([file.lock(lockLevel.shared), file.lock(lockLevel.reserved)], [0, 0]);
  t.equal(file.write(memory, 0, 4096, 4096), resultCode.ok);
  database.dropSpeculative();
  const lost = resultCode.leadershipLost;
  t.same(
    [
      file.read(memory, 0, 4096, 0),
      file.write(memory, 0, 4096, 4096),
      file.truncate(4096),
      file.commitPhaseTwo(),
    ],
    [lost, lost, lost, lost],
  );
  file.unlock(lockLevel.shared);
  t.same([file.captured.length, file.read(memory, 0, 4096, 0)], [0, lost]);
  file.unlock(lockLevel.none);
  t.equal(file.lock(lockLevel.shared), resultCode.ok);
  t.equal(file.read(memory, 0, 4096, 0), resultCode.ok);
  file.abandon();
  t.equal(store.livePages, 1);
  t.end();
});

t.test('SQLite sees page 1 of a database with a rollback journal and the given counter', (t) => {
  const page = emptyDatabasePage();
  const whole = Buffer.from(page);
  presentToSqlite(whole, 0, 0, 4096, 0xdeadbeef);
  t.same([whole[18], whole[19]], [1, 1]);
  t.same([whole.readUInt32BE(24), whole.readUInt32BE(92)], [0xdeadbeef, 0xdeadbeef]);
  const peek = Buffer.from(page.subarray(24, 40));
  presentToSqlite(peek, 0, 24, 16, 0xdeadbeef);
  t.equal(peek.readUInt32BE(0), 0xdeadbeef);
  t.equal(claimedPageCount(page), 1);
  t.end();
});

t.test(
  'a temporary file returns the bytes that were written, and all of them together are limited',
  (t) => {
    const space = new TemporarySpace(4 * 65_536);
    const file = new TemporaryFile(space);
    const model = Buffer.alloc(200_000);
    const random = seededRandom(testSeed + 2);
    let size = 0;
    const memory = Buffer.alloc(20_000);
    for (let i = 0; i < 500; i++) {
      const offset = random.int(0, 180_000);
      const length = random.int(1, 20_000);
      if (random.int(0, 9) === 0) {
        file.truncate(offset);
        if (offset < size) model.fill(0, offset);
        size = Math.min(size, offset);
        continue;
      }
      memory.fill(i & 0xff, 0, length);
      assert(file.write(memory, 0, length, offset) === resultCode.ok, 'there is room');
      memory.copy(model, offset, 0, length);
      size = Math.max(size, offset + length);
    }
    const back = Buffer.alloc(200_000, 9);
    t.equal(
      file.read(back, 0, 200_000, 0),
      size === 200_000 ? resultCode.ok : resultCode.shortRead,
    );
    t.ok(back.equals(model));
    t.equal(file.sizeBytes, size);
    for (let chunk = 0; chunk < 4; chunk++) file.write(memory, 0, 1, chunk * 65_536);
    t.equal(file.write(memory, 0, 10, 300_000), resultCode.full);
    file.close();
    t.equal(space.usedBytes, 0);
    t.end();
  },
);

interface Pin {
  readonly version: Version;
  readonly expected: Map<number, number>;
}

/**
 * Publishes a transaction that fills about a quarter of the pages with the byte `mark`, and may
 * resize the database. `head` is the model of the latest version, and maps each page number to its
 * fill byte. Returns the model of the new version.
 */
function publishRandom(
  database: Database,
  head: Map<number, number>,
  mark: number,
  random: ReturnType<typeof seededRandom>,
): Map<number, number> {
  const pageCount = Math.max(1, head.size + random.int(-3, 3));
  const next = new Map<number, number>();
  for (let page = 1; page <= pageCount; page++) {
    const before = head.get(page);
    const changed = before === undefined || random.int(0, 3) === 0;
    next.set(page, changed ? mark : before);
  }
  const { memory } = database.store;
  const slots = new Map<number, number>();
  for (const [page, value] of next) {
    if (head.get(page) === value) continue;
    const slot = memory.take();
    memory.page(slot).fill(value);
    slots.set(page, slot);
  }
  database.publish(slots, pageCount);
  return next;
}

function checkPages(database: Database, version: Version, expected: Map<number, number>): void {
  assert(version.pageCount === expected.size, 'the size is that of the version');
  for (const [number, mark] of expected) {
    const content = database.page(number, version);
    const first = number === 1 && mark === 0 ? 0x53 : mark;
    assert(content !== undefined && content[0] === first, `page ${number}`);
    assert(mark === 0 || content[4095] === mark, `end of page ${number}`);
  }
}
