import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { connect, type Database } from '../../../src/client/index.ts';
import { ClientError } from '../../../src/wire/client-error.ts';
import { numberSetting } from '../../support/settings.ts';
import { goProgram } from '../interop/tools.ts';

/** The result of a workload. */
export interface LoadReport {
  readonly acknowledged: number;
  /**
   * The number of writes that a C 1.11 server rejected during a leadership transfer, and that were
   * retried.
   */
  readonly repeated: number;
  /** Requests that failed. */
  readonly failed: readonly string[];
  /** Reads that did not see exactly the acknowledged rows. */
  readonly wrong: readonly string[];
}

/** A client that writes rows 1, 2, 3… to the table `load` in sequence, and reads them back. */
export interface Load {
  /** Returns the number of writes that have succeeded or failed so far. */
  writes(): number;
  /** Stops after the current request. */
  stop(): Promise<LoadReport>;
  /** Stops immediately. */
  kill(): void;
}

/** The pause of a workload between two writes. */
const pauseMs = numberSetting('MIGRATION_PAUSE_MS', { short: 40, full: 40, nightly: 5 });
const requestTimeoutMs = 60_000;
const readEvery = 10;
/** The error code with which a C 1.11 server rejects writes during a leadership transfer. */
const handingOver = 7;

/** Starts a workload that uses go-dqlite. Returns undefined if its program cannot be built. */
export async function startGoLoad(
  database: string,
  addresses: readonly string[],
): Promise<Load | undefined> {
  const program = goProgram(join(import.meta.dirname, '../interop/go/v3/load'));
  if (program.missing !== undefined) return undefined;
  const child = spawn(program.command, [database, addresses.join(','), `${pauseMs}ms`], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  process.once('exit', () => child.kill('SIGKILL'));
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  await lines.next();
  let writes = 0;
  const report = (async () => {
    for (; ; writes++) {
      const { value } = await lines.next();
      if (value !== 'wrote') return value;
    }
  })();
  return {
    writes: () => writes,
    async stop() {
      child.stdin.end();
      return JSON.parse(await report) as LoadReport;
    },
    kill: () => void child.kill('SIGKILL'),
  };
}

/** Starts a workload that uses this project's client. */
export async function startOwnLoad(database: string, servers: readonly string[]): Promise<Load> {
  const client = await connect({ servers, database, timeoutMs: requestTimeoutMs });
  await client.exec('CREATE TABLE load (n INTEGER PRIMARY KEY, at TEXT)');
  const stopping = new AbortController();
  let writes = 0;
  const running = run(client, stopping.signal, () => writes++);
  return {
    writes: () => writes,
    async stop() {
      stopping.abort();
      return running.finally(() => client.close());
    },
    kill() {
      stopping.abort();
      client.close();
    },
  };
}

async function run(
  client: Database,
  stopping: AbortSignal,
  onWrite: () => void,
): Promise<LoadReport> {
  const [failed, wrong]: [string[], string[]] = [[], []];
  let [acknowledged, repeated] = [0, 0];
  const read = async () => {
    const row = await client.query('SELECT count(*) AS n FROM load').first();
    if (Number(row?.n) !== acknowledged) wrong.push(`${row?.n} rows, ${acknowledged} acknowledged`);
  };
  const attempt = (what: string, request: () => Promise<unknown>) =>
    request().catch((error: unknown) => void failed.push(`${what}: ${error}`));
  for (let n = 1; !stopping.aborted; n++) {
    await attempt(`row ${n}`, async () => {
      repeated += await write(client, n);
      acknowledged++;
    });
    onWrite();
    if (n % readEvery === 0) await attempt('read', read);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
  await attempt('read', read);
  return { acknowledged, repeated, failed, wrong };
}

/**
 * Writes a row, and returns how many times a C dqlite 1.11 server rejected it. The client library
 * does not retry a write with an unknown outcome, so this function does, which is safe because the
 * write is idempotent.
 */
async function write(client: Database, n: number): Promise<number> {
  const sql = 'INSERT INTO load (n, at) VALUES (?, ?) ON CONFLICT DO NOTHING';
  for (let refusals = 0; ; ) {
    try {
      await client.exec(sql, [n, String(n)]);
      return refusals;
    } catch (error) {
      const isClientError = error instanceof ClientError;
      const isUnknown = isClientError && ['leadershipLost', 'connection'].includes(error.code);
      const isRefusal = isClientError && error.wire === handingOver;
      if (isRefusal) refusals++;
      else if (!isUnknown) throw error;
    }
  }
}
