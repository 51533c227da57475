// Plan: long

/** `--extension` on the built program, with real threads. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { loadSql, sharedSql } from '../../../src/server/load-sql.ts';
import { builtDqlited } from '../../support/built-program.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, errorLines, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { packageModule } from '../../support/embedded.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { Subscriber } from '../../support/subscriber.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { ask, HranaSocket } from '../../support/web-client.ts';
import { siteFor } from '../../undo/site.ts';

t.setTimeout(300_000);
const unicode = join(import.meta.dirname, '../../../examples/unicode/unicode.mjs');
const directory = await temporaryDirectory(t);
const counting = 'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c';

async function moduleWith(name: string, code: string): Promise<string> {
  await writeFile(join(directory, name), code);
  return join(directory, name);
}

await mkdir(join(directory, 'node_modules/shout'), { recursive: true });
await moduleWith('node_modules/shout/index.js', "module.exports = (text) => text + '!';");
const source = `
  import { isMainThread } from 'node:worker_threads';
  import shout from 'shout';
  const pause = (ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
  await null;
  export default (sqlite) => {
    sqlite.function('shout', { deterministic: true }, shout);
    sqlite.aggregate('product', { start: 1, step: (total, value) => total * value });
    sqlite.aggregate('running', { start: 0, step: (sum, x) => sum + x, inverse: (sum, x) => sum - x });
    sqlite.function('thread_after', (ms) => pause(ms) ?? (isMainThread ? 'main' : 'other'));
    sqlite.collation('slowly', (left, right) => pause(5) ?? Number(left) - Number(right));
  };`;
const own = await moduleWith('own.mjs', source);
const both = ['--extension', own, '--extension', unicode];

t.test('a module that cannot load stops the start, with its file and line', async (t) => {
  const cases = {
    'syntax.mjs': ['\n\nexport default (;', /syntax\.mjs:3: Unexpected token/],
    'imports.mjs': ["import './syntax.mjs';", /syntax\.mjs:3: Unexpected token/],
    'package.mjs': ["\nimport 'absent';", /package\.mjs:2: Cannot find package 'absent'/],
    'misuse.mjs': ["export default (s) => {\ns.function('f');\n}", /misuse\.mjs:2: The "function"/],
    'nothing.mjs': ['export {};', /its default export must be a function/],
  };
  const start = ['start', '--data-dir', join(directory, 'unused'), '--address', '127.0.0.1:1'];
  for (const [name, [code]] of Object.entries(cases)) await moduleWith(name, code);
  for (const [name, [, err]] of Object.entries(cases)) {
    const ending = await builtDqlited([...start, '--extension', join(directory, name)]);
    t.match(ending, { code: 2, err }, name);
  }
  const other = await builtDqlited([...start, '--engine', 'wa-sqlite', ...both]);
  t.match(other, { code: 2, err: /does not work with --engine wa-sqlite/ });
  const empty = await moduleWith('empty.wasm', '\0asm\x01\0\0\0');
  t.match(await builtDqlited([...start, '--engine', empty]), { code: 2, err: /npm run sqlite/ });
});

t.test('every protocol and command has the definitions', async (t) => {
  const site = await siteFor(t, both);
  const { address } = site.daemon;
  await site.sql(
    'app',
    `CREATE TABLE t (w TEXT COLLATE unicode PRIMARY KEY, n CHECK (shout(n) <> '0!'), g AS (shout(w))) WITHOUT ROWID;
     CREATE UNIQUE INDEX i ON t (lower(w)); INSERT INTO t VALUES ('Zoo', 2), ('Äpfel', 3), ('birne', 4)`,
  );
  const sorted = 'SELECT lower(g) FROM t ORDER BY w';
  t.equal(await site.sql('app', sorted), 'äpfel!\nbirne!\nzoo!');
  t.equal(await site.sql('app', "SELECT 'É' = 'é' COLLATE unicode_nocase, upper('é')"), '1|É');
  const others = "SELECT quote(lower(column1)) FROM (VALUES (7), (2.0), (0.5), (x'41'), (NULL))";
  t.equal(await site.sql('app', others), "'7'\n'2.0'\n'0.5'\n'a'\nNULL", 'as in SQLite');
  const socket = await HranaSocket.withStream(`ws://${address}/app`);
  t.equal(await socket.value('SELECT product(n) FROM t'), 24);
  socket.socket.terminate();

  const live = await Subscriber.open(t, `http://${address}/app/live`, 'SELECT product(n) p FROM t');
  await live.until(/"p":24/);
  const [commit] = await site.commits('app', "DELETE FROM t WHERE lower(w) <> 'birne'");
  await live.until(/"p":4/);
  t.match(await site.undo('app', commit.id, '--yes'), { code: 0 });
  await live.until(/"p":24/);

  const sql = 'SELECT product(n) FROM t WHERE shout(n) = ? AND thread_after(n) = 1 COLLATE slowly';
  const explained = await dqlited(['explain', 'app', sql, ...site.servers]);
  t.match(explained, { code: 0, out: /CREATE INDEX \w+ ON t \(shout\(n\)\);/ });
  const windowed = 'SELECT running(n) OVER (ORDER BY n), product(n) FILTER (WHERE n) FROM t';
  t.match(await dqlited(['explain', 'app', windowed, ...site.servers]), { code: 0, out: /SCAN t/ });
  const response = await ask(`http://${address}/api/explain`, { body: { database: 'app', sql } });
  t.match(response, { status: 200, body: 'shout(n)' });

  const imported = await dqlited(['import', 'copy', await site.dump('app'), ...site.servers]);
  t.match(imported, { code: 0, err: /^loaded .*\n$/ });
  t.equal(await site.sql('copy', 'PRAGMA integrity_check'), 'ok');
  const missing = await dqlited(['sql', 'app', 'SELECT absent()', ...site.servers]);
  t.match(missing.err, /no such function: absent; .* --extension FILE/);
  const plain = await ask(`http://${address}/app`, { body: 'SELECT absent()' });
  t.match(plain.body, '"no such function: absent"', 'a client gets the error of SQLite');
});

t.test('an index on a replaced function does not count as corruption', async (t) => {
  const site = await siteFor(t, both);
  await site.commits(
    'app',
    "CREATE TABLE t (w); CREATE INDEX i ON t (lower(w)); INSERT INTO t VALUES ('Ä')",
  );
  const file = await site.dump('app');
  t.match(await dqlited(['import', 'copy', file, '--yes', ...site.servers]), { code: 0 });
  t.match(await dqlited(['backup', 'verify', '--quick-check', ...site.from]), { code: 0 });
  const plain = await daemonFor(t);
  t.match(await dqlited(['import', 'copy', file, '-s', plain.address]), {
    err: /missing from index/,
  });
});

t.test('slow code can be interrupted', async (t) => {
  const daemon = await daemonFor(t, [...both, '--statement-timeout', '3s']);
  const open = () => SqlConnection.open(daemon.port, 'app');
  const [a, b] = [await open(), await open()];
  t.teardown(() => [a, b].map((one) => one.close()));
  t.equal(String(await a.query('SELECT thread_after(0)')), 'other');
  await Promise.all([
    t.rejects(a.query(`${counting}) SELECT count(thread_after(20)) FROM c`), /time/),
    t.rejects(
      b.query(`${counting} LIMIT 5000) SELECT x FROM c ORDER BY -x || '' COLLATE slowly`),
      /time/,
    ),
  ]);
  t.strictSame(errorLines(daemon), []);
});

t.test('status lists the extensions, and reports members that differ', async (t) => {
  const cluster = await TestCluster.empty(t);
  const first = await cluster.add(1, both);
  const second = await startDaemon({
    id: 2,
    directory: await temporaryDirectory(t),
    flags: ['--join', first.address, '--extension', unicode],
    preload: await moduleWith(
      'other-icu.mjs',
      "Object.defineProperty(process.versions, 'icu', { value: '1.0' });",
    ),
  });
  t.teardown(() => second.kill());
  const { out } = await dqlited(['status', '--data-dir', first.directory]);
  t.match(
    out,
    /extension +own\.mjs \(\w{12}\): shout\(\), product\(\), running\(\), thread_after\(\), COLLATE slowly/,
  );
  t.match(out, /--extension is own\.mjs \(\w+\) and unicode\.mjs \(\w+\) on \S+; unicode\.mjs/);
  const { icu } = process.versions;
  t.match(out, `ICU version is ${icu} on ${first.address}; 1.0 on ${second.address}`);
});

t.test('members without collations may differ in ICU', async (t) => {
  const path = await moduleWith('plain.mjs', "export default (s) => s.function('one', () => 1);");
  const loaded = await loadSql({ engine: 'sqlite-wasm', extensions: [path] });
  t.strictSame(Object.keys(sharedSql(loaded)), ['--extension']);
});

t.test('a test cluster takes extensions', async (t) => {
  const { startTestCluster } = await packageModule('testing');
  const cluster = await startTestCluster(1, { extensions: [own, unicode] });
  t.teardown(() => cluster.stop());
  const sql = `${counting} LIMIT 300000) SELECT max(shout(lower('Ä' || x))) FROM c`;
  const { out } = await dqlited(['sql', 'app', sql, '-s', cluster.servers[0].address]);
  t.match(out, 'ä99999!');
});
