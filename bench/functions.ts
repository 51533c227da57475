/**
 * Measures a second client's latency for SELECT 1 while a statement makes 1000 worst-case calls to
 * each added SQL function. Fails if any response takes 100 ms or more.
 *
 *   node --import=tsx bench/functions.ts [FUNCTION...]
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { costlyCalls, costlySchema, thousandCalls } from '../test/sql-extensions/costly-calls.ts';
import { directoryUntilExit, startDaemon } from '../test/support/daemon.ts';
import { SqlConnection, WireFailure } from '../test/support/sql-connection.ts';

const limitMs = 100;
/**
 * The server's statement timeout. Without one, many of the benchmark's statements would run for
 * minutes.
 */
const statementTimeoutMs = 1000;
const pauseMs = 2;

const names = process.argv.slice(2);
const chosen = costlyCalls.filter(({ name }) => names.length === 0 || names.includes(name));
if (chosen.length === 0) throw new Error(`no such function: ${names.join(', ')}`);

const flags = ['--statement-timeout', String(statementTimeoutMs)];
const server = await startDaemon({ directory: directoryUntilExit(), flags });
try {
  const heavy = await SqlConnection.open(server.port, 'heavy');
  const light = await SqlConnection.open(server.port, 'light');
  for (const sql of costlySchema) await heavy.exec(sql);
  let worstMs = 0;
  for (const costly of chosen) {
    await heavy.exec(`DELETE FROM input; INSERT INTO input VALUES (${costly.input})`);
    const start = performance.now();
    const statement = outcomeOf(heavy.query(thousandCalls(costly)));
    const waitsMs = await probe(light, statement);
    const longestMs = Math.max(...waitsMs);
    worstMs = Math.max(worstMs, longestMs);
    const columns = [
      `${costly.name}, ${costly.what}`.padEnd(42),
      `${longestMs.toFixed(1).padStart(6)} ms at most in ${String(waitsMs.length).padStart(3)} probes;`,
      `${await statement} after ${Math.round(performance.now() - start)} ms`,
    ];
    process.stdout.write(`${columns.join(' ')}\n`);
  }
  process.stdout.write(`longest SELECT 1: ${worstMs.toFixed(1)} ms\n`);
  if (worstMs >= limitMs) process.exitCode = 1;
  heavy.close();
  light.close();
} finally {
  await server.kill();
}

/**
 * Waits for the statement and describes how it ended. Any error other than the timeout aborts the
 * benchmark, because it means that the function calls were not made.
 */
async function outcomeOf(statement: Promise<unknown>): Promise<string> {
  try {
    await statement;
    return 'finished';
  } catch (error) {
    if (error instanceof WireFailure && error.message.includes('--statement-timeout')) {
      return 'timed out';
    }
    throw error;
  }
}

/** Repeats SELECT 1 until the statement finishes, and returns the latencies. */
async function probe(connection: SqlConnection, statement: Promise<unknown>): Promise<number[]> {
  const waitsMs: number[] = [];
  let hasEnded = false;
  const end = (): void => {
    hasEnded = true;
  };
  statement.then(end, end);
  while (!hasEnded) {
    const start = performance.now();
    await connection.query('SELECT 1');
    waitsMs.push(performance.now() - start);
    await sleep(pauseMs);
  }
  return waitsMs;
}
