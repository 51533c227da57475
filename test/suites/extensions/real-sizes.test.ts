// Plan: long, downloads

/**
 * Embeddings, full-text search and a C extension at the sizes of real applications. The servers
 * must agree with native SQLite through a kill of the leader and a restore.
 */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { dqlited } from '../../support/command-line.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { nodePackages } from '../interop/tools.ts';
import { build, needsCompiler } from './c-build.ts';
import { noNative, startNative } from './native.ts';
import { sessionOn } from './sessions.ts';

const vectors = numberSetting('REAL_VECTORS', { short: 40, full: 40, nightly: 50_000 });
const texts = numberSetting('REAL_TEXTS', { short: 400, full: 400, nightly: 100_000 });
const turns = numberSetting('REAL_C_TURNS', { short: 40, full: 40, nightly: 4000 });
const serverCount = numberSetting('REAL_SERVERS', { short: 1, full: 1, nightly: 3 });
const timeout = 14_400_000;
t.setTimeout(timeout);

const packages = nodePackages(join(import.meta.dirname, '../interop/http'));
const directory = await temporaryDirectory(t);
const random = seededRandom(testSeed);
const pick = <Item>(items: readonly Item[]): Item => items[random.int(0, items.length - 1)];
const textOf = (outcome): string => outcome.error ?? String(outcome.rows);

type Native = ReturnType<typeof startNative>;
type Server = { readonly address: string; readonly port: number };

/**
 * Calls `write` before and after the leader is killed, and then compares the results of `queries`
 * with those on the native file `path`, also in a copy that is restored from the archive.
 */
async function throughFaults(
  t: Test,
  { engine, native, path },
  write: (leader: Server, half: 0 | 1) => Promise<void>,
  queries: readonly string[],
): Promise<void> {
  const archive = await temporaryDirectory(t);
  const flags = ['--engine', engine, '--backup-to', archive, '--statement-timeout', '0'];
  const cluster = await TestCluster.of(t, serverCount, flags);
  const servers = ['--servers', cluster.addresses.join(), '--timeout', '1h'];
  const first = await cluster.leader();
  await write(first.process, 0);
  await first.process.kill();
  await cluster.start(first);
  await write((await cluster.leader()).process, 1);
  t.match(await dqlited(['backup', 'snapshot', ...servers]), { code: 0 });
  const restore = ['restore', '--from', archive, '--database', 'app', '--as', 'copy'];
  t.match(await dqlited([...restore, ...servers]), { code: 0 });
  for (const database of ['app', 'copy']) {
    const session = await sessionOn(t, (await cluster.leader()).process, database);
    for (const sql of [...queries, 'PRAGMA integrity_check']) {
      t.equal(
        await session.ask(sql),
        textOf(await native(path, sql)),
        `${database}: ${sql.slice(0, 80)}`,
      );
    }
  }
}

/** Returns a workload of embeddings, which @libsql/client writes. */
function embeddings(native: Native, path: string) {
  const { createClient } = createRequire(join(packages.command, 'x.js'))('@libsql/client/http');
  const sizes = [384, 1536];
  // Small whole numbers make the squared distances exact, in any order of addition.
  const vectorOf = (size: number) =>
    Buffer.from(new Float32Array(size).map(() => random.int(0, 99)).buffer);
  const write = async ({ address }: Server, half: number): Promise<void> => {
    const client = createClient({ url: `http://${address}/app/` });
    for (const size of sizes) {
      const create = `CREATE VIRTUAL TABLE IF NOT EXISTS e${size} USING vec0(v float[${size}])`;
      await Promise.all([client.execute(create), native(path, create)]);
      await native(path, 'BEGIN');
      for (let id = (half * vectors) / 2, end = id + vectors / 2; id < end; ) {
        const count = Math.min(pick([1, 1, 10, 200]), end - id);
        const rows = Array.from({ length: count }, () => [BigInt(++id), vectorOf(size)] as const);
        const insert = `INSERT INTO e${size} (rowid, v) VALUES`;
        const statements = rows.map((args) => ({ sql: `${insert} (?, ?)`, args }));
        await Promise.all([
          count === 1 ? client.execute(statements[0]) : client.batch(statements, 'write'),
          native(path, `${insert} ${rows.map(([key, v]) => `(${key}, x'${v.toString('hex')}')`)}`),
        ]);
      }
      await native(path, 'COMMIT');
    }
    client.close();
  };
  const queries = sizes.flatMap((size) => [
    `SELECT count(*), sum(rowid * unicode(hex(substr(v, 3 + 4 * (rowid % ${size}), 1)))) FROM e${size}`,
    ...[1, 2, 3].map(
      () =>
        `SELECT rowid, distance FROM e${size} WHERE v MATCH x'${vectorOf(size).toString('hex')}' AND k = 10`,
    ),
  ]);
  return { write, queries };
}

/** Returns a workload of natural and repetitive texts in FTS4 tables. */
function fullText(t: Test, native: Native, path: string) {
  // As in natural text, a word's frequency is inverse to its rank.
  const word = (): string => `w${Math.floor(20_000 ** (random.int(0, 9999) / 10_000))}`;
  const contents = {
    prose: () => Array.from({ length: random.int(3, 40) }, word).join(' '),
    logs: () => 'error '.repeat(10) + pick(['disk', 'net']),
  };
  const write = async (leader: Server): Promise<void> => {
    const session = await sessionOn(t, leader);
    const both = (sql: string) => Promise.all([session.exec(sql), native(path, sql)]);
    for (const [table, content] of Object.entries(contents)) {
      await both(`CREATE VIRTUAL TABLE IF NOT EXISTS ${table} USING fts4(body)`);
      for (let left = texts / 2; left > 0; ) {
        const count = Math.min(random.int(1, 10) === 1 ? 100 : 1, left);
        await both(
          `INSERT INTO ${table} VALUES ${Array.from({ length: count }, () => `('${content()}')`)}`,
        );
        left -= count;
      }
    }
  };
  const searches = {
    prose: ['w1', 'w7 w3', '"w1 w2"', 'w19*', 'w2 NOT w1'],
    logs: ['error', 'disk'],
  };
  const queries = Object.entries(searches).flatMap(([table, terms]) =>
    terms.map(
      (term) =>
        `SELECT count(*), sum(docid), sum(length(offsets)) FROM (SELECT docid, offsets(${table}) AS offsets FROM ${table} WHERE body MATCH '${term}' LIMIT -1 OFFSET 0)`,
    ),
  );
  return { write, queries };
}

const skip = noNative || packages.missing;

t.test('vectors and FTS4', { skip, timeout }, async (t) => {
  const [native, path] = [startNative(t), join(directory, 'full.db')];
  const workloads = [embeddings(native, path), fullText(t, native, path)];
  const write = async (leader: Server, half: number): Promise<void> => {
    for (const workload of workloads) await workload.write(leader, half);
  };
  const queries = workloads.flatMap((workload) => workload.queries);
  await throughFaults(t, { engine: 'sqlite-full', native, path }, write, queries);
  t.comment(`told: ${vectors} vectors of each size, and ${texts} texts of each kind`);
});

const noHeader = !existsSync('/usr/include/sqlite3ext.h') && 'no libsqlite3-dev';

t.test(
  'a C extension',
  { skip: noNative || needsCompiler.skip || noHeader, timeout },
  async (t) => {
    const [native, path] = [startNative(t), join(directory, 'c.db')];
    const source = join(import.meta.dirname, 'stateful.c');
    const [engine, library] = [join(directory, 'own.wasm'), join(directory, 'own.so')];
    t.match(build('--with', source, '--out', engine), { status: 0 });
    execFileSync('cc', ['-shared', '-fPIC', source, '-o', library]);
    const statement = (): string => {
      const [n, id] = [random.int(1, 999), random.int(1, 40)];
      return pick([
        `SELECT kept(${n})`,
        'SELECT kept(kept() + 1)',
        'SELECT max(kept()) FROM t, t u, t v',
        `INSERT INTO t VALUES (${id}, kept(kept() + 1))`,
        `UPDATE t SET n = n + kept() WHERE id % 5 = ${id % 5}`,
        `DELETE FROM t WHERE id = ${id}`,
        "SELECT careless('SELECT sum(n) FROM t'), careless('no SQL')",
        `SELECT careless('INSERT INTO t VALUES (${id}, ${n}) RETURNING n')`,
        `INSERT INTO log SELECT careless('UPDATE t SET id = ${id} WHERE id = ${n % 40} RETURNING n')`,
      ]);
    };
    let count = 0;
    const write = async (leader: Server, half: number): Promise<void> => {
      // Each spelling of the path has a connection of its own.
      const paths = [1, 2, 3].map((n) => `${directory}/${'./'.repeat(3 * half + n)}c.db`);
      const sessions = await Promise.all(paths.map(() => sessionOn(t, leader)));
      for (const one of paths) await native(one, `.load ${library}`);
      const schema = [
        'CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, n)',
        'CREATE TABLE IF NOT EXISTS log (n)',
        'CREATE TRIGGER IF NOT EXISTS r AFTER DELETE ON t BEGIN INSERT INTO log VALUES (kept()); END',
      ];
      const turn = (): string[] =>
        random.int(1, 3) === 1
          ? [
              pick(['BEGIN', 'BEGIN IMMEDIATE']),
              statement(),
              statement(),
              pick(['COMMIT', 'ROLLBACK']),
            ]
          : [statement()];
      for (const statements of [schema, ...Array.from({ length: turns / 2 }, turn)]) {
        const at = random.int(0, paths.length - 1);
        for (const sql of statements) {
          const got = await sessions[at].ask(sql).catch((error) => error.message);
          const expected = await native(paths[at], sql);
          count++;
          const isSame = expected.error ? got.endsWith(expected.error) : got === textOf(expected);
          if (!isSame)
            throw new Error(
              `in ${statements.join('; ')}, ${sql} gave ${got} instead of ${textOf(expected)}`,
            );
        }
      }
    };
    await throughFaults(t, { engine, native, path }, write, [
      'SELECT * FROM t',
      'SELECT * FROM log',
    ]);
    t.comment(`told: ${count} generated statements`);
  },
);
