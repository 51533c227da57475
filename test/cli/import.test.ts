import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../packages/client/src/index.ts';
import { loadFile } from '../../src/admin/load.ts';
import { connectTo } from '../../src/native/endpoints.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { until } from '../support/until.ts';

t.setTimeout(300_000);

const folder = await temporaryDirectory(t);
const file = (name: string): string => join(folder, name);

/** Runs native SQLite. */
const sqlite = (path: string, ...statements: string[]): string =>
  execFileSync('sqlite3', [path, ...statements], { encoding: 'utf8' });

const rows = (count: number, bytes: number): string =>
  `INSERT INTO t(v) WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${count}) SELECT hex(randomblob(${bytes})) FROM n`;

/** Makes an SQLite file with many things in it. */
function make(name: string, ...first: string[]): string {
  const path = file(name);
  sqlite(
    path,
    ...first,
    'CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, v TEXT)',
    rows(5000, 20),
    'CREATE INDEX by_v ON t(v)',
    'CREATE VIRTUAL TABLE words USING fts5(word)',
    "INSERT INTO words VALUES ('hello world')",
    'CREATE TRIGGER copies AFTER INSERT ON t BEGIN INSERT INTO words VALUES (new.v); END',
  );
  return path;
}

const daemon = await daemonFor(t);
const load = (database: string, path: string) =>
  dqlited(['import', '-s', daemon.address, database, path]);

/** The whole content as SQL, by native SQLite. */
async function contentOf(database: string, address = daemon.address): Promise<string> {
  const copy = file(`${database}-copy.db`);
  const { code, err } = await dqlited(['dump', '--from', address, database, copy]);
  if (code !== 0) throw new Error(err);
  t.equal(sqlite(copy, 'PRAGMA integrity_check'), 'ok\n');
  return dumpOf(copy);
}

/** VACUUM changes the order of the schema. */
function dumpOf(path: string): string {
  return sqlite(path, '.dump').split('\n').sort().join('\n');
}

t.test('a file becomes a database, whatever its form', async (t) => {
  const forms = {
    usual: [],
    small: ['PRAGMA page_size=512'],
    large: ['PRAGMA page_size=65536'],
    log: ['PRAGMA journal_mode=WAL'],
    vacuumed: ['PRAGMA auto_vacuum=INCREMENTAL'],
  };
  for (const [name, first] of Object.entries(forms)) {
    const path = make(name, ...first);
    const { code, err } = await load(name, path);
    t.equal(code, 0, err);
    t.equal(await contentOf(name), dumpOf(path), name);
  }
});

t.test('what is still in the write-ahead log of a file comes along', async (t) => {
  const path = make('open', 'PRAGMA journal_mode=WAL');
  const writer = spawn('sqlite3', [path], { stdio: ['pipe', 'pipe', 'inherit'] });
  t.teardown(() => writer.kill());
  writer.stdin.write("INSERT INTO t(v) VALUES ('newest'); SELECT 'done';\n");
  await once(writer.stdout, 'data');
  t.ok(existsSync(`${path}-wal`));
  const beforeEnd =
    "BEGIN; DELETE FROM t WHERE id % 2 = 0; PRAGMA cache_spill=1; SELECT 'begun';\n";
  t.equal((await load('open', path)).code, 0);
  t.match(await contentOf('open'), /'newest'/);

  // What is not committed stays away, although some of it is in the log already.
  writer.stdin.write(`PRAGMA cache_size=2; ${beforeEnd}`);
  await once(writer.stdout, 'data');
  t.equal((await load('begun', path)).code, 0);
  t.match(await contentOf('begun'), /'newest'/);
  t.equal(await contentOf('begun'), await contentOf('open'));
});

t.test('clients see the old content, then the new one, and can go on', async (t) => {
  const database = await connect({ servers: [daemon.address], database: 'living' });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE t(id INTEGER PRIMARY KEY, old)');
  await database.exec('INSERT INTO t VALUES (1, 2)');
  t.strictSame(await database.query('SELECT * FROM t').all(), [{ id: 1, old: 2 }]);
  const path = make('new');
  const loading = load('living', path);
  let isOver = false;
  const seen = new Set<string>();
  void loading.finally(() => {
    isOver = true;
  });
  while (!isOver) {
    const [row = {}] = await database.query('SELECT * FROM t LIMIT 1').all();
    seen.add(Object.keys(row).join());
  }
  t.equal((await loading).code, 0);
  t.strictSame(
    [...seen].filter((columns) => !['id,old', 'id,v'].includes(columns)),
    [],
  );
  t.strictSame(await database.query('SELECT count(*) AS n FROM t').all(), [{ n: 5000 }]);
  await database.exec("INSERT INTO t(v) VALUES ('after')");
  t.match(await contentOf('living'), /'after'/);

  // A smaller file takes the place of a larger one.
  sqlite(file('tiny'), 'CREATE TABLE t(x)');
  t.equal((await load('living', file('tiny'))).code, 0);
  t.strictSame(await database.query('SELECT * FROM t').all(), []);
  t.equal(await contentOf('living'), dumpOf(file('tiny')));
});

t.test('an interrupted import leaves nothing behind', async (t) => {
  const image = readFileSync(make('interrupted'));
  const pageCount = image.length / 4096;
  const pages = Array.from({ length: pageCount }, (_, i) =>
    image.subarray(i * 4096, (i + 1) * 4096),
  );
  const interrupt = new AbortController();
  const loading = loadFile(
    { pageCount, pages: () => pages },
    {
      ...{ servers: [daemon.address], database: 'interrupted', dial: connectTo },
      signal: interrupt.signal,
      // The server has the first page.
      onProgress: () => interrupt.abort(),
    },
  );
  await t.rejects(loading);
  // The server has an empty database for the client until it notices that the connection is closed.
  let attempts = 0;
  await until(
    async () => {
      const copy = file(`no-${++attempts}`);
      const { err } = await dqlited(['dump', '--from', daemon.address, 'interrupted', copy]);
      return /does not exist/.test(err);
    },
    () => 'the server forgets the database',
  );
});

t.test('followers and restarted servers have the same content', async (t) => {
  const directory = await temporaryDirectory(t);
  const leader = await startDaemon({ directory });
  const next = await startDaemon({
    directory: await temporaryDirectory(t),
    id: 2,
    flags: ['--join', leader.address],
  });
  t.teardown(() => Promise.all([leader.kill(), next.kill()]));
  const path = make('replicated');
  t.equal((await dqlited(['import', '-s', next.address, 'app', path])).code, 0);
  const expected = dumpOf(path);
  t.equal(await contentOf('app', leader.address), expected);
  await until(
    async () => (await contentOf('app', next.address).catch(() => '')) === expected,
    () => 'the content on the follower',
  );
});

t.test('mistakes get a sentence', async (t) => {
  writeFileSync(file('text'), 'CREATE TABLE t(x);');
  t.match(await load('wrong', file('text')), { code: 2, err: /not an SQLite database/ });
  t.match(await load('wrong', file('missing')), { code: 2, err: /missing cannot be read/ });
  sqlite(file('wide'), "PRAGMA encoding='UTF-16'", 'CREATE TABLE t(x)');
  t.match(await load('wrong', file('wide')), { code: 2, err: /UTF-16: load it as SQL/ });
  const wide = { pageCount: 2, pages: () => [readFileSync(file('wide'))] };
  const servers = [daemon.address];
  const target = { servers, database: 'wrong', dial: connectTo, signal: undefined };
  await t.rejects(loadFile(wide, { ...target, onProgress: () => {} }), { message: /in UTF-8/ });
  const damaged = readFileSync(make('damaged', 'PRAGMA page_size=1024')).subarray(0, 3000);
  writeFileSync(file('damaged'), damaged);
  t.match(await load('wrong', file('damaged')), { code: 1, err: /SQLite cannot read/ });
  const small = await daemonFor(t, ['--max-transaction-pages', '16']);
  const refused = await dqlited(['import', '-s', small.address, 'app', file('new')]);
  t.match(refused, { code: 1, err: /too large for one transaction: see --max-transaction-pages/ });
});
