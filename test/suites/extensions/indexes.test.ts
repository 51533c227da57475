// Plan: long

/** Indexes that depend on an extension, in imports, verifications and the change feed. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, temporaryDirectory } from '../../support/daemon.ts';
import { Subscriber } from '../../support/subscriber.ts';
import { TokenSigner } from '../../support/tokens.ts';
import { until } from '../../support/until.ts';
import { siteFor } from '../../undo/site.ts';

t.setTimeout(300_000);
const directory = await temporaryDirectory(t);

async function moduleWith(name: string, body: string): Promise<string[]> {
  await writeFile(join(directory, name), `export default (sqlite) => { ${body} };`);
  return ['--extension', join(directory, name)];
}

const deterministic = '{ deterministic: true }';
const older = await moduleWith(
  'older.mjs',
  `sqlite.function('fold', ${deterministic}, (text) => text.toUpperCase());
  sqlite.collation('Ärzte', (a, b) => (a < b) - (a > b));`,
);
const newer = await moduleWith(
  'newer.mjs',
  `for (const name of ['fold', 'lower']) sqlite.function(name, ${deterministic}, (text) => text.toLowerCase());
  sqlite.collation('Ärzte', (a, b) => (a > b) - (a < b));
  sqlite.collation('NOCASE', new Intl.Collator('en', { sensitivity: 'accent' }).compare);`,
);
const source = await siteFor(t, older);
const site = await siteFor(t, newer);
const names = "('Öa'), ('äb'), ('Äc'), ('öd'), ('z'), ('Émile')";

/** Returns a file that a server with other definitions has written. */
async function fileOf(database: string, sql: string): Promise<string> {
  await source.sql(database, sql);
  return source.dump(database);
}

t.test('an import rebuilds the indexes that other definitions have built', async (t) => {
  const file = await fileOf(
    'people',
    `CREATE TABLE t (name, folded AS (fold(name)));
    CREATE UNIQUE INDEX replaced ON t (lower(name)); CREATE INDEX added ON t (folded);
    CREATE INDEX partial ON t (name) WHERE name = 'ÄB' COLLATE NOCASE;
    CREATE TABLE u (name COLLATE Ärzte UNIQUE, other COLLATE NOCASE UNIQUE);
    INSERT INTO t VALUES ${names}; INSERT INTO u SELECT name, name FROM t`,
  );
  t.match(await dqlited(['import', 'people', file, ...site.servers]), { code: 0 });
  const url = `http://${site.daemon.address}/v1/namespaces/uploaded/file`;
  t.equal((await fetch(url, { method: 'PUT', body: await readFile(file) })).status, 200);
  for (const database of ['people', 'uploaded']) {
    t.equal(await site.sql(database, 'PRAGMA integrity_check'), 'ok');
    t.equal(await site.sql(database, "SELECT count(*) FROM t WHERE lower(name) = 'émile'"), '1');
    await t.rejects(site.sql(database, "INSERT INTO t VALUES ('Émile')"), /UNIQUE/);
  }
});

t.test('a token for one database is enough, and reaches no other', async (t) => {
  const signer = new TokenSigner();
  const { address } = await daemonFor(t, [...newer, ...signer.flagsWith(join(directory, 'key'))]);
  const as = (right: string, database: string, ...args: string[]) =>
    dqlited([
      ...args,
      '-s',
      address,
      '--auth-token',
      signer.token({ p: { [right]: { ns: [database] } } }),
    ]);
  const file = await fileOf(
    'tenant',
    `CREATE TABLE t (name); CREATE INDEX i ON t (fold(name)); CREATE INDEX j ON t (sha256(name));
    INSERT INTO t VALUES ${names}; PRAGMA writable_schema=ON;
    UPDATE sqlite_schema SET sql = replace(sql, 'sha256', 'soundex')`,
  );
  const load = () => as('rw', 'mine', 'import', 'mine', file);
  const leave = ['sql', '.dqlited-import-mine', 'CREATE TABLE leftover (n)'];
  t.match(await as('rw', 'other', ...leave), { code: 1, err: /may not/ });
  t.match(await as('ro', 'mine', 'sql', '.dqlited-import-mine', 'SELECT 1'), {
    code: 1,
    err: /may not/,
  });
  t.match(await as('rw', 'mine', ...leave), { code: 0 });
  t.match(await load(), { code: 1, err: /`dqlited database drop \.dqlited-import-mine`/ });
  t.match(await as('rw', 'mine', 'database', 'drop', '.dqlited-import-mine', '--yes'), { code: 0 });
  t.match(await load(), { code: 0 });
  t.match(await as('rw', 'mine', 'sql', 'mine', 'PRAGMA integrity_check'), { out: /\bok\b/ });
});

t.test('SQLite tells a missing table-valued function from a missing table', async (t) => {
  const withView = async (name: string, query: string) =>
    dqlited([
      'import',
      name,
      await fileOf(name, `CREATE VIEW v AS ${query}`),
      ...source.servers,
      '--yes',
    ]);
  const called = await withView('called', 'SELECT * FROM /* words */ "completion" (1)');
  t.match(called, { err: /needs the module completion/ });
  t.match(await withView('dropped', "SELECT 'from gone(' FROM gone"), { code: 0 });
});

t.test('or refuses the file, and leaves nothing behind', async (t) => {
  const cases = {
    duplicates: [
      "CREATE TABLE t (name); CREATE UNIQUE INDEX i ON t (lower(name)); INSERT INTO t VALUES ('É'), ('é')",
      /the index i cannot be rebuilt .*UNIQUE constraint failed/,
    ],
    ordered: [
      `CREATE TABLE t (name COLLATE NOCASE PRIMARY KEY) WITHOUT ROWID; INSERT INTO t VALUES ${names}`,
      /the primary key of t cannot be rebuilt .*not in PRIMARY KEY order/,
    ],
  } as const;
  for (const [name, [sql, err]] of Object.entries(cases)) {
    const ending = await dqlited(['import', name, await fileOf(name, sql), ...site.servers]);
    t.match(ending, { code: 1, err }, name);
  }
  const { out } = await dqlited(['database', 'list', '--json', ...site.servers]);
  t.strictSame(
    JSON.parse(out)
      .map(({ name }) => name)
      .sort(),
    ['people', 'uploaded'],
  );
});

t.test('a replaced collation is not damage, and changes no row in the feed', async (t) => {
  await site.sql(
    'app',
    `CREATE TABLE t (name COLLATE NOCASE PRIMARY KEY) WITHOUT ROWID; INSERT INTO t VALUES ${names}`,
  );
  t.match(await dqlited(['import', 'copy', await site.dump('app'), ...site.servers]), { code: 0 });
  await dqlited(['database', 'set', 'app', 'changes', 'on', ...site.servers]);
  const feed = await Subscriber.open(t, `http://${site.daemon.address}/app/changes`);
  await until(
    () => feed.lines.join().includes('"cursor"'),
    () => 'the feed has "cursor"',
  );
  await site.sql('app', "INSERT INTO t VALUES ('üa'), ('äa')");
  await site.sql('app', "DELETE FROM t WHERE name = 'Öa'");
  await site.sql('app', 'CREATE TABLE last (n)');
  await until(
    () => feed.lines.join().includes('"last"'),
    () => `the end of ${feed.lines}`,
  );
  t.strictSame(
    feed.lines.join().match(/"op":"\w+"/g),
    ['insert', 'insert', 'delete', 'create'].map((op) => `"op":"${op}"`),
  );
});

t.test('a verification names what it skips, and checks the rest', async (t) => {
  await site.commits(
    'app',
    'CREATE TABLE v (a, b); CREATE INDEX folded ON v (fold(a)); CREATE INDEX plain ON v (a)',
  );
  const verify = (...more: string[]) => dqlited(['backup', 'verify', ...site.from, ...more]);
  const { code, err } = await verify();
  t.equal(code, 0);
  t.strictSame(err.match(/skipped in app: .*/g), [
    'skipped in app: the order of the table t, which needs the collation nocase',
    'skipped in app: the index folded, which needs the function fold',
  ]);
  t.match(await verify('--quick-check'), { code: 0, err: /pass SQLite's quick check/ });
  await site.commits(
    'app',
    `INSERT INTO v VALUES ('x', 'y'); PRAGMA writable_schema=ON;
    UPDATE sqlite_schema SET sql = 'CREATE INDEX plain ON v (b)' WHERE name = 'plain'`,
  );
  t.match(await verify(), { code: 1, err: /missing from index plain/ });
});

t.test('a verification computes the functions that dqlited adds', async (t) => {
  const plain = await siteFor(t);
  const verify = () => dqlited(['backup', 'verify', ...plain.from]);
  await plain.commits(
    'app',
    `CREATE TABLE t (a, b); INSERT INTO t VALUES (1, 0), (1.0, 0), ('Äb', 0), (x'ff00', 0), (NULL, 0), ('', 0);
    CREATE INDEX hashed ON t (sha256(a)); CREATE INDEX sounds ON t (soundex(a)) WHERE a REGEXP '1|b';
    CREATE INDEX near ON t (vector_distance_l2(json_array(b, 1), '[3, 5]'))`,
  );
  const { code, err } = await verify();
  t.strictSame([code, err.match(/skipped.*/)], [0, null]);
  await plain.commits(
    'app',
    "PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql = replace(sql, 'sha256(a)', 'sha256(b)')",
  );
  t.match(await verify(), { code: 1, err: /missing from index hashed/ });
});
