// Plan: long

import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { shellScript } from '../../src/cli/sql/shell-commands.ts';
import { ShellOutput } from '../../src/cli/sql/shell-output.ts';
import { ShellSession } from '../../src/cli/sql/shell-session.ts';
import { SqlRunner } from '../../src/cli/sql-runner.ts';
import type { Value } from '../../src/protocol/values.ts';
import { cNodeMissing, startCNode } from '../suites/interop/c-node.ts';
import { builtRelease } from '../support/built-release.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { writeFolder } from '../support/migration-folders.ts';
import { lastRelease } from '../support/releases.ts';
import { isNightly, numberSetting, sampleOf, testSeed } from '../support/settings.ts';
import { type GeneratedScript, generateScript, schemas, separated } from './generated-inserts.ts';

t.setTimeout(1_800_000);

const rounds = numberSetting('ROUNDS', { short: 1, full: 1, nightly: 20 });
const daemon = await daemonFor(t);
const directory = await temporaryDirectory(t);
let databaseCount = 0;

const typed = (column: string): string => `typeof(${column}) || hex(${column})`;
const portableQueries = [
  `SELECT ${['id', 'a', 'b', 'c'].map(typed).join(" || ' ' || ")} FROM t`,
  "SELECT quote(x) || ' ' || quote(y) FROM log",
];
/** Floats arrive with all their bits. */
const exactQueries = [
  'SELECT changes(), total_changes(), last_insert_rowid()',
  ...['t', 'log'].flatMap((table) => [`SELECT * FROM ${table}`, `SELECT rowid FROM ${table}`]),
  'SELECT * FROM sqlite_sequence',
  ...portableQueries,
];

/**
 * Runs the INSERTs as a script in a transaction that has begun before, so that an error leaves
 * everything as it is. Returns the error and the results of the queries, and counts the batches.
 */
async function outcomeOf(
  address: string,
  { inserts, setup }: GeneratedScript,
  queries = exactQueries,
  chunkBytes = 20_000,
) {
  const runner = new SqlRunner([address], `db${databaseCount++}`);
  const stream = new PassThrough();
  const terminal = { in: stream, out: stream, err: stream, environment: {} };
  const options = { servers: [address], timeout: 60_000 } as ShellSession['options'];
  const session = new ShellSession(runner, new ShellOutput(terminal, 'csv'), options, terminal);
  const connection = await runner.connect(undefined);
  const batch = connection.batch.bind(connection);
  let batches = 0;
  connection.batch = (...args) => {
    batches++;
    return batch(...args);
  };
  await shellScript(session).read([setup]);
  const bytes = Buffer.from(inserts);
  const chunks = Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, at) =>
    bytes.subarray(at * chunkBytes, (at + 1) * chunkBytes),
  );
  const messageOf = (error: Error): string => error.message;
  const error = await shellScript(session).read(chunks).catch(messageOf);
  const rows: (readonly Value[] | string)[] = [];
  for (const sql of queries) {
    await runner
      .query(sql, (row) => void rows.push(row), undefined)
      .catch((error) => rows.push(messageOf(error)));
  }
  const { inTransaction } = runner;
  runner.close();
  const textOf = (cell: Value): string =>
    'value' in cell ? `${cell.type} ${Object.is(cell.value, -0) ? '-0' : cell.value}` : 'null';
  const lines = rows.map((row) => (typeof row === 'string' ? row : row.map(textOf).join('|')));
  return { result: { error, inTransaction, lines }, batches };
}

/** Returns the number of batches with which the script ran. */
async function compare(t, address: string, script: GeneratedScript, name: string): Promise<number> {
  const joined = await outcomeOf(address, script);
  const alone = await outcomeOf(address, { ...script, inserts: separated(script.inserts) });
  const isSame = JSON.stringify(joined.result) === JSON.stringify(alone.result);
  if (isSame) t.pass(name);
  else t.strictSame(joined.result, alone.result, name);
  if (alone.batches > 0) t.fail(`${name}: the control has joined rows`);
  return joined.batches;
}

/** The tables for which rows must be joined. */
const joinable = ['untyped', 'affinities', 'strict', 'replacing', 'deferred child'];

async function compareAll(t, address: string, names: readonly string[]): Promise<Set<string>> {
  const joined = new Set<string>();
  for (let seed = testSeed; seed < testSeed + rounds; seed++) {
    const random = seededRandom(seed);
    for (const name of names) {
      // A script with an error also compares all the rows before it.
      for (const hasError of isNightly || joinable.includes(name) ? [false, true] : [true]) {
        const isPortable = address !== daemon.address;
        const script = generateScript(random, schemas[name], { hasError, isPortable });
        if ((await compare(t, address, script, `${name}, seed ${seed}`)) > 0) joined.add(name);
      }
    }
  }
  return joined;
}

const rowsOf = (count: number, row: (id: number) => string): string =>
  Array.from({ length: count }, (_, at) => `${row(at + 1)};\n`).join('');

t.test('generated scripts have the same results as with separate statements', async (t) => {
  const joined = await compareAll(t, daemon.address, Object.keys(schemas));
  for (const name of joinable) t.ok(joined.has(name), `rows are joined for the table "${name}"`);
});

t.test('so they have on the last release', async (t) => {
  const command = builtRelease(lastRelease().commit);
  const old = await startDaemon({ command, directory: await temporaryDirectory(t) });
  t.teardown(() => old.kill());
  const joined = await compareAll(t, old.address, ['affinities', 'ignoring', 'own child']);
  t.ok(joined.has('affinities'));
});

t.test('so they have on a C server', { skip: cNodeMissing() }, async (t) => {
  const server = await startCNode({ directory: await temporaryDirectory(t) });
  t.teardown(() => server.kill());
  const options = { hasError: true, isPortable: true };
  const { inserts } = generateScript(seededRandom(testSeed), schemas.affinities, options);
  const setup = `${schemas.affinities} CREATE TABLE log(x, y); BEGIN;`;
  t.equal(await compare(t, server.address, { setup, inserts }, 'the same results'), 0);
});

t.test('the sqlite3 shell stores the same values, and stops at the same line', async (t) => {
  const names = ['untyped', 'strict', 'autoincrement', 'ignoring', 'replacing', 'child'];
  for (let seed = testSeed; seed < testSeed + rounds; seed++) {
    const random = seededRandom(seed);
    for (const name of names) {
      const script = generateScript(random, schemas[name], {
        hasError: seed % 2 > 0,
        isPortable: true,
      });
      // The shell binds NULL to a parameter, and calls -0.0 by another name.
      const inserts = script.inserts.replace('(?,', '(1,').replace(/-0\.0\b/g, '0.0');
      const { error, lines } = (
        await outcomeOf(daemon.address, { ...script, inserts }, portableQueries)
      ).result;
      const inShell = (input: string) =>
        spawnSync('sqlite3', ['-bail'], { input, encoding: 'utf8' });
      const line = /near line (\d+)/.exec(inShell(script.setup + inserts).stderr)?.[1];
      t.equal(error && (/^line (\d+)/.exec(error)?.[1] ?? '1'), line, `${name}, seed ${seed}`);
      const before = inserts
        .split('\n')
        .slice(0, line === undefined ? undefined : Number(line) - 1);
      const { stdout } = inShell([script.setup, ...before, portableQueries.join(';')].join('\n'));
      t.equal(lines.map((text) => `${text.slice('text '.length)}\n`).join(''), stdout);
    }
  }
});

t.test('an error that needs no statement journal leaves no row twice', async (t) => {
  for (const table of [
    't(id INTEGER PRIMARY KEY, a, b, c)',
    't(id INT, a ANY, b ANY, c ANY) STRICT',
  ]) {
    const setup = `CREATE TABLE ${table}; BEGIN;`;
    const row = (id: number) =>
      `INSERT OR IGNORE INTO t VALUES (${id === 40 ? "'x'" : 'NULL'},1,2,${id})`;
    t.equal(await compare(t, daemon.address, { setup, inserts: rowsOf(200, row) }, table), 1);
  }
});

t.test('a later row does not hide a missing parent', async (t) => {
  const setup = `PRAGMA foreign_keys=OFF; CREATE TABLE p(id PRIMARY KEY); INSERT INTO p VALUES (1);
    CREATE TABLE t(id PRIMARY KEY, a REFERENCES p, b, c); CREATE TABLE orphans(id REFERENCES t);
    INSERT INTO orphans VALUES (41); PRAGMA foreign_keys=ON; BEGIN;`;
  const inserts = rowsOf(200, (id) => `INSERT INTO t VALUES (${id},${id === 40 ? 2 : 1},0,0)`);
  t.match(
    (await outcomeOf(daemon.address, { setup, inserts })).result.error,
    /^line 40: FOREIGN KEY/,
  );
});

t.test('a row that is rolled back leaves no trace in last_insert_rowid()', async (t) => {
  const setup = `CREATE TABLE p(id PRIMARY KEY); INSERT INTO p VALUES (1);
    CREATE TABLE t(id INTEGER PRIMARY KEY, a REFERENCES p, b, c); BEGIN;`;
  const inserts = rowsOf(200, (id) => `INSERT INTO t VALUES (${id},${id === 2 ? 2 : 1},0,0)`);
  const { result } = await outcomeOf(daemon.address, { setup, inserts }, [
    'SELECT last_insert_rowid()',
  ]);
  t.match(result, { error: /^line 2: FOREIGN KEY/, lines: [/^integer 1$/] });
});

t.test('a dump that outgrows max-size fails at one line', async (t) => {
  const setup = `${schemas.untyped} BEGIN;`;
  const inserts = rowsOf(20_000, (id) => `INSERT INTO t VALUES (${id},'${'x'.repeat(900)}',0,0)`);
  const name = `db${databaseCount}`;
  await dqlited(['database', 'create', '-s', daemon.address, name]);
  await dqlited(['database', 'set', '-s', daemon.address, name, 'max-size', '1MiB']);
  const { result } = await outcomeOf(daemon.address, { setup, inserts }, []);
  t.match(result.error, /^line \d+: .*max-size/);
});

t.test('a dump loads under the lowest limits on messages and statements', async (t) => {
  const rows = rowsOf(4000, (id) => `INSERT INTO t VALUES (${id},'${'x'.repeat(80)}',0.5,0)`);
  const queries = ['SELECT count(*) FROM t'];
  const limit = ['--max-message-size', '64KiB'];
  const limits = [limit, [...limit, '--max-statement-size', '1000']];
  for (const flags of sampleOf('LOW_LIMITS', limits, 1)) {
    const { address } = await daemonFor(t, flags);
    const script = { setup: `${schemas.untyped} BEGIN;`, inserts: rows };
    const { batches, result } = await outcomeOf(address, script, queries, rows.length);
    t.strictSame(result, { error: undefined, inTransaction: true, lines: ['integer 4000'] });
    t.ok(batches > 0);
  }
});

t.test('rows are not joined where a statement has other effects', async (t) => {
  const plain = rowsOf(100, (id) => `INSERT INTO t VALUES (${id === 70 ? 1 : id},'a',2,3)`);
  const cases = {
    'outside a transaction': { setup: schemas.untyped, inserts: plain },
    'virtual table': {
      setup: 'CREATE VIRTUAL TABLE t USING fts5(id, a, b, c); BEGIN;',
      inserts: plain,
    },
  };
  for (const [name, script] of Object.entries(cases))
    t.equal(await compare(t, daemon.address, script, name), 0);
});

t.test('a trigger that is created between two runs applies to the second', async (t) => {
  const run = rowsOf(100, () => 'INSERT INTO t VALUES (NULL,1,2,3)');
  const trigger = join(directory, 'trigger.sql');
  writeFileSync(trigger, schemas.trigger.slice(schemas.trigger.indexOf('CREATE TRIGGER')));
  const setup = `${schemas.untyped} CREATE TABLE log(x, y); BEGIN;`;
  const inserts = `${run}.read ${trigger}\n${run}`;
  t.equal(await compare(t, daemon.address, { setup, inserts }, 'the same results'), 1);
});

t.test('a large migration is applied whole, or names its line and leaves nothing', async (t) => {
  const file = (badId: number): string =>
    `-- migrate:up\n${schemas.untyped}\n${rowsOf(12_000, (id) => `INSERT INTO t VALUES(${id === badId ? 1 : id},'a',1.5,NULL)`)}-- migrate:down\nDROP TABLE t;`;
  const migrate = (badId: number) =>
    dqlited([
      'migrate',
      '-s',
      daemon.address,
      'large',
      writeFolder(join(directory, `${badId}`), { '1.sql': file(badId) }),
    ]);
  t.match(await migrate(11_111), { code: 1, err: '1.sql, line 11113: UNIQUE constraint failed' });
  t.match(await migrate(0), { code: 0 });
  const { out } = await dqlited(['sql', '-s', daemon.address, 'large', 'SELECT sum(b) FROM t']);
  t.match(out, '18000');
});
