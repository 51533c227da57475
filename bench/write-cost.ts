/** Measures the CPU time of an insert in several builds, in lockstep. See bench/README.md. */
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Command } from 'commander';
import { spreadOf } from './lib/comparison/report.ts';
import { number, table } from './lib/comparison/table.ts';
import { cpuTimeUs, mainThreadCpuTimeUs } from './lib/machine/processes.ts';
import { surroundingsFor } from './lib/machine/surroundings.ts';
import { extensionFor, mechanisms } from './lib/mechanisms/list.ts';
import { buildVariant } from './lib/mechanisms/variant.ts';
import { shopFile, shopSize } from './lib/shop/database.ts';
import { hardwareKinds } from './lib/shop/hardware.ts';
import { checkoutOf, ourKind } from './lib/systems/kinds.ts';
import { ThreeServers } from './lib/systems/three-servers.ts';
import { buildLoad, prepareTables, startBatchLoad } from './lib/traffic/load.ts';

/** Unlike an order, a message has a foreign key and fires a trigger. See load/chat.go. */
const chatTables = `CREATE TABLE rooms (id INTEGER PRIMARY KEY, name TEXT, latest INT);
  CREATE TABLE messages (id INTEGER PRIMARY KEY AUTOINCREMENT, room INT NOT NULL REFERENCES rooms,
    sent TEXT DEFAULT CURRENT_TIMESTAMP, body TEXT);
  CREATE INDEX by_room ON messages (room);
  INSERT INTO rooms SELECT value, 'room ' || value, NULL FROM generate_series(1, 2000);
  INSERT INTO messages (room, body)
    SELECT 1 + abs(random() % 2000), hex(randomblob(100)) FROM generate_series(1, 50000);
  CREATE TRIGGER posted AFTER INSERT ON messages
    BEGIN UPDATE rooms SET latest = new.id WHERE id = new.room; END;`;

/** Followers apply entries up to 100 ms late. */
const settleMs = 120;
const figures = {
  main: "leader's main thread, µs",
  all: 'all servers, µs',
  latency: 'median latency, µs',
};
type Sample = Record<keyof typeof figures, number>;

const root = join(import.meta.dirname, '..');
const allCells = ['shop', 'chat'].flatMap((name) => [64, 8, 1].map((n) => `${name}-insert@${n}`));
const program = new Command('node --import=tsx bench/write-cost.ts')
  .argument('<builds...>', 'commits, built checkouts, or optimizations to turn off')
  .option('--cells <cells...>', 'workloads of the load generator, with their clients', allCells)
  .option('--batches <n>', 'the number of batches in each cell', Number, 40)
  .option(
    '--warm-up-batches <n>',
    'the number of batches that each workload runs first',
    Number,
    16,
  )
  .option('--orders <n>', 'the size of the shop', Number, 200_000)
  .option('--profile <directory>', "write CPU profiles of the control's servers")
  .parse();
const { batches, cells, orders, profile, warmUpBatches } = program.opts<
  { cells: string[]; profile?: string } & Record<'batches' | 'orders' | 'warmUpBatches', number>
>();
const size = shopSize(orders, Math.floor(orders / 10));
const environment = { LOAD_ORDERS: String(size.orders), LOAD_CUSTOMERS: String(size.customers) };
const names = ['this', ...program.args, 'control'];

buildLoad();
const { setUpOrExit } = await import(join(root, 'scripts/setup.mjs'));
await setUpOrExit();
const results = join(root, 'bench/results');
mkdirSync(results, { recursive: true });
const base = mkdtempSync(join(results, 'write-cost-'));
const clusters: ThreeServers[] = [];
try {
  const file = join(base, 'bench.db');
  copyFileSync(shopFile(results, size), file);
  execFileSync('sqlite3', [file, chatTables]);
  const checkouts = [root];
  for (const name of program.args) checkouts.push(await build(name));
  for (const checkout of checkouts) await startCluster(checkout, file);
  await startCluster(root, file, profile && resolve(profile));
  const rows: string[][] = [];
  const warm = new Set<string>();
  for (const cell of cells) {
    const [workload = '', clients] = cell.split('@');
    const warmUp = warm.has(workload) ? Math.ceil(warmUpBatches / 8) : warmUpBatches;
    warm.add(workload);
    rows.push(...rowsOf(cell, await measure(workload, Number(clients), warmUp)));
    process.stderr.write(`measured ${cell}\n`);
  }
  const others = names.slice(1).map((name) => `this / ${basename(name)}`);
  process.stdout.write(table([['', '', 'this', ...others], ...rows]));
} finally {
  await Promise.all(clusters.map((cluster) => cluster.stop()));
  rmSync(base, { recursive: true, force: true });
}

async function build(name: string): Promise<string> {
  const mechanism = mechanisms[name];
  if (mechanism === undefined) return checkoutOf(name);
  await buildVariant(join(base, name), mechanism.off);
  return join(base, name);
}

async function startCluster(checkout: string, file: string, profile?: string): Promise<void> {
  const kind = ourKind({ checkout, profile, extension: extensionFor(cells) });
  const commandOf: typeof kind.commandOf = (place) => {
    const command = kind.commandOf(place);
    // Busy polling would count idle time as CPU time.
    return { ...command, environment: { ...command.environment, DQLITED_BUSY_POLL: '0' } };
  };
  const surroundings = await surroundingsFor(hardwareKinds.loopback, base);
  const cluster = await ThreeServers.start({ ...kind, commandOf }, surroundings);
  clusters.push(cluster);
  const args = ['import', '--servers', cluster.addresses.join(), 'bench', file];
  execFileSync(join(checkout, 'bin/dqlited'), [...args, '--yes', '--skip-check'], {
    stdio: 'pipe',
  });
  await prepareTables(cluster);
}

/**
 * Gives all clusters the same batches at the same time, so that they all feel each change in the
 * machine's speed. Returns a sample for each cluster.
 */
async function measure(workload: string, connections: number, warmUp: number): Promise<Sample[]> {
  // Fewer clients need longer for an operation.
  const batchSize = Math.round(150 * Math.sqrt(connections));
  const loads = clusters.map(({ addresses }) =>
    startBatchLoad({ addresses, environment }, { workload, connections }),
  );
  const runBatches = async (count: number) => {
    const reports = [];
    while (reports.length < count)
      reports.push(await Promise.all(loads.map((load) => load.run(batchSize))));
    await pause(settleMs);
    return { reports, usage: await Promise.all(clusters.map(usageOf)) };
  };
  try {
    const { usage: before } = await runBatches(warmUp);
    const { reports, usage } = await runBatches(batches);
    return usage.map(({ all, leader, main }, i) => {
      const start = before[i];
      if (start?.leader !== leader) throw new Error(`the leader of ${names[i]} changed`);
      return {
        main: (main - start.main) / (batches * batchSize),
        all: (all - start.all) / (batches * batchSize),
        latency: spreadOf(reports.map((batch) => batch[i]?.p50Us ?? Number.NaN)).median,
      };
    });
  } finally {
    for (const load of loads) load.close();
  }
}

async function usageOf(cluster: ThreeServers) {
  const { addresses, servers } = cluster;
  const leader = servers[addresses.indexOf(await cluster.leader())];
  if (leader === undefined) throw new Error('the leader is not one of the servers');
  const all = servers.reduce((sum, { processId }) => sum + cpuTimeUs(processId), 0);
  return { all, leader, main: mainThreadCpuTimeUs(leader.processId) };
}

/** Returns a row for each figure: this checkout's value, and its ratio to each other build. */
function rowsOf(cell: string, samples: readonly Sample[]): string[][] {
  return (Object.keys(figures) as (keyof Sample)[]).map((figure) => {
    const [own = Number.NaN, ...others] = samples.map((sample) => sample[figure]);
    return [cell, figures[figure], number(own), ...others.map((other) => (own / other).toFixed(2))];
  });
}
