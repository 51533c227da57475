// Plan: nightly "builds other projects' drivers and test suites", downloads

// Runs other projects' drivers and test suites under `dqlited run`, on three servers.
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { required } from '../../run/application.ts';
import { dqlited } from '../../support/command-line.ts';
import { program, temporaryDirectory } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { nodePackages, pythonProgram, shippedNode } from './tools.ts';

t.setTimeout(3600_000);

const directory = join(import.meta.dirname, 'own-sqlite');
const python = required(pythonProgram('own-sqlite'));
const packages = required(nodePackages(join(import.meta.dirname, 'better-sqlite3')));
const drivers = required(nodePackages(join(import.meta.dirname, 'node-drivers')));
const servers = ['--servers', (await TestCluster.of(t, 3)).addresses.join()];

const execute = (cwd: string, [command, ...args]: string[]) =>
  promisify(execFile)(...outside(command, args), { cwd, maxBuffer: 1 << 28 });

const mapping = (maps: string[]) => [
  program,
  'run',
  ...servers,
  ...maps.map((map) => `--map=${map}`),
  '--',
];

const query = async (database: string, sql: string) =>
  (await dqlited(['sql', ...servers, '--format', 'csv', database, sql])).out
    .trim()
    .split(/\r?\n/)
    .slice(1);

const notesInNode = `
  db.exec('CREATE TABLE notes (body); ALTER TABLE notes RENAME body TO text');
  db.prepare('INSERT INTO notes VALUES (?)').run('kept');
  db.exec('BEGIN; DELETE FROM notes; ROLLBACK');
  process.stdout.write(db.prepare('SELECT text FROM notes').get().text);`;
const script = (opening: string) =>
  `--eval=${opening}; const db = new Database('app.db');${notesInNode}`;
const inNode = (opening: string) => ['--input-type=module', script(opening)];
// The first connection must already find the mapped file.
const notesInSqlite3 = `
  const db = new (require('./drivers/node_modules/sqlite3').Database)('app.db');
  db.exec("CREATE TABLE notes (text); INSERT INTO notes VALUES ('kept')", () =>
    db.get('SELECT text FROM notes', (_, { text }) => process.stdout.write(text)));`;
const notesInPysqlite3 = `
import pysqlite3
db = pysqlite3.connect('app.db')
db.executescript("CREATE TABLE notes (text); INSERT INTO notes VALUES ('kept')")
print(*db.execute('SELECT text FROM notes').fetchone(), end='')`;
const withoutPreload = ['env', '-u', 'LD_PRELOAD'];

const applications = {
  'active-record': ['ruby', join(directory, 'notes.rb')],
  'active-record-without-preload': [...withoutPreload, 'ruby', join(directory, 'notes.rb')],
  pdo: ['php', join(directory, 'notes.php')],
  'better-sqlite3': [process.execPath, ...inNode("import Database from 'better-sqlite3'")],
  'node-sqlite': [
    required(shippedNode()),
    ...inNode("import { DatabaseSync as Database } from 'node:sqlite'"),
  ],
  sqlite3: [process.execPath, '--eval', notesInSqlite3],
  'sqlite3-without-preload': [...withoutPreload, process.execPath, '--eval', notesInSqlite3],
  bun: ['drivers/node_modules/.bin/bun', script("import { Database } from 'bun:sqlite'")],
  pysqlite3: [python, '-c', notesInPysqlite3],
};

for (const [name, command] of Object.entries(applications)) {
  t.test(`${name} migrates, writes and reads`, async (t) => {
    const cwd = await temporaryDirectory(t);
    symlinkSync(join(packages, 'node_modules'), join(cwd, 'node_modules'));
    symlinkSync(drivers, join(cwd, 'drivers'));
    t.equal((await execute(cwd, [...mapping([`app.db=${name}`]), ...command])).stdout, 'kept');
    t.strictSame(await query(name, 'SELECT text FROM notes'), ['kept']);
  });
}

/** Runs a suite on local WAL files and on mapped files, and returns the result of the latter. */
async function compare(t: Test, maps: string[], command: string[], parse) {
  const runSuite = async (prefix: string[]) => {
    const running = execute(await temporaryDirectory(t), [...prefix, ...command]);
    const output = await running.catch((failure) => failure);
    return { ...parse(output), log: output.stderr.slice(-20_000) };
  };
  const [local, mapped] = await Promise.all([runSuite([]), runSuite(mapping(maps))]);
  t.equal(mapped.ran, local.ran, `${local.ran} tests`, { log: mapped.log });
  const title = `${mapped.failed.length} fail in the cluster, and ${local.failed.length} on local files`;
  const additional = mapped.failed.filter((name) => !local.failed.includes(name));
  t.strictSame(additional, [], title, { log: mapped.log });
  return mapped;
}

t.test("CPython's test_sqlite3", async (t) => {
  const maps = Array.from({ length: 700 }, (_, n) => `${n}.db=cpython-${n}`);
  const parse = ({ stdout }) => JSON.parse(stdout.trim().split('\n').at(-1));
  const { files, ran } = await compare(t, maps, [python, join(directory, 'cpython.py')], parse);
  t.ok(ran > 400 && files > 400 && files <= maps.length, `${files} mapped files were used`);
});

t.test("Django's ORM tests", async (t) => {
  // Only the source distribution contains the tests.
  const source = await temporaryDirectory(t);
  const [django] = readFileSync(join(directory, 'requirements.txt'), 'utf8').split('\n');
  await execute(source, [
    python,
    '-m',
    'pip',
    'download',
    '--no-deps',
    '--no-binary=django',
    django,
  ]);
  const [archive] = readdirSync(source);
  await execute(source, ['tar', '-xf', archive, '--strip-components=1']);
  const suites = `aggregation annotations backends basic bulk_create constraints dates datetimes
    db_functions delete expressions inspectdb introspection lookup many_to_many model_fields queries
    schema timezones transaction_hooks transactions update`.split(/\s+/);
  const command = [
    ...['env', `PYTHONPATH=${directory}`, python, '-B', join(source, 'tests/runtests.py')],
    ...['--settings=orm_settings', '--parallel=1', '--noinput', ...suites],
  ];
  const parse = ({ stderr }) => ({
    ran: Number(/^Ran (\d+) tests/m.exec(stderr)?.[1]),
    failed: stderr.match(/^(ERROR|FAIL|UNEXPECTED SUCCESS): .*/gm) ?? [],
  });
  const { ran } = await compare(t, ['default.db=django', 'other.db=other'], command, parse);
  t.ok(ran > 3000);
  t.strictSame(await query('django', 'SELECT count(*) > 100 FROM sqlite_schema'), ['1']);
});
