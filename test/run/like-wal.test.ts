// Plan: long, both-nodes, downloads

// Runs the same statements on a mapped file and on a local file in WAL mode, with the same SQLite.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { builtDqlited } from '../support/built-program.ts';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { outside } from '../support/outside.ts';
import { sampleOf } from '../support/settings.ts';
import { Application, drivers } from './application.ts';

const mode = (value: string) => [`PRAGMA journal_mode=${value}`, 'PRAGMA journal_mode'];
const undoing = [
  ...['BEGIN', 'INSERT INTO t VALUES (1)', 'SAVEPOINT s', 'UPDATE t SET v = 2', 'ROLLBACK TO s'],
  ...['INSERT INTO t VALUES (3), (1)', 'COMMIT', 'SELECT v FROM t', 'DELETE FROM t'],
];
const settings =
  `application_id auto_vacuum busy_timeout cache_size cache_spill encoding freelist_count
  integrity_check journal_size_limit locking_mode max_page_count page_count page_size query_only
  secure_delete synchronous user_version wal_autocheckpoint`.split(/\s+/);

const scripts = {
  'a new connection': ['PRAGMA journal_mode', 'SELECT * FROM pragma_journal_mode'],
  'invalid modes': ['bogus', 'wal2', '1', "'wal '"].flatMap(mode),
  'valid modes': ["'delete'", 'WAL', 'Truncate', 'bogus', 'persist', 'memory', 'wal'].flatMap(mode),
  'abbreviated modes': ['t', 'w', 'mem', 'wa', "''", 'wal'].flatMap(mode),
  'a rollback after the journal was off': [...mode('off'), ...mode('wal'), ...undoing],
  'a change of mode in a transaction': [
    ...['BEGIN', 'INSERT INTO t VALUES (1)', ...mode('wal'), 'ROLLBACK'],
    ...['BEGIN', 'SELECT * FROM t', ...mode('memory'), 'ROLLBACK'],
  ],
  'another page size': ['512', '32768', "'8192'", '-1', '1000', "''"].flatMap((size) => [
    ...[`PRAGMA page_size=${size}`, 'PRAGMA page_size', 'VACUUM', 'PRAGMA page_size'],
    ...[`PRAGMA main.PAGE_SIZE(${size})`, 'VACUUM main', ...undoing],
  ]),
  settings: [
    ...['PRAGMA synchronous=NORMAL', 'PRAGMA user_version=7', 'PRAGMA wal_autocheckpoint=10'],
    ...['PRAGMA journal_size_limit=4096', 'PRAGMA page_size=4096', 'PRAGMA auto_vacuum=FULL'],
    ...settings.map((name) => `PRAGMA ${name}`),
  ],
};

const daemon = await daemonFor(t);

for (const name of sampleOf('WAL_DRIVERS', ['libsqlite3', 'APSW'] as const, 1)) {
  await t.test(name, async (t) => {
    const file = join(await temporaryDirectory(t), 'local.db');
    sqlite(file, 'PRAGMA journal_mode=WAL');
    // `sh` drops the mapped path, which `Application` appends.
    const onLocalFile = () => ['sh', '-c', `exec ${drivers[name]().join(' ')} ${file}`];
    const apps = await Promise.all(
      [drivers[name], onLocalFile].map((driver) =>
        Application.start(t, [daemon.address], { database: name, driver }),
      ),
    );
    const transcript = async (app: Application, statements: string[]) => {
      const results: unknown[] = [];
      for (const sql of statements)
        results.push([sql, await app.run(sql).catch(({ code, message }) => ({ code, message }))]);
      return results;
    };
    for (const app of apps) await app.run('CREATE TABLE t (v UNIQUE)');
    for (const [title, statements] of Object.entries(scripts)) {
      const [mapped, local] = await Promise.all(apps.map((app) => transcript(app, statements)));
      t.strictSame(mapped, local, title);
    }
  });
}

// Runs each script on a file of its own, and then looks at that file through another connection.
const onNewFiles = `
import json, os, sqlite3, sys
os.chdir(sys.argv[1])
for number, script in enumerate(json.loads(sys.argv[2])):
    db, seen = sqlite3.connect(f'{number}.db', isolation_level=None), []
    for sql in script:
        seen.append(db.execute(sql).fetchall())
        if os.path.exists('copy'):
            seen.append(open('copy', 'rb').read(18)[16:].hex())
            os.remove('copy')
    db = sqlite3.connect(f'{number}.db')
    for name in 'auto_vacuum', 'freelist_count', 'integrity_check', 'page_count', 'page_size':
        seen.append(db.execute(f'PRAGMA {name}').fetchall())
    print(script, seen)`;

t.test('the format of a new file and of its copies is chosen as for a local one', async (t) => {
  const [wal, copy] = ['PRAGMA journal_mode=WAL', "VACUUM INTO 'copy'"];
  const table = ['CREATE TABLE t (v)', 'INSERT INTO t VALUES (zeroblob(50000))', 'DELETE FROM t'];
  const sized = (size: number) => [wal, ...table, `PRAGMA page_size=${size}`];
  const full = 'PRAGMA auto_vacuum=FULL';
  const cases = [
    [...sized(8192), copy, 'BEGIN EXCLUSIVE', "INSERT INTO t VALUES ('vacuum')", 'COMMIT', copy],
    [...sized(1024), copy, '; /* a */ -- b\n Vacuum', copy],
    [wal, ...table, "ATTACH ':memory:' AS other", 'PRAGMA other.page_size=512', 'VACUUM'],
    [full, 'PRAGMA auto_vacuum'],
    [full, wal, ...table],
    ['PRAGMA auto_vacuum=2', wal, ...table, 'PRAGMA incremental_vacuum(3)'],
    ['SELECT * FROM sqlite_schema', full, 'BEGIN', ...table, 'ROLLBACK', ...table],
    [wal, full, ...table],
    ['PRAGMA user_version=1', full, ...table],
    [...table, full, 'INSERT INTO t VALUES (1)'],
  ];
  const [cwd, local] = [await temporaryDirectory(t), await temporaryDirectory(t)];
  const args = (directory: string) => ['-c', onNewFiles, directory, JSON.stringify(cases)];
  const maps = cases.map((_, number) => `--map=${number}.db=new${number}`);
  const run = ['run', '--servers', daemon.address, ...maps, '--', 'python3', ...args(cwd)];
  const { code, err, out } = await builtDqlited(run, { cwd });
  t.equal(code, 0, 'the program succeeds', { err });
  t.equal(out, execFileSync(...outside('python3', args(local)), { encoding: 'utf8' }));
});
