import t from 'tap';
import { openFlag } from '../../src/protocol/open-flags.ts';
import { Harness, type HarnessOptions } from './harness.ts';
import { blobs, limitPages, placements } from './quota-support.ts';

const ok = /^result/;
const tooMuchData =
  /^failure 13 .*max-size.*its data would grow from \d+ kB to \d+ kB, and the limit is 400 kB/;
const tooMuchTemporary = /^failure 13 .*max-size.*temporary tables .* the limit of 400 kB/;

/** Returns a client of a database that uses about 80 of its 100 pages. */
async function nearlyFull(options: HarnessOptions) {
  const harness = new Harness(options);
  const client = await harness.open();
  await client.exec(`CREATE TABLE t (v); INSERT INTO t ${blobs(78, 4000)}`);
  await limitPages(client, 100);
  return { client, harness };
}

for (const [name, options] of Object.entries(placements)) {
  t.test(`a transaction cannot outgrow the ceiling before its commit, ${name}`, async (t) => {
    const { client } = await nearlyFull(options);
    await client.exec('BEGIN');
    t.match(
      await client.exec(`INSERT INTO t ${blobs(1e9, 4000)}`),
      /^failure 13 .*its file would grow past 1824 kB, twice the limit of 400 kB plus 1 MB/,
    );
    await client.exec('ROLLBACK');
    t.equal(await client.query('SELECT count(*) FROM t'), '78');
  });

  t.test(`a refused commit leaves no trace in any database, ${name}`, async (t) => {
    const { client, harness } = await nearlyFull(options);
    await client.exec("ATTACH '' AS aux; CREATE TABLE aux.a (v); CREATE TEMP TABLE b (v)");
    await client.exec('PRAGMA main.synchronous=FULL; PRAGMA main.journal_mode=DELETE');
    const writes = `INSERT INTO a VALUES (1); INSERT INTO b VALUES (1); CREATE TABLE more AS ${blobs(30, 4000)}`;
    t.match(await client.exec(`BEGIN; ${writes}`), ok);
    t.match(await client.exec('COMMIT'), tooMuchData);
    await client.exec('ROLLBACK');
    t.equal(await client.query('SELECT * FROM a UNION ALL SELECT * FROM b'), '');
    for (const one of [client, await harness.open()])
      t.match(await one.query('SELECT * FROM more'), /no such table/);
    t.match(await client.query(`INSERT INTO t ${blobs(30, 4000)} RETURNING 1`), /failure 13/);
    t.equal(await client.query('SELECT count(*) FROM t'), '78');
  });

  t.test(`temporary and attached tables share one limit, ${name}`, async (t) => {
    const { client } = await nearlyFull(options);
    const fill = (table: string, pages: number) =>
      client.exec(`CREATE TABLE ${table} AS ${blobs(pages, 4000)}`);
    t.match(await fill('temp.a', 1e9), tooMuchTemporary);
    t.match(await fill('temp.a', 60), ok);
    await client.exec("ATTACH ':memory:' AS aux; PRAGMA aux.max_page_count=1000000");
    t.match(await fill('aux.b', 60), /^failure 13/, 'a pragma cannot lift it');
    t.match(await fill('aux.b', 30), ok);
    t.equal(await client.query('PRAGMA aux.max_page_count'), '1000000');
    t.match(await client.exec('VACUUM'), ok);
    t.match(await client.exec('DROP TABLE a'), ok);
    t.match(await fill('temp.a', 60), ok, 'free pages are reused');
    await limitPages(client, 200);
    t.match(await fill('temp.c', 60), ok, 'a new limit reaches the open session');
  });
}

t.test('VACUUM and ALTER COLUMN may copy more than the limit', async (t) => {
  const { client } = await nearlyFull({});
  await client.exec('CREATE TEMP TABLE own (v)');
  await limitPages(client, 20);
  t.match(await client.exec('VACUUM'), ok);
  t.match(await client.exec('ALTER TABLE t ALTER COLUMN v TO v TEXT NOT NULL'), ok);
  t.equal(await client.query('SELECT count(*) FROM t'), '78');
});

t.test("of a manager's commands, only ad hoc SQL has limited temporary tables", async (t) => {
  const { harness } = await nearlyFull({});
  const copy = async (flags: bigint, table: string) =>
    (await harness.open('test.db', flags)).exec(`CREATE TABLE ${table} AS ${blobs(200, 4000)}`);
  t.match(await copy(openFlag.administers, 'temp.a'), ok);
  t.match(await copy(openFlag.administers, 'main.a'), tooMuchData);
  t.match(await copy(openFlag.administers | openFlag.adHoc, 'temp.a'), tooMuchTemporary);
  t.match(await copy(0n, 'temp.a'), tooMuchTemporary);
});
