/**
 * Measures what a relay costs go-dqlite with 16 connections, and whether direct clients pay for the
 * feature: `node --import=tsx bench/relay.ts --before COMMIT`.
 */
import { parseArgs } from 'node:util';
import { directoryUntilExit } from '../test/support/daemon.ts';
import { titles, type Workload } from './lib/comparison/cells.ts';
import { spreadOf } from './lib/comparison/report.ts';
import { surroundingsFor } from './lib/machine/surroundings.ts';
import { checkoutOf, type Kind, ourKind } from './lib/systems/kinds.ts';
import { ThreeServers } from './lib/systems/three-servers.ts';
import { buildLoad, prepareTables, runLoad } from './lib/traffic/load.ts';

const { values: options } = parseArgs({
  options: {
    /** A commit or checkout without relays. The default is release 0.5.0. */
    before: { type: 'string', default: '2687cade' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '3' },
  },
});

const ours = ourKind({});
/** Each server names itself, so that no load balancer competes with the servers for the CPUs. */
const relaying: Kind = {
  ...ours,
  commandOf(place) {
    const command = ours.commandOf(place);
    return {
      ...command,
      args: [...command.args, '--client-address', `${place.host}:${place.port}`],
    };
  },
};
const kinds = {
  direct: ours,
  relayed: relaying,
  before: ourKind({ checkout: checkoutOf(options.before) }),
  control: ours,
};
type Name = keyof typeof kinds;

async function rateOf(name: Name, cluster: ThreeServers, workload: Workload): Promise<number> {
  const leader = await cluster.leader();
  const followers = cluster.addresses.filter((address) => address !== leader);
  const addresses = name === 'relayed' ? followers.slice(0, 1) : [leader];
  const durationMs = 1000 * Number(options.seconds);
  const report = await runLoad({ addresses }, { workload, connections: 16 }, durationMs);
  if (Object.keys(report.errors).length > 0 || (await cluster.leader()) !== leader)
    throw new Error(`${name}: errors or a new leader: ${JSON.stringify(report.errors)}`);
  return report.operations / report.seconds;
}

function summary(values: readonly number[], digits: number): string {
  const { max, median, min } = spreadOf(values);
  return `${median.toFixed(digits)} (${min.toFixed(digits)} to ${max.toFixed(digits)})`;
}

const print = (line: string): void => void process.stdout.write(`${line}\n`);

buildLoad();
const parent = directoryUntilExit();
const clusters: [Name, ThreeServers][] = [];
try {
  for (const [name, kind] of Object.entries(kinds) as [Name, Kind][]) {
    const surroundings = await surroundingsFor({ syncDelayMs: 0, networkDelayMs: 0 }, parent);
    const cluster = await ThreeServers.start(kind, surroundings);
    clusters.push([name, cluster]);
    await prepareTables({ addresses: [await cluster.leader()] });
  }
  print('| workload | direct, per second | relayed / direct | direct / before | control |');
  print('|---|---:|---:|---:|---:|');
  for (const workload of ['read', 'insert'] as const) {
    const rounds: Record<Name, number>[] = [];
    // Round 0 is the warm-up.
    for (let round = 0; round <= Number(options.rounds); round++) {
      const rates = { direct: 0, relayed: 0, before: 0, control: 0 };
      for (const [name, cluster] of clusters.reverse())
        rates[name] = await rateOf(name, cluster, workload);
      if (round > 0) rounds.push(rates);
    }
    const ratio = (of: Name, to: Name): string =>
      summary(
        rounds.map((rates) => rates[of] / rates[to]),
        2,
      );
    const direct = summary(
      rounds.map((rates) => rates.direct),
      0,
    );
    const ratios = [
      ratio('relayed', 'direct'),
      ratio('direct', 'before'),
      ratio('control', 'direct'),
    ];
    print(`| ${titles[workload]} | ${direct} | ${ratios.join(' | ')} |`);
  }
} finally {
  for (const [, cluster] of clusters) await cluster.stop();
}
