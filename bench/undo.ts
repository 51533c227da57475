/**
 * Measures undo on the shop, with three servers and an archive.
 *
 * `bulk` undoes one statement beside eight writers, first on a tenth of the orders and then on all.
 * `writes` compares the write rate with that of another commit, and with a second cluster of this
 * checkout, which shows the noise.
 *
 * Usage: node --import=tsx bench/undo.ts bulk [--orders N] [--mistakes delete@N,update@N,...]
 *        node --import=tsx bench/undo.ts writes --before COMMIT [--orders N] [--rounds N] [--seconds N]
 */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs, promisify } from 'node:util';
import { connect } from '../src/client/database.ts';
import { program } from '../test/support/daemon.ts';
import { spreadOf } from './lib/comparison/report.ts';
import { number, table } from './lib/comparison/table.ts';
import { surroundingsFor } from './lib/machine/surroundings.ts';
import { shopFile, shopSize } from './lib/shop/database.ts';
import { cellOf, type ShopCell } from './lib/shop/workloads.ts';
import { checkoutOf, ourKind } from './lib/systems/kinds.ts';
import { ThreeServers } from './lib/systems/three-servers.ts';
import { buildLoad, runLoad } from './lib/traffic/load.ts';

const writerCount = 8;
const writerPauseMs = 50;
const warmUpMs = 4000;

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    before: { type: 'string' },
    orders: { type: 'string', default: '1000000' },
    mistakes: { type: 'string' },
    rounds: { type: 'string', default: '6' },
    seconds: { type: 'string', default: '2' },
  },
});
const size = shopSize(Number(values.orders), 0);
const results = join(import.meta.dirname, 'results');
mkdirSync(results, { recursive: true });
const directory = mkdtempSync(join(results, 'undo-'));
const clusters: ThreeServers[] = [];
try {
  if (positionals[0] === 'bulk') await measureBulk();
  else if (positionals[0] === 'writes' && values.before) await measureWrites(values.before);
  else throw new Error('pass "bulk", or "writes --before COMMIT"');
} finally {
  await Promise.all(clusters.map((cluster) => cluster.stop()));
  rmSync(directory, { recursive: true, force: true });
}

interface Shop {
  readonly addresses: string[];
  readonly archive: string;
}

async function startShop(checkout?: string): Promise<Shop> {
  const archive = mkdtempSync(join(directory, 'archive-'));
  const surroundings = await surroundingsFor({ networkDelayMs: 0, syncDelayMs: 0 }, directory);
  const cluster = await ThreeServers.start(ourKind({ archive, checkout }), surroundings);
  clusters.push(cluster);
  const servers = ['--servers', cluster.addresses.join()];
  await dqlited('import', 'bench', shopFile(results, size), '--skip-check', ...servers);
  await dqlited('backup', 'snapshot', ...servers);
  return { addresses: cluster.addresses, archive };
}

/** Runs a command, which leaves its resource usage in the file `usage`. */
async function dqlited(...args: string[]): Promise<{ stdout: string; stderr: string }> {
  const preload = join(import.meta.dirname, '../test/undo/resource-usage.cjs');
  return promisify(execFile)(process.execPath, ['--require', preload, program, ...args], {
    cwd: directory,
  });
}

async function measureBulk(): Promise<void> {
  const tenth = Math.floor(size.orders / 10);
  const mistakes = values.mistakes ?? `delete@${tenth},update@${tenth},delete@${size.orders}`;
  const shop = await startShop();
  const rows = [['mistake', 'undo, s', 'its CPU, s', 'its memory, MiB', 'longest write, s']];
  for (const mistake of mistakes.split(',')) {
    const [kind = '', count] = mistake.split('@');
    rows.push([mistake, ...(await undoOnce(shop, kind, Number(count))).map(number)]);
    process.stderr.write(`${rows.at(-1)?.join('  ')}\n`);
  }
  process.stdout.write(`${table(rows)}\n`);
}

async function undoOnce(
  { addresses, archive }: Shop,
  kind: string,
  count: number,
): Promise<number[]> {
  const servers = ['--servers', addresses.join()];
  const sql = async (text: string): Promise<string> =>
    (await dqlited('sql', ...servers, '--timeout', '1h', 'bench', text)).stdout;
  const sum = 'SELECT count(*), sum(total) FROM orders';
  const expected = await sql(sum);
  const filters = ['--since', new Date().toISOString(), '--table', 'orders', '--json'];
  const statement = kind === 'update' ? 'UPDATE orders SET total = -1' : 'DELETE FROM orders';
  await sql(count < size.orders ? `${statement} WHERE id <= ${count}` : statement);
  let listed = '';
  while (listed === '')
    listed = (await dqlited('history', 'bench', '--from', archive, ...filters)).stdout;
  const stopWriters = startWriters(addresses);
  const startedAt = performance.now();
  const undoing = dqlited(
    'undo',
    'bench',
    JSON.parse(listed).id,
    '--from',
    archive,
    ...servers,
    '--yes',
  );
  process.stderr.write((await undoing.finally(stopWriters)).stderr);
  const seconds = (performance.now() - startedAt) / 1000;
  const usage: NodeJS.ResourceUsage = JSON.parse(readFileSync(join(directory, 'usage'), 'utf8'));
  if ((await sql(sum)) !== expected) throw new Error('the orders were not restored');
  const cpuSeconds = (usage.userCPUTime + usage.systemCPUTime) / 1e6;
  return [seconds, cpuSeconds, usage.maxRSS / 1024, (await stopWriters()) / 1000];
}

/** Returns a function that stops the writers, and yields the milliseconds of the longest write. */
function startWriters(servers: string[]): () => Promise<number> {
  let [isStopped, longestMs] = [false, 0];
  const writers = Array.from({ length: writerCount }, async (_, at) => {
    const database = await connect({
      servers,
      database: 'bench',
      connections: 1,
      timeoutMs: 3_600_000,
    });
    await database.exec('PRAGMA busy_timeout = 3600000');
    for (; !isStopped; await pause(writerPauseMs)) {
      const startedAt = performance.now();
      await database.exec('UPDATE customers SET region = region + 1 WHERE id = ?', [at + 1]);
      longestMs = Math.max(longestMs, performance.now() - startedAt);
    }
    await database.close();
  });
  return async () => {
    isStopped = true;
    await Promise.all(writers);
    return longestMs;
  };
}

async function measureWrites(before: string): Promise<void> {
  buildLoad();
  const shops = [await startShop(), await startShop(checkoutOf(before)), await startShop()];
  const rows = [['workload', 'per second', `relative to ${before}`, 'relative to the control']];
  for (const cell of ['insert@64', 'update@64'].map(cellOf)) {
    for (const shop of shops) await rateOf(shop, cell, warmUpMs);
    const rates = shops.map((): number[] => []);
    for (let round = 0; round < Number(values.rounds); round++) {
      for (const turn of shops.keys()) {
        const at = (round + turn) % shops.length;
        rates[at]?.push(await rateOf(shops[at] as Shop, cell, 1000 * Number(values.seconds)));
      }
    }
    const [ours = [], ...others] = rates;
    const ratios = others.map((theirs) => {
      const { max, median, min } = spreadOf(ours.map((rate, at) => rate / (theirs[at] ?? 0)));
      return `${median.toFixed(2)} (${min.toFixed(2)}-${max.toFixed(2)})`;
    });
    rows.push([cell.name, number(spreadOf(ours).median), ...ratios]);
  }
  process.stdout.write(`${table(rows)}\n`);
}

async function rateOf({ addresses }: Shop, cell: ShopCell, durationMs: number): Promise<number> {
  const environment = {
    LOAD_ORDERS: String(size.orders),
    LOAD_CUSTOMERS: String(size.customers),
    LOAD_RATE: '0',
  };
  const { errors, operations, seconds } = await runLoad(
    { addresses, environment },
    cell,
    durationMs,
  );
  if (operations === 0) throw new Error(`${cell.name}: ${JSON.stringify(errors)}`);
  return operations / seconds;
}
