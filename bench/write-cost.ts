/** Measures the CPU time of an insert in several builds, in paired rounds. See bench/README.md. */
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Command } from 'commander';
import { spreadOf } from './lib/comparison/report.ts';
import { number, table } from './lib/comparison/table.ts';
import { mainThreadCpuTimeUs, preciseCpuTimeUs } from './lib/machine/processes.ts';
import { surroundingsFor } from './lib/machine/surroundings.ts';
import { shopFile, shopSize } from './lib/shop/database.ts';
import { hardwareKinds } from './lib/shop/hardware.ts';
import { pairedRatio } from './lib/shop/report.ts';
import { checkoutOf, ourKind } from './lib/systems/kinds.ts';
import { ThreeServers } from './lib/systems/three-servers.ts';
import { buildLoad, runLoad } from './lib/traffic/load.ts';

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
const figures = { main: "leader's main thread, µs", all: 'all servers, µs', rate: 'per second' };
type Sample = Record<keyof typeof figures, number>;

const root = join(import.meta.dirname, '..');
const allCells = ['shop', 'chat'].flatMap((name) => [64, 8, 1].map((n) => `${name}-insert@${n}`));
const program = new Command('node --import=tsx bench/write-cost.ts')
  .argument('<checkouts...>', 'the commits or built checkouts to compare this checkout with')
  .option('--cells <cells...>', 'workloads of the load generator, with their clients', allCells)
  .option('--rounds <n>', 'the number of times to measure each cell', Number, 9)
  .option('--seconds <n>', 'the length of a round', Number, 0.6)
  .option('--warm-up-seconds <n>', 'how long each workload runs first', Number, 6)
  .option('--orders <n>', 'the size of the shop', Number, 200_000)
  .parse();
const { cells, orders, rounds, seconds, warmUpSeconds } = program.opts<
  { cells: string[] } & Record<'orders' | 'rounds' | 'seconds' | 'warmUpSeconds', number>
>();
const size = shopSize(orders, Math.floor(orders / 10));
const environment = { LOAD_ORDERS: String(size.orders), LOAD_CUSTOMERS: String(size.customers) };
const builds = [
  { name: 'this', checkout: root },
  ...program.args.map((one) => ({ name: basename(one), checkout: checkoutOf(one) })),
  { name: 'control', checkout: root },
];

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
  for (const { checkout } of builds) await startCluster(checkout, file);
  const rows: string[][] = [];
  const warm = new Set<string>();
  for (const cell of cells) {
    const [workload = '', clients] = cell.split('@');
    const run = (cluster: ThreeServers, forSeconds: number) =>
      measure(cluster, workload, Number(clients), forSeconds);
    for (const cluster of clusters)
      await run(cluster, warm.has(workload) ? seconds : warmUpSeconds);
    warm.add(workload);
    const samples = new Map(clusters.map((cluster) => [cluster, [] as Sample[]]));
    for (let round = 0; round < rounds; round++) {
      for (const cluster of round % 2 === 0 ? clusters : clusters.toReversed())
        samples.get(cluster)?.push(await run(cluster, seconds));
    }
    rows.push(...rowsOf(cell, [...samples.values()]));
    process.stderr.write(`measured ${cell}\n`);
  }
  const others = builds.slice(1).map(({ name }) => `this / ${name}`);
  process.stdout.write(table([['', '', 'this', ...others], ...rows]));
} finally {
  await Promise.all(clusters.map((cluster) => cluster.stop()));
  rmSync(base, { recursive: true, force: true });
}

async function startCluster(checkout: string, file: string): Promise<void> {
  const kind = ourKind({ checkout });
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
}

async function measure(
  cluster: ThreeServers,
  workload: string,
  connections: number,
  forSeconds: number,
): Promise<Sample> {
  const { addresses, servers } = cluster;
  const leader = servers[addresses.indexOf(await cluster.leader())];
  if (leader === undefined) throw new Error('the leader is not one of the servers');
  const usage = () => ({
    main: mainThreadCpuTimeUs(leader.processId),
    all: servers.reduce((sum, { processId }) => sum + preciseCpuTimeUs(processId), 0),
  });
  let before = usage();
  const [target, durationMs] = [{ addresses, environment }, Math.round(1000 * forSeconds)];
  const report = await runLoad(target, { workload, connections }, durationMs, () => {
    before = usage();
  });
  const [error] = Object.keys(report.errors);
  if (error !== undefined) throw new Error(`${workload}@${connections}: ${error}`);
  await pause(settleMs);
  const { all, main } = usage();
  const { operations } = report;
  return {
    main: (main - before.main) / operations,
    all: (all - before.all) / operations,
    rate: operations / report.seconds,
  };
}

/** Returns a row for each figure: this checkout's median, and its ratio to each other build. */
function rowsOf(cell: string, samples: readonly (readonly Sample[])[]): string[][] {
  return (Object.keys(figures) as (keyof Sample)[]).map((figure) => {
    const [own = [], ...others] = samples.map((all) => all.map((one) => one[figure]));
    const ratios = others.map((other) => pairedRatio(own, other));
    return [cell, figures[figure], number(spreadOf(own).median), ...ratios];
  });
}
