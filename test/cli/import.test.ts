// Plan: long, shared-servers

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { LeaderAccess } from '../../src/admin/leader-access.ts';
import { loadFile } from '../../src/admin/load.ts';
import { connect } from '../../src/client/index.ts';
import { connectTo } from '../../src/runtime/native/endpoints.ts';
import { findDamage } from '../../src/sqlite-file/find-damage.ts';
import { builtDqlited } from '../support/built-program.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { contentOfFile, crashAfter, sqlite } from '../support/native-sqlite.ts';
import { isNightly } from '../support/settings.ts';
import { sharedDaemon } from '../support/shared-servers.ts';
import { until } from '../support/until.ts';

t.setTimeout(300_000);

const directory = await temporaryDirectory(t);
const file = (name: string): string => join(directory, name);

const rows = (count: number, bytes: number): string =>
  `INSERT INTO t(v) WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${count}) SELECT hex(randomblob(${bytes})) FROM n`;

/**
 * Creates an SQLite file with rows, an index, a virtual table and a trigger, and returns its path.
 * The statements in `first` run before any of these is created.
 */
function make(name: string, ...first: string[]): string {
  const path = file(name);
  sqlite(
    path,
    ...first,
    'CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, v TEXT)',
    rows(5000, 20),
    'CREATE INDEX by_v ON t(v)',
    // A table without a primary key whose rowids have gaps.
    'CREATE TABLE gaps AS SELECT v FROM t LIMIT 9; DELETE FROM gaps WHERE rowid % 2 = 1',
    'CREATE VIRTUAL TABLE words USING fts5(word)',
    "INSERT INTO words VALUES ('hello world')",
    'CREATE TRIGGER copies AFTER INSERT ON t BEGIN INSERT INTO words VALUES (new.v); END',
  );
  return path;
}

const daemon = await sharedDaemon();
const load = (database: string, path: string, ...flags: string[]) =>
  dqlited(['import', '-s', daemon.address, database, path, '--yes', ...flags]);
const sql = (database: string, text: string) =>
  dqlited(['sql', '-s', daemon.address, database, text, '--format', 'csv']);
const targetOf = (database: string, signal?: AbortSignal) => ({
  leader: new LeaderAccess([daemon.address], connectTo, signal),
  database,
  replaces: 'anything' as const,
  onProgress: () => {},
});

/** Returns the database's entire content as SQL, dumped by native SQLite. */
async function contentOf(database: string, address = daemon.address): Promise<string> {
  const copy = file(`${database}-copy.db`);
  const { code, err } = await dqlited(['dump', '--from', address, database, copy]);
  if (code !== 0) throw new Error(err);
  t.equal(sqlite(copy, 'PRAGMA integrity_check'), 'ok\n');
  return contentOfFile(copy);
}

t.test('a file becomes a database, whatever its form', async (t) => {
  const forms = {
    large: ['PRAGMA page_size=65536'],
    vacuumed: ['PRAGMA auto_vacuum=INCREMENTAL'],
    usual: [],
    small: ['PRAGMA page_size=512'],
    log: ['PRAGMA journal_mode=WAL'],
    smallWithLog: ['PRAGMA page_size=1024', 'PRAGMA journal_mode=WAL'],
    keptJournal: ['PRAGMA journal_mode=PERSIST'],
  };
  for (const [name, first] of Object.entries(forms)) {
    const path = make(name, ...first);
    const { code, err } = await load(name, path);
    t.equal(code, 0, err);
    t.equal(await contentOf(name), contentOfFile(path), name);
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

  // Uncommitted data must not be imported, even though some of it is already in the WAL.
  writer.stdin.write(`PRAGMA cache_size=2; ${beforeEnd}`);
  await once(writer.stdout, 'data');
  t.equal((await load('begun', path)).code, 0);
  t.match(await contentOf('begun'), /'newest'/);
  t.equal(await contentOf('begun'), await contentOf('open'));
});

t.test(
  'a file whose program has died is loaded as SQLite would open it, and stays as it is',
  async (t) => {
    mkdirSync(file('volume'));
    const endings = {
      wal: "PRAGMA journal_mode=WAL; DELETE FROM t WHERE id % 3 = 0; BEGIN; UPDATE t SET v = 'lost'",
      journal: "BEGIN; UPDATE t SET v = 'lost' || v; DELETE FROM gaps",
    };
    for (const [ending, statements] of Object.entries(endings)) {
      for (const pageSize of [1024, 4096]) {
        const name = `died-${ending}-${pageSize}`;
        const path = make(`volume/${name}`, `PRAGMA page_size=${pageSize}`);
        crashAfter(path, statements);
        const bytes = () => [readFileSync(path), readFileSync(`${path}-${ending}`)];
        const before = bytes();
        symlinkSync(`volume/${name}`, file(name));
        t.match(await load(name, file(name)), { code: 0 });
        t.ok(bytes().every((now, i) => now.equals(before[i] as Buffer)));
        t.equal(await contentOf(name), contentOfFile(path), name);
      }
    }
  },
);

t.test('a file that is cut off or damaged replaces nothing', async (t) => {
  const path = make('good');
  sqlite(path, 'CREATE TABLE last AS SELECT randomblob(9000)');
  t.match(await load('good', path), { code: 0 });
  const good = readFileSync(path);
  const value = sqlite(path, 'SELECT v FROM t WHERE id = 2500').trim();
  const changed = Buffer.from(good);
  changed.write('x', good.indexOf(value));
  const damaged = {
    'with a row that its index lacks': [changed, /missing from index by_v/],
    'without the end of a blob': [good.subarray(0, -100), /truncated/],
    'half of it': [good.subarray(0, 65_536), /truncated/],
    'with a hole': [Buffer.from(good).fill(0, 20 * 4096, 23 * 4096), /is damaged/],
    'with a wrong schema': [
      Buffer.from(good.toString('latin1').replace('CREATE INDEX', 'CREATE INDEY'), 'latin1'),
      /malformed database schema/,
    ],
    empty: [Buffer.alloc(0), /it is empty/],
  } as const;
  for (const [name, [bytes, cause]] of Object.entries(damaged)) {
    writeFileSync(file('bad'), bytes);
    const { code, err } = await load('good', file('bad'), '--force');
    t.not(code, 0, name);
    t.match(err, cause);
    t.type(await findDamage(file('bad')), 'string');
  }
  t.equal(await contentOf('good'), contentOfFile(path));
  t.equal(await findDamage(path), undefined);
  writeFileSync(file('bad'), changed);
  t.match(await load('quick', file('bad'), '--quick-check'), { code: 0 });
});

/** Changes definitions but no rows, like libSQL's ALTER COLUMN. */
const redefine = (path: string, from: string, to: string): string =>
  sqlite(
    path,
    `PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql = replace(sql, '${from}', '${to}')`,
  );

const repairIn = (warnings: string): string => /BEGIN.*COMMIT;/s.exec(warnings)?.[0] ?? '';

t.test('rows that violate a type or NOT NULL are imported, with a repair that works', async (t) => {
  const path = file('altered');
  sqlite(
    path,
    `CREATE TABLE "a.b" (id INTEGER PRIMARY KEY, zip integer, name text /* n */, kind text /* k */);
    CREATE INDEX by_zip ON "a.b" (zip); CREATE TABLE s (n text /* s */) STRICT; INSERT INTO s VALUES ('7');
    CREATE TABLE r (z real /* t */); INSERT INTO r VALUES (0.1 + 0.2);
    INSERT INTO "a.b" SELECT value, 10000 + value, nullif(value % 2, 0), NULL FROM generate_series(1, 200);
    CREATE INDEX last ON "a.b" (id) WHERE id < 200`,
  );
  redefine(path, 'zip integer', 'zip text');
  redefine(path, '/* n */', 'NOT NULL');
  redefine(path, '/* k */', "NOT NULL DEFAULT ''plain''");
  redefine(path, 'text /* s */', 'integer');
  redefine(path, 'real /* t */', 'text');
  const { code, err } = await load('altered', path);
  t.equal(code, 0, err);
  t.match(err, 'a.b.zip (type), a.b.name (NOT NULL), a.b.kind (NOT NULL), s.n (type)');
  // With a change feed, SQLite deletes a table's rows one by one, and so needs intact indexes.
  await dqlited(['database', 'set', '-s', daemon.address, 'altered', 'changes', 'on']);
  t.match(await sql('altered', repairIn(err)), { code: 0, err: '' });
  t.match(await contentOf('altered'), /,'10002',NULL,NULL\).*'0.30000000000000004'/s);
  const filling = `UPDATE "a.b" SET kind = 'plain'; ALTER TABLE "a.b" ALTER COLUMN kind TO kind text NOT NULL`;
  t.match(await sql('altered', filling), { code: 0 }, 'the user can forbid NULL again');

  // Hundreds of violations come before this finding.
  redefine(path, 'id < 200', 'id < 201');
  t.match(await findDamage(path), /missing from index last/);
  t.match(await load('altered', path), { code: 1, err: /is damaged .* REINDEX/ });
});

t.test('NULLs in a unique index are no duplicates, even if they violate NOT NULL', async (t) => {
  const path = file('nulls');
  sqlite(
    path,
    `CREATE TABLE u (email text /* n */, known AS (email IS NOT NULL), n);
    CREATE UNIQUE INDEX by_email ON u (email); CREATE INDEX by_known ON u (known);
    CREATE INDEX by_n ON u (n, email); INSERT INTO u VALUES (NULL, 1), (NULL, 1), ('a', 2), ('b', 3)`,
  );
  redefine(path, '/* n */', "NOT NULL DEFAULT ''''");
  redefine(path, 'INDEX by_n', 'UNIQUE INDEX by_n');
  t.equal(await findDamage(path), undefined);
  const { code, err } = await load('nulls', path);
  t.equal(code, 0, err);
  t.match(await sql('nulls', '.schema'), { out: "email text NOT NULL DEFAULT ''" });
  t.match(await sql('nulls', `${repairIn(err)} PRAGMA integrity_check`), { out: /^ok$/m });

  redefine(path, 'INDEX by_known', 'UNIQUE INDEX by_known');
  t.match(await load('nulls', path), { code: 1, err: /non-unique entry in index by_known/ });
});

t.test('a repair is printed only if every value converts exactly', async (t) => {
  const path = file('inexact');
  sqlite(
    path,
    `CREATE TABLE codes (z text /* i */); CREATE TABLE keys (z text /* i */ UNIQUE);
    CREATE TABLE words (z text /* i */) STRICT; CREATE TABLE large (z text /* r */);
    CREATE TABLE bytes (z text /* b */) STRICT;
    INSERT INTO codes VALUES ('01067'), ('250.00'), ('12345678901234567890'), ('10115'), (NULL);
    INSERT INTO keys VALUES ('007'), ('7'); INSERT INTO words VALUES ('abc'), ('4');
    INSERT INTO large VALUES ('9007199254740993'), ('1.5'); INSERT INTO bytes VALUES ('x'), (NULL)`,
  );
  redefine(path, 'text /* i */', 'integer');
  redefine(path, 'text /* r */', 'real');
  redefine(path, 'text /* b */', 'blob');
  const { code, err } = await load('inexact', path);
  t.equal(code, 0, err);
  t.strictSame(err.match(/\d+(?= of the table's rows)/g), ['3', '1', '1', '1', '1']);
  const { out } = await sql('inexact', err.match(/^ {2}.*/gm)?.join('\n') ?? '');
  const listed = '01067 250.00 12345678901234567890 007 abc 9007199254740993 x';
  t.equal(out.match(/^[^z\s-].*/gm)?.join(' '), listed);
  t.match(await sql('inexact', '.dump'), { out: /^(?=.*'01067')(?=.*'007')/s });
});

t.test("there is no repair if 7 and '7' would meet in a unique index", async (t) => {
  const path = file('twins');
  sqlite(
    path,
    `CREATE TABLE twins (z /* t */ UNIQUE); INSERT INTO twins VALUES (7), ('7'), (8);
    CREATE TABLE apart (z /* t */, n, UNIQUE (n, z)); INSERT INTO apart VALUES (7, 1), ('7', 2)`,
  );
  redefine(path, '/* t */', 'text');
  const { err } = await load('twins', path);
  t.match(err, /twins.z .* 2 of the table's rows would become equal in a unique index/);
  t.match(await sql('twins', /^ {2}.*/m.exec(err)?.[0] ?? ''), { code: 0, out: /^7\s+7\s/m });
  sqlite(path, 'DROP TABLE twins');
  const repair = repairIn((await load('apart', path)).err);
  t.match(await sql('apart', `${repair} PRAGMA integrity_check`), { code: 0, out: /^ok$/m });
});

t.test('a repair fires no trigger, and changes no value or row', async (t) => {
  const imported = async (name: string, zip: string): Promise<string> => {
    sqlite(
      file(name),
      `CREATE TABLE people (zip text /* z */, n /* n */, email /* n */, kept NOT NULL,
        g AS (lower(n)) UNIQUE ON CONFLICT REPLACE); CREATE INDEX by_zip ON people (zip, n);
      CREATE TRIGGER counts AFTER UPDATE ON people BEGIN UPDATE people SET kept = kept + 1; END;
      INSERT INTO people VALUES ('${zip}', NULL, 'a', 0), ('1', NULL, NULL, 0)`,
    );
    redefine(file(name), 'text /* z */', '\r\n numeric');
    redefine(file(name), '/* n */', 'NOT NULL\r\n DEFAULT "email"');
    return (await load(name, file(name))).err;
  };
  const repair = repairIn(await imported('exact', '10115'));
  for (const run of ['first', 'second']) t.match(await sql('exact', repair), { code: 0 }, run);
  t.match(await contentOf('exact'), /kept NOT NULL.*,10115,NULL,'a',0\).*,1,NULL,NULL,0\)/s);
  for (const zip of ['01067', '1e3', '1.10', ' 7', '12345678901234567890', '1.0e+18'])
    t.match(await imported(`zip ${zip}`, zip), /has no repair.*\n {2}SELECT .*\n$/, zip);
});

t.test('a repair undoes no later migration', async (t) => {
  const path = file('migrated');
  sqlite(
    path,
    'CREATE TABLE t (a text /* n */, b text /* n */); INSERT INTO t VALUES (NULL, NULL)',
  );
  redefine(path, '/* n */', 'NOT NULL');
  const repair = repairIn((await load('migrated', path)).err);
  t.match(await sql('migrated', repair), { code: 0 });
  const alter = (name: string) => `ALTER TABLE t ALTER COLUMN ${name} TO ${name} text NOT NULL`;
  // The second migration restores the very SQL that the import examined.
  for (const migration of [`UPDATE t SET a = 'a', b = 'b'; ${alter('a')}`, alter('b')]) {
    t.match(await sql('migrated', migration), { code: 0 });
    const migrated = await contentOf('migrated');
    t.match(await sql('migrated', repair), { code: 1, err: /this repair is out of date/ });
    t.equal(await contentOf('migrated'), migrated);
  }
});

t.test('a repair drops no NOT NULL that the rows satisfy by now', async (t) => {
  const path = file('filled');
  sqlite(path, 'CREATE TABLE t (a /* n */, b /* n */); INSERT INTO t VALUES (NULL, NULL)');
  redefine(path, '/* n */', 'NOT NULL');
  const repair = repairIn((await load('filled', path)).err);
  t.match(await sql('filled', 'ALTER TABLE t ALTER COLUMN a TO a'), {
    err: /t.b: the rows already violate the old definition, so run the repair/,
  });
  t.match(await sql('filled', `UPDATE t SET a = 1; ${repair}`), { err: /repair is out of date/ });
});

t.test('ALTER COLUMN changes how a value reads only if it changes its type', async (t) => {
  const imported = async (name: string, zip: string): Promise<string> => {
    sqlite(file(name), `CREATE TABLE t (zip text, n); INSERT INTO t VALUES ('${zip}', 1)`);
    redefine(file(name), 'text', 'integer');
    return (await load(name, file(name))).err;
  };
  const staleRepair = repairIn(await imported('rehearsed', '10115'));
  await imported('final', '01067');
  for (const script of [staleRepair, 'ALTER TABLE t ALTER COLUMN n TO n text'])
    t.match(await sql('final', script), { code: 1, err: /the text '01067' in zip into a number/ });
  const retyped = (type: string) =>
    sql('final', `ALTER TABLE t ALTER COLUMN zip TO zip ${type}; SELECT quote(zip) FROM t`);
  t.match(await retyped('text'), { code: 0, out: /^'01067'$/m });
  t.match(await retyped('integer'), { code: 0, out: /^1067$/m });
});

t.test('pages that change on their way replace nothing', async (t) => {
  const proxy = await FaultyProxy.before(t, [daemon.address]);
  proxy.arm({ afterBytes: 100_000, flips: true });
  const response = await dqlited([
    'import',
    '-s',
    proxy.addresses.join(),
    'good',
    make('sent'),
    '--yes',
  ]);
  t.match(response, { code: 1, err: /differ from those that were sent/ });
  t.equal(await contentOf('good'), contentOfFile(file('good')));
});

t.test(
  'what a schema needs and dqlited lacks is named; with --force its table can be dropped',
  async (t) => {
    // Schemas that need a module, function or collation that the sqlite3 shell has and dqlited
    // lacks, keyed by the missing feature.
    const schemas = {
      'module fts4': "CREATE VIRTUAL TABLE f USING fts4(body); INSERT INTO f VALUES ('word')",
      'function sha3':
        "CREATE TABLE f(x); CREATE INDEX i ON f(sha3(x)); INSERT INTO f VALUES ('a')",
      'function ieee754': 'CREATE TABLE f(x CHECK (ieee754(x) > 0)); INSERT INTO f VALUES (1.5)',
      'function decimal_add':
        'CREATE TABLE f(x); CREATE TRIGGER d AFTER DELETE ON f BEGIN SELECT decimal_add(1, 2); END',
      'collation uint':
        "CREATE TABLE f(x COLLATE uint UNIQUE); INSERT INTO f VALUES ('a10'), ('a9')",
    };
    const [module, ...others] = Object.entries(schemas);
    for (const [needed, schema] of [module, ...others]) {
      const path = file(needed);
      sqlite(path, 'CREATE TABLE kept AS SELECT 7 AS x', schema);
      const named = new RegExp(`needs the ${needed} \\(for f\\)`);
      t.match(await load(needed, path), { code: needed === 'module fts4' ? 0 : 1, err: named });
      t.match(await load(needed, path, '--force'), { code: 0, err: named });
      t.match(await sql(needed, 'DROP TABLE f; SELECT x FROM kept'), { code: 0, out: /7/ });
      t.notMatch(await contentOf(needed), /TABLE f\b/);
    }
    t.match(await sql('module fts4', 'CREATE VIRTUAL TABLE g USING fts4(x)'), {
      err: /no such module: fts4/,
    });
    await t.test('the same holds for another engine and page size', async (t) => {
      const other = ['-s', (await daemonFor(t, ['--engine', 'wa-sqlite'])).address];
      await dqlited(['import', 'app', file('module fts4'), '--force', ...other]);
      t.match(
        await dqlited(['sql', 'app', 'DROP TABLE f', ...other]),
        { code: 0 },
        'with wa-sqlite',
      );
      sqlite(
        file('series'),
        'PRAGMA page_size=1024',
        'CREATE VIEW v AS SELECT * FROM completion(1)',
        schemas['module fts4'],
        'CREATE TABLE c(x CHECK (sha3(x) > 0))',
      );
      t.match(await load('series', file('series'), '--force'), {
        code: 0,
        err: /^loaded .*\n.*module completion .* module fts4 .* function sha3/,
      });
      sqlite(file('ordered'), 'PRAGMA page_size=1024', schemas['collation uint']);
      t.match(await load('ordered', file('ordered'), '--force'), {
        code: 1,
        err: /without their collation/,
      });
    });
  },
);

t.test('clients see the old content, then the new one, and can continue', async (t) => {
  const database = await connect({ servers: [daemon.address], database: 'living' });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE t(id INTEGER PRIMARY KEY, old)');
  await database.exec('INSERT INTO t VALUES (1, 2)');
  t.strictSame(await database.query('SELECT * FROM t').all(), [{ id: 1, old: 2 }]);
  const path = make('new');
  const loading = builtDqlited(['import', '-s', daemon.address, 'living', path, '--yes']);
  let isOver = false;
  const seen = new Set<string>();
  void loading.finally(() => {
    isOver = true;
  });
  while (!isOver) {
    const [row = {}] = await database.query('SELECT * FROM t LIMIT 1').all();
    seen.add(Object.keys(row).join());
    if (!isNightly) await pause(10);
  }
  t.equal((await loading).code, 0);
  t.strictSame(
    [...seen].filter((columns) => !['id,old', 'id,v'].includes(columns)),
    [],
  );
  t.strictSame(await database.query('SELECT count(*) AS n FROM t').all(), [{ n: 5000 }]);
  await database.exec("INSERT INTO t(v) VALUES ('after')");
  t.match(await contentOf('living'), /'after'/);

  // Replace a large database with a smaller file.
  sqlite(file('tiny'), 'CREATE TABLE t(x)');
  t.equal((await load('living', file('tiny'))).code, 0);
  t.strictSame(await database.query('SELECT * FROM t').all(), []);
  t.equal(await contentOf('living'), contentOfFile(file('tiny')));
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
      ...targetOf('interrupted', interrupt.signal),
      // Abort once the server has received the first page.
      onProgress: () => interrupt.abort(),
    },
  );
  await t.rejects(loading);
  // The interrupted import leaves an empty database open on the server until the server notices
  // that the connection has closed, so poll until that database is gone.
  let attempts = 0;
  await until(
    async () => {
      const copy = file(`no-${++attempts}`);
      const { err } = await dqlited(['dump', '--from', daemon.address, 'interrupted', copy]);
      return /there is no database/.test(err);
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
  const expected = contentOfFile(path);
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
  await t.rejects(loadFile(wide, targetOf('wrong')), { message: /in UTF-8/ });
  const damaged = readFileSync(make('damaged', 'PRAGMA page_size=1024')).subarray(0, 3000);
  writeFileSync(file('damaged'), damaged);
  t.match(await load('wrong', file('damaged')), { code: 1, err: /SQLite cannot read/ });
});

t.test('a file that exceeds a limit names it', async (t) => {
  const small = await daemonFor(t, ['--max-transaction-pages', '16']);
  const refused = await dqlited(['import', '-s', small.address, 'app', file('new')]);
  t.match(refused, { code: 1, err: /too large for one transaction: see --max-transaction-pages/ });
});
