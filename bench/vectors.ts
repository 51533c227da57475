/**
 * The nearest 10 of many vectors, on one server and with native sqlite-vec, in turns. Fails when they find different rows.
 *
 *   node --import=tsx bench/vectors.ts PYTHON [ROWS]    PYTHON has the packages apsw and sqlite-vec
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { connect } from '../packages/client/src/index.ts';
import { directoryUntilExit, program, startDaemon } from '../test/support/daemon.ts';

const [python = 'python3', rows = '100000'] = process.argv.slice(2);
const DIMENSIONS = 384;
const ROUNDS = { warmUp: 5, measured: 11 } as const;

const searches = {
  vector_distance_cos: 'SELECT rowid AS id FROM t ORDER BY vector_distance_cos(v, ?) LIMIT 10',
  vector_top_k: "SELECT id FROM vector_top_k('near', ?, 10)",
} as const;

const directory = directoryUntilExit();
const file = join(directory, 'vectors.db');
const script = join(import.meta.dirname, 'vectors.py');
const wanted = execFileSync(python, [script, 'make', file, rows, String(DIMENSIONS)], {
  encoding: 'utf8',
}).trim();
const server = await startDaemon({ directory: join(directory, 'data') });
const native = spawn(python, [script, 'search', file, wanted], {
  stdio: ['pipe', 'pipe', 'inherit'],
});
const nativeLines = createInterface({ input: native.stdout });
try {
  execFileSync(program, ['import', '--servers', server.address, 'vectors', file], {
    stdio: 'ignore',
  });
  const database = await connect(`dqlite://${server.address}/vectors`);
  await database.exec('CREATE INDEX near ON t (libsql_vector_idx(v))');
  for (const [name, sql] of Object.entries(searches)) {
    const pairs: { readonly ownMs: number; readonly nativeMs: number }[] = [];
    for (let round = -ROUNDS.warmUp; round < ROUNDS.measured; round++) {
      const start = performance.now();
      const found = await database.query(sql, [Buffer.from(wanted, 'hex')]).all();
      const ownMs = performance.now() - start;
      native.stdin.write('\n');
      const [nativeMs, ...ids] = String((await once(nativeLines, 'line'))[0]).split(' ');
      if (found.map(({ id }) => id).join() !== ids.join())
        throw new Error(`${name} has found other rows than ${ids}`);
      if (round >= 0) pairs.push({ ownMs, nativeMs: Number(nativeMs) });
    }
    const own = summary(
      pairs.map(({ ownMs }) => ownMs),
      0,
    );
    const other = summary(
      pairs.map(({ nativeMs }) => nativeMs),
      0,
    );
    const ratio = summary(
      pairs.map(({ nativeMs, ownMs }) => ownMs / nativeMs),
      2,
    );
    process.stdout.write(
      `${name}: ${own} ms, sqlite-vec ${other} ms, ratio ${ratio}, the same rows\n`,
    );
  }
  await database.close();
} finally {
  native.stdin.end();
  await server.kill();
}

/** The median, and the range. */
function summary(values: readonly number[], digits: number): string {
  const sorted = values.toSorted((a, b) => a - b).map((value) => value.toFixed(digits));
  return `${sorted[sorted.length >> 1]} (${sorted[0]} to ${sorted.at(-1)})`;
}
