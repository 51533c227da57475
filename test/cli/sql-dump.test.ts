// Plan: long

/** Whatever `.dump` writes loads into a server with default settings, and into `sqlite3`. */
import { createWriteStream } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import t from 'tap';
import { builtDqlited } from '../support/built-program.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { numberSetting } from '../support/settings.ts';
import { sqlCommand } from './sql-command.ts';

const megabytes = numberSetting('DUMP_MEGABYTES', { short: 9, full: 9, nightly: 250 });

t.setTimeout(600_000);

const directory = await temporaryDirectory(t);
const { address } = await daemonFor(t);
const sql = (...args) => sqlCommand(address, args);
const contentOf = (path) =>
  sqlite(path, '.sha3sum', 'PRAGMA user_version', 'PRAGMA application_id');

async function download(name) {
  const path = join(directory, `${name}.db`);
  await dqlited(['dump', '-s', address, name, path]);
  return contentOf(path);
}

const databases = {
  blob: `CREATE TABLE t (v BLOB NOT NULL CHECK (length(v) > 1e6)) STRICT; INSERT INTO t VALUES (randomblob(${megabytes}e6))`,
  texts: `CREATE TABLE t (k PRIMARY KEY, v) WITHOUT ROWID; INSERT INTO t VALUES
    (printf('%.*c', 400000, '€'), printf('%.*c', 1100000, '''')), ('', CAST(randomblob(1100000) AS TEXT)), (x'', 9e999)`,
  wide: `CREATE TABLE t AS SELECT ${Array.from({ length: 10 }, (_, i) => `randomblob(900000) AS c${i}`)}, '' AS e, NULL AS n`,
  header: 'PRAGMA user_version=7; PRAGMA application_id=-5',
  unchecked:
    'CREATE TABLE t (v CHECK (v > 0)); PRAGMA ignore_check_constraints=ON; INSERT INTO t VALUES (0)',
  analyzed: `CREATE TABLE t (v UNIQUE); INSERT INTO t VALUES (1), (2); ANALYZE; PRAGMA writable_schema=ON;
    CREATE TABLE sqlite_stat4 (tbl, idx, neq, nlt, ndlt, sample); INSERT INTO sqlite_stat4 (tbl) VALUES ('t')`,
};

for (const [name, setup] of Object.entries(databases)) {
  t.test(name, async (t) => {
    const succeeds = { code: 0, err: /^$/ };
    t.match(await sql(name, setup), succeeds);
    const expected = await download(name);
    const script = join(directory, `${name}.sql`);
    t.match(await sql(name, `.output ${script}`, '.dump'), succeeds);
    t.match(await sql(`${name}2`, `.read ${script}`), succeeds);
    t.equal(await download(`${name}2`), expected, 'dqlited sql');

    const dump = () => fetch(`http://${address}/${name}/dump`);
    await pipeline((await dump()).body, createWriteStream(script));
    const native = join(directory, `${name}-native.db`);
    sqlite(native, `.read ${script}`);
    t.equal(contentOf(native), expected, 'sqlite3');

    // The body of a request is limited by --max-message-size.
    if (name === 'blob') return;
    const body = await (await dump()).arrayBuffer();
    const response = await fetch(`http://${address}/${name}3`, { method: 'POST', body });
    t.equal(response.status, 200, await response.text());
    t.equal(await download(`${name}3`), expected, 'HTTP');
  });
}

t.test('a dump of some tables leaves the header and the checks of its target alone', async (t) => {
  await sql('header', 'CREATE TABLE t (v CHECK (v))');
  const { out } = await sql('header', '.dump t');
  t.equal(
    out,
    'PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCREATE TABLE t (v CHECK (v));\nCOMMIT;\n',
  );
});

t.test("a table whose check calls an application's function can be dumped", async (t) => {
  const path = join(directory, 'function.db');
  sqlite(path, 'CREATE TABLE t (v CHECK (sha3(v) NOT NULL)); INSERT INTO t VALUES (1)');
  await dqlited(['import', '-s', address, '--skip-check', 'function', path]);
  t.match(await sql('function', '.dump'), { code: 0, err: /^$/, out: 'VALUES(1);\nCOMMIT;' });
});

t.test("a dumped file that needs an application's function loads by default", async (t) => {
  const path = join(directory, 'own.db');
  const load = (...more) => dqlited(['import', '-s', address, 'own', path, '--yes', ...more]);
  const named = /needs the function sha3/;
  sqlite(path, 'CREATE TABLE t (v); CREATE INDEX i ON t (sha3(v)); INSERT INTO t VALUES (1)');
  await load('--force');
  const url = (name) => `http://${address}/v1/namespaces/${name}/file`;
  const body = await (await fetch(url('own'))).arrayBuffer();
  t.match(await (await fetch(url('own2'), { method: 'PUT', body })).json(), { warnings: [named] });

  const mapped = join(directory, 'mapped.db');
  const insert = ['--map', `${mapped}=own`, '--', 'sqlite3', mapped, 'INSERT INTO t VALUES (2)'];
  t.match(await builtDqlited(['run', '-s', address, ...insert]), { code: 0 });
  await dqlited(['dump', '-s', address, 'own', path]);
  t.equal(sqlite(path, 'SELECT sum(v) FROM t'), '3\n');
  t.match(await load(), { code: 0, err: named });
  sqlite(path, 'DELETE FROM t');
  t.match(await load(), { code: 1, err: /--force/ }, 'but not once another program has changed it');
});
