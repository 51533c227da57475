// Plan: long, both-engines

import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { invalidated, maxPagesPerRequest } from '../../src/protocol/page-access.ts';
import { requests } from '../../src/protocol/requests.ts';
import { Writer } from '../../src/protocol/words.ts';
import { VisiblePages } from '../../src/vfs/versions/visible-pages.ts';
import { type Client, Harness } from '../gateway/harness.ts';
import {
  autoVacuumModes,
  deletedIn,
  deletions,
  liveIdsQuery,
  setUpDeletions,
} from '../support/deletions.ts';
import { numberSetting, sampleOf, testSeed } from '../support/settings.ts';

t.setTimeout(3600_000);
const rounds = numberSetting('DELETIONS', { short: 10, full: 10, nightly: 400 });

function ask(client: Client, request) {
  const to = new Writer();
  requests.write(to, { database: 0n, ...request });
  client.send(to.takeBytes());
  return client.next();
}

async function dumpOf(harness: Harness): Promise<Buffer> {
  const client = harness.connect();
  let response = await ask(client, { kind: 'dump', filename: 'test.db' });
  // A dump pauses between its slices.
  for (; response === undefined; response = await client.next()) await harness.advance(1000);
  return Buffer.from(response.files[0].content);
}

async function rawPagesOf(client: Client, table = 'sqlite_dbpage'): Promise<Buffer> {
  const sql = `SELECT group_concat(hex(data), '') FROM ${table}`;
  return Buffer.from(await client.query(sql), 'hex');
}

/** Caches pages as `dqlited run` does, and replaces only those that the server says have changed. */
function cachingReader(client: Client): () => Promise<Buffer> {
  const cache = new Map<number, Uint8Array>();
  return async () => {
    const { changed, invalid, pageCount } = await ask(client, { kind: 'pinPages' });
    if (invalid !== invalidated.listedPages) cache.clear();
    for (const number of changed) cache.delete(number);
    const pages: Uint8Array[] = [];
    for (let first = 1; first <= pageCount; first += maxPagesPerRequest) {
      const count = Math.min(maxPagesPerRequest, pageCount - first + 1);
      const { content } = await ask(client, { kind: 'readPages', first, count });
      for (let at = 0; at < count; at++) {
        if (!cache.has(first + at))
          cache.set(first + at, content.subarray(at * 4096, (at + 1) * 4096));
        pages.push(cache.get(first + at));
      }
    }
    await ask(client, { kind: 'unlockPages', keepsSnapshot: 0 });
    return Buffer.concat(pages);
  };
}

/** SQLite sees another header than other readers. */
const areSame = (one: Buffer, other: Buffer): boolean =>
  one.subarray(100).equals(other.subarray(100));

const modes = [...autoVacuumModes.entries()];
const someModes = sampleOf('MOVING_VACUUM_MODES', [...modes].reverse(), 1);

for (const [moving, otherEngine] of [['none'], ['all', true]]) {
  for (const [at, mode] of otherEngine ? someModes : modes) {
    const way = `${mode} ${moving} ${otherEngine ?? ''}`;
    t.test(`all readers get the same pages, without deleted values: ${way}`, async (t) => {
      const harness = new Harness({ moving, otherEngine });
      const client = await harness.open();
      for (const sql of setUpDeletions(mode)) await client.exec(sql);
      const readCached = cachingReader(await harness.open());
      const hasRawPages = (await client.query('PRAGMA module_list')).includes('sqlite_dbpage');
      const transactions = deletions(seededRandom(testSeed * 3 + at));
      for (let round = 0; round < rounds && t.passing(); round++) {
        const statements = transactions.next().value;
        for (const sql of statements) t.notMatch(await client.query(sql), /^failure/, sql);
        const dump = await dumpOf(harness);
        t.same(deletedIn(dump, await client.query(liveIdsQuery)), [], `round ${round}`);
        t.ok(dump.equals(await readCached()), 'a page client');
        if (hasRawPages && round % 4 === 3)
          t.ok(areSame(dump, await rawPagesOf(client)), 'sqlite_dbpage');
        t.equal(await client.query('PRAGMA integrity_check'), 'ok');
      }
    });
  }
}

const fill = (table: string, rows: number): string =>
  `INSERT INTO ${table} SELECT value, replace(hex(zeroblob(300)), '00', '<#' || value || '#>')
    FROM generate_series(100000, ${100_000 + rows - 1})`;

t.test(
  'a freed page that auto_vacuum makes a trunk page brings no value into a live page',
  async (t) => {
    const harness = new Harness({ moving: 'none' });
    // The connection that deletes has zeros in its cache, so another one reuses the pages.
    const [deleter, writer] = [await harness.open(), await harness.open()];
    await deleter.exec('PRAGMA auto_vacuum=INCREMENTAL; VACUUM');
    await deleter.exec(
      `CREATE TABLE t (id INTEGER PRIMARY KEY, v); ${fill('t', 100)}; DELETE FROM t`,
    );
    // The new root page displaces the trunk page, whose successor ends up as a partly used overflow page.
    await writer.exec('CREATE TABLE u (v)');
    await writer.exec('INSERT INTO u SELECT zeroblob(4100) FROM generate_series(1, 100)');
    t.equal(await writer.query('PRAGMA freelist_count'), '0');
    t.same(deletedIn(await dumpOf(harness), ''), []);
  },
);

t.test('no statement shows a freed page through the module of sqlite_dbpage', async (t) => {
  const client = await new Harness({ moving: 'none' }).open();
  await client.exec(`CREATE TABLE t (id INTEGER PRIMARY KEY, v); ${fill('t', 12)}`);
  await client.exec('CREATE VIRTUAL TABLE renamed USING sqlite_dbpage');
  t.equal(deletedIn(await rawPagesOf(client, 'renamed'), '').length, 12, 'the search works');
  await client.exec('CREATE TABLE spare AS SELECT zeroblob(100000); DROP TABLE spare');
  // This leaves copies of the rows in the connection's cache, as free pages.
  await client.exec('BEGIN; CREATE TABLE copy AS SELECT * FROM t; ROLLBACK');
  await client.exec(
    'BEGIN; SAVEPOINT s; CREATE TABLE copy AS SELECT * FROM t; ROLLBACK TO s; DELETE FROM t; COMMIT',
  );
  await client.exec('BEGIN; INSERT INTO t VALUES (1, zeroblob(9000) || 1)');
  t.same(deletedIn(await rawPagesOf(client, 'renamed'), ''), [], 'in a transaction');
  await client.exec('COMMIT');
  t.same(deletedIn(await rawPagesOf(client), ''), []);
});

t.test(
  'a large DROP writes few pages, and a later commit costs a reader one trunk page',
  async (t) => {
    const harness = new Harness({ moving: 'none' });
    const client = await harness.open();
    await client.exec(
      `CREATE TABLE kept (v); CREATE TABLE t (id INTEGER PRIMARY KEY, v); ${fill('t', 6000)}`,
    );
    const { database } = harness.machine.replicas.get('test.db');
    const before = harness.store.changedPages;
    await client.exec('DROP TABLE t');
    t.ok(harness.store.changedPages - before < 10);
    const earlier = new VisiblePages(database, database.committed);
    await client.exec('INSERT INTO kept VALUES (randomblob(9000))');
    const reads = t.capture(database, 'page', database.page);
    const pages = new VisiblePages(database, database.committed);
    t.equal(reads().filter(({ args }) => args[0] !== 1).length, 1);
    t.ok([...pages.changedSince(earlier)].length < 10);
  },
);
