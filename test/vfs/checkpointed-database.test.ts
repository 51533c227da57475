import { isDeepStrictEqual } from 'node:util';
import t, { type Test } from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { pageBytes } from '../../src/protocol/commands.ts';
import type { PageFile } from '../../src/vfs/backing/checkpoint-source.ts';
import { slotsPerGroup } from '../../src/vfs/backing/slot-table.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { SharedPages } from '../../src/vfs/pool/shared-pages.ts';
import { changedPages } from '../../src/vfs/versions/changed-pages.ts';
import { Database } from '../../src/vfs/versions/database.ts';
import { slotOf } from '../../src/vfs/versions/page-map.ts';
import { publishCheckpointed } from '../../src/vfs/versions/publish-steps.ts';
import type { Version } from '../../src/vfs/versions/version.ts';
import { testSeed } from '../support/settings.ts';

/**
 * This size covers all three cases for the groups in which page slots are allocated: full groups, a
 * group with pages that were never written (`holes`), and a partial group at the end.
 */
const pageCount = 4 * slotsPerGroup + 300;
const holes = new Set([7, 2 * slotsPerGroup + 512, 2 * slotsPerGroup + 513]);

/**
 * Returns the file block that holds a page, or 0 for a page that was never written. Each block's
 * content begins with its block number, and the test's checksum is that number modulo 1000, so some
 * checksums are 0.
 */
const blockOf = (page: number): number => (holes.has(page) ? 0 : pageCount + 10 - page);
const markOf = (page: Uint8Array): number => Buffer.from(page).readUInt32LE();
const checksum = (page: Uint8Array): number => markOf(page) % 1000;

function readNow(target: Uint8Array, offset: number): number {
  const bytes = Buffer.from(target.buffer, target.byteOffset, target.length);
  for (let at = 0; at < bytes.length; at += pageBytes) {
    bytes.writeUInt32LE((offset + at) / pageBytes, at);
  }
  return target.length;
}

const file: PageFile = {
  readNow,
  checksum,
  descriptor: 3,
  read: async (...where) => readNow(...where),
  failed: () => t.fail('no page is damaged'),
  close: async () => {},
};

/** Creates a database whose pages are all in the file, as after startup. */
function started(): { database: Database; locations: Uint32Array; store: PageStore } {
  const locations = new Uint32Array(new SharedArrayBuffer(8 * pageCount));
  for (let page = 1; page <= pageCount; page++) {
    locations.set([blockOf(page), blockOf(page) % 1000], 2 * (page - 1));
  }
  const store = new PageStore({ allPages: 2048 });
  const database = new Database(store, 'db');
  const filed = store.memory.openCheckpoint(file, () => {});
  Array.from(publishCheckpointed(database, { name: 'db', pageCount, locations }, filed));
  database.commitOldest();
  return { database, locations, store };
}

/**
 * Reads each page both as the main thread and as an SQL thread would. Returns the identifying
 * number at the start of each page, or 0 for a page that was never written.
 */
function marks(database: Database, version: Version, pages: readonly number[]): number[][] {
  const { memory, nodes } = database.store;
  const thread = new SharedPages({
    read: (_, ...where) => readNow(...where),
    ask: (slot) => {
      throw new Error(`slot ${slot} cannot be read`);
    },
    checksum,
    isWholeBatch: () => false,
  });
  thread.follow({
    groups: structuredClone(memory.slots.groups.map((group) => group.shared)),
    slabs: memory.frames.changesSince(0),
    nodes: [],
    spares: [],
    spill: undefined,
    reader: new Int32Array(1),
    sources: memory.sources.shared,
  });
  const slots = pages.map((page) => slotOf(nodes.blocks, version, page));
  return [
    slots.map((slot) => slot && markOf(thread.page(slot))),
    slots.map((slot) => slot && markOf(memory.readUncached(slot))),
  ];
}

function change(database: Database, pages: readonly number[]): void {
  const content = Buffer.alloc(pageBytes, 0xee);
  database.applyRemote(pages.map((number) => ({ number, content })));
}

/** Like `t.same`, but without the diff, which takes minutes to print for long lists. */
function same(t: Test, found: unknown, wanted: unknown, message = 'the lists are the same'): void {
  t.ok(isDeepStrictEqual(found, wanted), message);
}

const random = seededRandom(testSeed);
const edges = [1, 2, 3, 4].flatMap((group) => [-1, 0, 1].map((by) => group * slotsPerGroup + by));
const some = Array.from({ length: 3000 }, () => random.int(2, pageCount));
const sample = [...new Set([...holes, ...edges, ...some, pageCount])].sort((a, b) => a - b);

t.test('each page of a large database is read from its block', (t) => {
  const { database, store } = started();
  const all = Array.from({ length: pageCount }, (_, i) => i + 1);
  const wrong = all.filter((page) => {
    const slot = database.slotOf(page, database.committed);
    return (slot && store.memory.slots.blockOf(slot)) !== blockOf(page);
  });
  same(t, wrong, []);
  const wanted = sample.map(blockOf);
  same(t, marks(database, database.committed, sample), [wanted, wanted]);
  t.ok(store.nodes.births.length < 600, 'most pages need no node of their own');
  t.end();
});

t.test('changes leave the old version and the places in the checkpoint as they are', (t) => {
  const { database, locations, store } = started();
  const placesBefore = Buffer.from(locations.slice().buffer);
  const old = database.committed;
  database.pin(old);
  const changed = sample.filter((_, at) => at % 2 === 0);
  change(database, changed);
  const before = sample.map(blockOf);
  const after = before.map((mark, at) => (at % 2 === 0 ? 0xeeeeeeee : mark));
  same(t, marks(database, old, sample), [before, before]);
  same(t, marks(database, database.committed, sample), [after, after]);
  const listed = [...changedPages(store, database.committed, old.number)];
  same(
    t,
    listed.filter((page) => !holes.has(page) || changed.includes(page)),
    changed,
  );
  t.equal(Array.from(changedPages(store, database.committed, -1)).length, pageCount);

  database.unpin(old);
  change(database, changed);
  same(t, marks(database, database.committed, sample), [after, after], 'slots are used again');
  const slots = changed.map((page) => database.slotOf(page, database.committed));
  t.ok(
    slots.every((slot) => store.memory.isOnlyInMemory(slot)),
    'without their old blocks',
  );
  t.ok(Buffer.from(locations.buffer).equals(placesBefore));
  t.end();
});

t.test('a large database gives all its slots back', (t) => {
  const { database, store } = started();
  change(database, sample);
  database.close();
  same(t, [store.memory.livePages, store.memory.sources.pageCount], [0, 0]);
  t.end();
});
