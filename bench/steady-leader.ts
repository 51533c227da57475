/**
 * Saturates three servers with default settings, and counts the elections. Exits with status 1 if
 * there are any.
 *
 * Usage: node --import=tsx bench/steady-leader.ts [--minutes N] [--round-trip-ms N]
 *
 * --round-trip-ms requires root, because it puts each server in a network namespace.
 */
import { tmpdir } from 'node:os';
import { parseArgs } from 'node:util';
import { surroundingsFor } from './lib/machine/surroundings.ts';
import { ourKind } from './lib/systems/kinds.ts';
import { ThreeServers } from './lib/systems/three-servers.ts';
import { buildLoad, prepareTables, runLoad } from './lib/traffic/load.ts';

/** These workloads run concurrently, with no pauses between requests. */
const loads = [
  { workload: 'insert', connections: 256 },
  { workload: 'update', connections: 64 },
  { workload: 'read', connections: 64 },
  { workload: 'range', connections: 16 },
];

/** Returns the highest term on any server. Every election increments it. */
async function termOf({ addresses }: ThreeServers): Promise<number> {
  const terms = addresses.map(async (address) => {
    const metrics = await (await fetch(`http://${address}/metrics`)).text();
    return Number(/^dqlited_raft_term\S* (\d+)$/m.exec(metrics)?.[1]);
  });
  return Math.max(...(await Promise.all(terms)));
}

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '10' },
    'round-trip-ms': { type: 'string', default: '0' },
  },
});
buildLoad();
const networkDelayMs = Number(values['round-trip-ms']) / 2;
const surroundings = await surroundingsFor({ syncDelayMs: 0, networkDelayMs }, tmpdir());
const cluster = await ThreeServers.start(ourKind({}), surroundings);
try {
  await prepareTables(cluster);
  const before = await termOf(cluster);
  await Promise.all(
    loads.map(async (load) => {
      const report = await runLoad(cluster, load, Number(values.minutes) * 60_000);
      const rate = Math.round(report.operations / report.seconds);
      const errors = JSON.stringify(report.errors);
      process.stdout.write(`${load.workload}@${load.connections}: ${rate} /s, errors ${errors}\n`);
    }),
  );
  const elections = (await termOf(cluster)) - before;
  process.stdout.write(`${elections} elections\n`);
  if (elections !== 0) process.exitCode = 1;
} finally {
  await cluster.stop();
  await surroundings.close();
}
