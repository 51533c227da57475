/**
 * Measures the engines, a JavaScript function and a vector search, in one process without a server:
 *
 *   node --import=tsx bench/extensions.ts [--rows N] [--rounds N] [engine] [functions] [vectors]
 *
 * It needs `npm run sqlite`, and installs the Node.js and the sqlite-vec that it compares with. The
 * vector search uses a tenth as many rows.
 *
 *   node --import=tsx bench/extensions.ts inserts --before COMMIT|CHECKOUT
 *
 * compares the latency of small INSERTs that call a JavaScript function on two servers.
 *
 *   node --import=tsx bench/extensions.ts trips
 *
 * measures a server's CPU time for short queries that an extension sends to an SQL thread.
 */
import { deepStrictEqual } from 'node:assert';
import { execFileSync } from 'node:child_process';
import { delimiter, dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Sqlite } from '../src/base/extension-api.ts';
import { seededRandom } from '../src/base/random.ts';
import { connect } from '../src/client/index.ts';
import type { CoreConnection } from '../src/sql/engines/core.ts';
import { sqlThreadLimits } from '../src/sql/engines/limits.ts';
import { runOwn } from '../src/sql/own-sql.ts';
import { scratchDatabase } from '../src/sql/schema-queries.ts';
import { definitionsOf } from '../src/sql-extensions/user/definitions.ts';
import { type EngineName, loadEngine, withForeignCode } from '../src/sql-loader/engine-loader.ts';
import { nodePackages, shippedNode, type Tool } from '../test/suites/interop/tools.ts';
import { directoryUntilExit, startDaemon } from '../test/support/daemon.ts';
import { TestCluster } from '../test/support/test-cluster.ts';
import { spreadOf } from './lib/comparison/report.ts';
import { number, table } from './lib/comparison/table.ts';
import { preciseCpuTimeUs } from './lib/machine/processes.ts';
import { checkoutOf } from './lib/systems/kinds.ts';

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    rows: { type: 'string', default: '1000000' },
    rounds: { type: 'string', default: '5' },
    before: { type: 'string' },
  },
});
const [rows, rounds] = [Number(values.rows), Number(values.rounds)];
const dimensions = 384;
const extension = join(import.meta.dirname, '../test/suites/extensions/application.mjs');

type Run = (sql: string) => readonly object[];

const counting = (count: number): string =>
  `WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT ${count})`;
const tables = [
  'CREATE TABLE t (id INTEGER PRIMARY KEY, kind, price, note, day)',
  `${counting(rows)} INSERT INTO t SELECT x, x * 7919 % 1000, x % 997 / 10.0, json_object('Name', 'Item ' || x), 1e9 + x FROM c`,
];
const vectors = [
  `CREATE VIRTUAL TABLE v USING vec0(e float[${dimensions}])`,
  `${counting(Math.ceil(rows / 10))} INSERT INTO v (rowid, e) SELECT x, embedding(x) FROM c`,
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
  'a JavaScript function of a number': 'SELECT sum(twice(price)) FROM t',
  'a JavaScript function of a text': 'SELECT max(slug(note)) FROM t',
};
const search = `SELECT rowid FROM v WHERE e MATCH embedding(0) AND k = 10`;

function define(sqlite: Sqlite): void {
  const deterministic = true;
  sqlite.function('twice', { deterministic }, (value: number) => 2 * value);
  sqlite.function('slug', { deterministic }, (text: string) =>
    text.toLowerCase().replaceAll(' ', '-'),
  );
  sqlite.function('embedding', { deterministic }, (seed: number) => {
    const random = seededRandom(seed);
    return new Uint8Array(new Float32Array(dimensions).map(() => random.int(0, 999)).buffer);
  });
}

function commandOf(tool: Tool): string {
  if (tool.missing !== undefined) throw new Error(tool.missing);
  return tool.command;
}

/** The limits are those of an SQL thread, where such statements run. */
async function ours(name: EngineName, setup: readonly string[]): Promise<Run> {
  const engine = loadEngine(
    name,
    { ...sqlThreadLimits, cachePages: 2048 },
    undefined,
    withForeignCode(await definitionsOf(define)),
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
      prepare(sql: string): { all(): object[] };
    };
  };
  const database = new DatabaseSync(':memory:', { allowExtension: true });
  const packages = nodePackages(
    join(import.meta.dirname, '../test/suites/extensions/native-sqlite-vec'),
  );
  const library = `node_modules/sqlite-vec-${process.platform}-${process.arch}/vec0`;
  database.loadExtension(join(commandOf(packages), library));
  define(database);
  for (const sql of ['BEGIN', ...setup]) database.prepare(sql).all();
  return (sql) => database.prepare(sql).all();
}

/** The times of one round, in milliseconds. The control is a second run of the baseline. */
type Round = Record<'subject' | 'baseline' | 'control', number>;

function cpuMs(run: Run, sql: string): number {
  const before = process.cpuUsage();
  run(sql);
  const { system, user } = process.cpuUsage(before);
  return (system + user) / 1000;
}

function measure(sql: string, subject: Run, baseline: Run): Round[] {
  // Comparing the results also warms up both engines.
  deepStrictEqual(firstValues(subject(sql)), firstValues(baseline(sql)), `${sql} differs`);
  return Array.from({ length: rounds }, (_, round) => {
    const order = [subject, baseline, baseline];
    const isReversed = round % 2 === 1;
    const times = (isReversed ? order.toReversed() : order).map((run) => cpuMs(run, sql));
    const [own = 0, other = 0, control = 0] = isReversed ? times.toReversed() : times;
    return { subject: own, baseline: other, control };
  });
}

/** Starts a server with a JavaScript function, from this checkout or another. */
async function insertingServer(checkout?: string) {
  const cluster = TestCluster.in(directoryUntilExit(), ['--extension', extension]);
  cluster.command = checkout && join(checkout, 'bin/dqlited');
  await cluster.populate(1);
  const options = { servers: [(await cluster.leader()).address], database: 'd', connections: 1 };
  const clients = await Promise.all(Array.from({ length: 16 }, () => connect(options)));
  await clients[0]?.run('CREATE TABLE t (id INTEGER PRIMARY KEY, slug)');
  return {
    /** Returns the mean latency while `count` clients insert for half a second. */
    async latencyMs(count: number): Promise<number> {
      const start = performance.now();
      let inserts = 0;
      const insertAll = async (client: (typeof clients)[number]): Promise<void> => {
        for (; performance.now() < start + 500; inserts++)
          await client.run('INSERT INTO t (slug) VALUES (slug(?))', ['A Title']);
      };
      await Promise.all(clients.slice(0, count).map(insertAll));
      return (count * (performance.now() - start)) / inserts;
    },
    async stop(): Promise<void> {
      await Promise.all(clients.map((client) => client.close()));
      await cluster.kill();
    },
  };
}

async function compareInserts(before: string): Promise<string[][]> {
  const servers = [await insertingServer(), await insertingServer(checkoutOf(before))] as const;
  const sides = [
    ['subject', servers[0]],
    ['baseline', servers[1]],
    ['control', servers[1]],
  ] as const;
  const results: string[][] = [];
  for (const count of [1, 16]) {
    const measured: Round[] = [];
    // The first two rounds warm the servers up.
    for (let round = -2; round < rounds; round++) {
      const times = { subject: 0, baseline: 0, control: 0 };
      for (const [side, server] of round % 2 === 0 ? sides : sides.toReversed())
        times[side] = await server.latencyMs(count);
      if (round >= 0) measured.push(times);
    }
    results.push(rowOf(`latency of an INSERT, ${count} at once`, before, measured));
  }
  await Promise.all(servers.map((server) => server.stop()));
  return results;
}

/** Compares the server's CPU time for a query that needs an SQL thread with one that does not. */
async function compareTrips(): Promise<string[][]> {
  const flags = ['--extension', extension, '--engine', 'sqlite-full', '--busy-poll', '0'];
  const server = await startDaemon({ directory: directoryUntilExit(), flags });
  const client = await connect({ servers: [server.address], database: 'd', connections: 8 });
  const cpuMsOf = async (sql: string): Promise<number> => {
    const [count, beforeUs] = [2000, preciseCpuTimeUs(server.processId)];
    let sent = 0;
    const queryAll = async (): Promise<void> => {
      while (sent < count) await client.query(sql, [`word${sent++ % 1000}`]);
    };
    await Promise.all(Array.from({ length: 8 }, queryAll));
    return (preciseCpuTimeUs(server.processId) - beforeUs) / 1000 / count;
  };
  const compare = async (sql: string, baseline: string): Promise<Round[]> => {
    const measured: Round[] = [];
    while (measured.length <= rounds) {
      const times = { baseline: await cpuMsOf(baseline), subject: await cpuMsOf(sql) };
      measured.push({ ...times, control: await cpuMsOf(baseline) });
    }
    // The first round warms the server up.
    return measured.slice(1);
  };
  try {
    for (const table of ['TABLE t (v PRIMARY KEY)', ...[4, 5].map(ftsTable)])
      await client.run(`CREATE ${table}`);
    for (const name of ['t', 'f4', 'f5'])
      await client.run(`${counting(1000)} INSERT INTO ${name} SELECT 'word' || (x - 1) FROM c`);
    const lookup = (call: string): string => `SELECT rowid FROM t WHERE v = ${call}(?)`;
    const match = (name: string): string => `SELECT rowid FROM ${name} WHERE ${name} MATCH ?`;
    const calling = await compare(lookup('slug'), lookup('trim'));
    return [
      rowOf('a lookup with a JavaScript function', '`trim()`', calling),
      rowOf('an FTS4 match', 'FTS5', await compare(match('f4'), match('f5'))),
    ];
  } finally {
    await client.close();
    await server.kill();
  }
}

function ftsTable(version: number): string {
  return `VIRTUAL TABLE f${version} USING fts${version}(v)`;
}

/** Sums may differ in their last digits between versions of SQLite. */
function firstValues(rows: readonly object[]): unknown[] {
  return rows
    .map((row) => Object.values(row)[0])
    .map((value) => (/bigint|number/.test(typeof value) ? Number(value).toPrecision(10) : value));
}

function rowOf(title: string, baseline: string, measured: readonly Round[]): string[] {
  const ratio = (run: keyof Round): string => {
    const { max, median, min } = spreadOf(measured.map((round) => round[run] / round.baseline));
    return `${median.toFixed(2)} (${min.toFixed(2)}-${max.toFixed(2)})`;
  };
  const { median } = spreadOf(measured.map(({ subject }) => subject));
  return [title, `${number(median)} ms`, baseline, ratio('subject'), ratio('control')];
}

const goals: Readonly<Record<string, () => Promise<string[][]>>> = {
  async engine() {
    const [full, usual] = [await ours('sqlite-full', tables), await ours('sqlite-wasm', tables)];
    return Object.entries(queries).map(([title, sql]) =>
      rowOf(`\`sqlite-full\`: ${title}`, 'the default engine', measure(sql, full, usual)),
    );
  },
  async functions() {
    const [usual, reference] = [await ours('sqlite-wasm', tables), native(tables)];
    return Object.entries(calls).map(([title, sql]) =>
      rowOf(title, '`node:sqlite`', measure(sql, usual, reference)),
    );
  },
  async vectors() {
    const measured = measure(search, await ours('sqlite-full', vectors), native(vectors));
    return [rowOf('the ten nearest vectors', 'native sqlite-vec', measured)];
  },
  trips: compareTrips,
  inserts: async () => (values.before === undefined ? [] : compareInserts(values.before)),
};

if (process.getBuiltinModule('node:sqlite') === undefined) {
  execFileSync(commandOf(shippedNode()), [...process.execArgv, ...process.argv.slice(1)], {
    stdio: 'inherit',
  });
} else {
  // The servers take `node` from the PATH.
  const { env } = process;
  env.PATH = `${dirname(process.execPath)}${delimiter}${env.PATH}`;
  const results = [['workload', 'time', 'baseline', 'relative time', 'control']];
  for (const name of positionals.length > 0 ? positionals : Object.keys(goals)) {
    const goal = goals[name];
    if (goal === undefined) throw new Error(`${name} is none of ${Object.keys(goals)}`);
    results.push(...(await goal()));
  }
  process.stdout.write(`Node.js ${process.versions.node}, ${rows} rows\n\n${table(results)}`);
}
