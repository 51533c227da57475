/**
 * Measures the engines, a JavaScript function and a vector search, in one process without a server:
 *
 *   node --import=tsx bench/extensions.ts [ROWS] [ROUNDS]
 *
 * It needs `npm run sqlite`, and installs the Node.js and the sqlite-vec that it compares with. The
 * vector search uses a tenth as many rows.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import type { Sqlite } from '../src/base/extension-api.ts';
import { type EngineName, loadEngine } from '../src/runtime/sql-threads/engine-loader.ts';
import type { CoreConnection } from '../src/sql/engines/core.ts';
import { runOwn } from '../src/sql/own-sql.ts';
import { scratchDatabase } from '../src/sql/schema-queries.ts';
import { definitionsOf } from '../src/sql-extensions/user/definitions.ts';
import { nodePackages, shippedNode, type Tool } from '../test/suites/interop/tools.ts';

const [rows = 1_000_000, rounds = 5] = process.argv.slice(2).map(Number);
const dimensions = 384;

type Run = (sql: string) => unknown;

const counting = (count: number): string =>
  `WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT ${count})`;
const tables = [
  'CREATE TABLE t (id INTEGER PRIMARY KEY, kind, price, note, day)',
  `${counting(rows)} INSERT INTO t SELECT x, x * 7919 % 1000, x % 997 / 10.0, json_object('Name', 'Item ' || x), 1e9 + x FROM c`,
];
const vectorOf = (seed: string): string =>
  `(${counting(dimensions)} SELECT json_group_array((x * x * 31 + x * ${seed}) % 1009) FROM c)`;
const vectors = [
  `CREATE VIRTUAL TABLE v USING vec0(e float[${dimensions}])`,
  `INSERT INTO v (rowid, e) SELECT id, ${vectorOf('t.id')} FROM t LIMIT ${Math.ceil(rows / 10)}`,
];
const queries = {
  sum: 'SELECT sum(price) FROM t',
  LIKE: "SELECT count(*) FROM t WHERE note LIKE '%99%'",
  'GROUP BY': 'SELECT kind, avg(price) FROM t GROUP BY kind',
  join: 'SELECT sum(b.price) FROM t a JOIN t b ON b.id = a.kind',
  JSON: "SELECT max(note ->> 'Name') FROM t",
  dates: "SELECT max(date(day, 'unixepoch')) FROM t",
  'top ten': 'SELECT id FROM t ORDER BY price DESC, kind LIMIT 10',
};
const calls = {
  'function of a number': 'SELECT sum(twice(price)) FROM t',
  'function of a text': 'SELECT max(slug(note)) FROM t',
};
const search = `SELECT rowid FROM v WHERE e MATCH ${vectorOf('5')} AND k = 10`;

function define(sqlite: Sqlite): void {
  const deterministic = true;
  sqlite.function('twice', { deterministic }, (value: number) => 2 * value);
  sqlite.function('slug', { deterministic }, (text: string) =>
    text.toLowerCase().replaceAll(' ', '-'),
  );
}

function commandOf(tool: Tool): string {
  if (tool.missing !== undefined) throw new Error(tool.missing);
  return tool.command;
}

/** The page cache is that of an SQL thread, where such statements run. */
async function ours(name: EngineName, setup: readonly string[]): Promise<Run> {
  const engine = loadEngine(
    name,
    { cachePages: 2048 },
    undefined,
    undefined,
    await definitionsOf(define),
  )();
  const connection = engine.connect(scratchDatabase()) as CoreConnection;
  connection.onProgress(() => false);
  for (const sql of ['BEGIN', ...setup]) runOwn(connection, sql);
  return (sql) => runOwn(connection, sql);
}

function native(setup: readonly string[]): Run {
  const { DatabaseSync } = process.getBuiltinModule('node:sqlite') as {
    DatabaseSync: new (
      ...args: unknown[]
    ) => Sqlite & {
      loadExtension(path: string): void;
      prepare(sql: string): { all(): unknown };
    };
  };
  const database = new DatabaseSync(':memory:', { allowExtension: true });
  const packages = nodePackages(
    join(import.meta.dirname, '../test/suites/extensions/native-sqlite-vec'),
  );
  const library = `node_modules/sqlite-vec-${process.platform}-${process.arch}/vec0`;
  database.loadExtension(join(commandOf(packages), library));
  define(database);
  for (const sql of setup) database.prepare(sql).all();
  return (sql) => database.prepare(sql).all();
}

/** Prints the median CPU times of alternating runs, and their ratio. */
function compare(title: string, sql: string, subject: Run, reference: Run): void {
  const times = [subject, reference].map((run) => ({ run, ms: [] as number[] }));
  for (let round = 0; round <= rounds; round++) {
    for (const { ms, run } of times) {
      const before = process.cpuUsage();
      run(sql);
      const { system, user } = process.cpuUsage(before);
      // The first round warms up.
      if (round > 0) ms.push((system + user) / 1000);
    }
  }
  const [own = 0, other = 0] = times.map(({ ms }) => ms.sort((a, b) => a - b)[ms.length >> 1]);
  const cells = [own.toFixed(1), other.toFixed(1), (own / other).toFixed(2)];
  process.stdout.write(`${title.padEnd(22)}${cells.map((cell) => cell.padStart(9)).join('')}\n`);
}

if (process.getBuiltinModule('node:sqlite') === undefined) {
  execFileSync(commandOf(shippedNode()), [...process.execArgv, ...process.argv.slice(1)], {
    stdio: 'inherit',
  });
} else {
  const usual = await ours('sqlite-wasm', tables);
  const full = await ours('sqlite-full', [...tables, ...vectors]);
  const reference = native([...tables, ...vectors]);
  process.stdout.write(
    'CPU ms of sqlite-full and of the default engine, and their ratio (goal: 1.1)\n',
  );
  for (const [title, sql] of Object.entries(queries)) compare(title, sql, full, usual);
  process.stdout.write('\nof the default engine and of node:sqlite (goal: 1.5)\n');
  for (const [title, sql] of Object.entries(calls)) compare(title, sql, usual, reference);
  process.stdout.write('\nof sqlite-full and of native sqlite-vec (goal: 2)\n');
  compare('vector search', search, full, reference);
}
