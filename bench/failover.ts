/**
 * Measures how long writes stall when the leader of a three-server cluster is killed or paused, and
 * compares this with etcd.
 *
 * Usage: node --import=tsx bench/failover.ts [--rounds N] [--ours-only]
 */
import { tmpdir } from 'node:os';
import { parseArgs } from 'node:util';
import { surroundingsFor } from './lib/machine/surroundings.ts';
import { type Contestant, dqliteServers } from './lib/systems/contestant.ts';
import { etcd } from './lib/systems/etcd.ts';
import { ourKind } from './lib/systems/kinds.ts';
import {
  goClient,
  insert,
  ourClient,
  timeFailover,
  timeWrites,
  type Writer,
} from './lib/systems/leader-faults.ts';

/** Writes over HTTP to a follower, which forwards the requests to the leader. */
const httpAtFollower: Writer = ({ addresses }, leader, fault) => {
  const follower = addresses.find((address) => address !== leader);
  return timeWrites(async () => {
    const response = await fetch(`http://${follower}/app`, { method: 'POST', body: insert });
    const text = await response.text();
    if (!response.ok) throw new Error(text);
  }, fault);
};

async function report(contestant: Contestant, writers: Readonly<Record<string, Writer>>) {
  const surroundings = await surroundingsFor({ syncDelayMs: 0, networkDelayMs: 0 }, tmpdir());
  const cluster = await contestant.start(surroundings);
  try {
    for (const [client, writer] of Object.entries(writers)) {
      for (const fault of ['killed', 'stopped'] as const) {
        const times: number[] = [];
        for (let round = 0; round < Number(values.rounds); round++) {
          times.push(Math.round(await timeFailover(cluster, writer, fault)));
        }
        times.sort((a, b) => a - b);
        const figures = `${times[times.length >> 1]} ms (${times[0]}-${times.at(-1)})`;
        process.stdout.write(`${contestant.name}, ${client}, leader ${fault}: ${figures}\n`);
      }
    }
  } finally {
    await cluster.stop();
    await surroundings.close();
  }
}

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '9' }, 'ours-only': { type: 'boolean' } },
});
const other = values['ours-only'] ? undefined : etcd();
await report(dqliteServers('dqlited', ourKind({})), {
  'our client': ourClient,
  'HTTP at a follower': httpAtFollower,
});
if (other?.load !== undefined) await report(other, { 'Go client': goClient(other.load) });
