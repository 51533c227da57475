/**
 * Measures how long writes pause when the leader is killed, in a cluster of three dqlited servers and in one of three C
 * servers. The load comes from go-dqlite. Run it by hand, on an idle machine. These are the default settings:
 *
 *   ROUNDS=10 LATENCY_MS=50 CLIENTS=1 npx tsx test/multi-server/failover-comparison.ts
 *
 * Each figure is the time from kill -9 to the next acknowledged write. The default is one client, since C servers refuse some
 * writes of concurrent clients. At the end every acknowledged row must be there once.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { Cluster } from '../../src/admin/cluster.ts';
import { cNodeCommand, cNodeMissing } from '../interop/c-node.ts';
import { daemonCommand, directoryUntilExit } from '../support/daemon.ts';
import {
  lastingPort,
  type ServerCommand,
  type ServerProcess,
  startServer,
} from '../support/server-process.ts';
import { numberSetting } from '../support/settings.ts';
import { GoLoad, goLoadMissing } from './go-load.ts';
import { line, spread } from './print-figures.ts';

const rounds = numberSetting('ROUNDS', 10);
const latencyMs = numberSetting('LATENCY_MS', 50);
const clients = numberSetting('CLIENTS', 1);

type CommandOf = (id: number, port: number, directory: string) => ServerCommand;

const kinds: Readonly<Record<string, CommandOf>> = {
  dqlited: (id, port, directory) => {
    const flags = [
      '--no-role-management',
      '--network-latency',
      String(latencyMs),
      ...(id === 1 ? [] : ['--no-bootstrap']),
    ];
    return daemonCommand({ id, port, directory, flags });
  },
  'C server': (id, port, directory) =>
    cNodeCommand({ id, port, directory, options: [`latency=${latencyMs}`] }),
};

if (goLoadMissing !== undefined) throw new Error(goLoadMissing);
line(
  'election timeout',
  `${15 * latencyMs} ms; ${rounds} rounds each, ms from kill -9 to the next acknowledged write`,
);
for (const [name, commandOf] of Object.entries(kinds)) {
  const why = name === 'C server' ? cNodeMissing() : undefined;
  if (why !== undefined) {
    line(name, why);
    continue;
  }
  line(name, spread(await measure(commandOf)));
}

/** Starts a cluster of three voters, and measures the pauses. */
async function measure(commandOf: CommandOf): Promise<number[]> {
  const base = directoryUntilExit();
  const commands: ServerCommand[] = [];
  const servers: ServerProcess[] = [];
  try {
    for (const id of [1, 2, 3]) {
      const directory = join(base, String(id));
      await mkdir(directory);
      const command = commandOf(id, await lastingPort(), directory);
      commands.push(command);
      servers.push(await startServer(command));
      if (id > 1) await addVoter(servers, id);
    }
    return await killLeaders(commands, servers);
  } finally {
    for (const server of servers) await server.kill();
  }
}

/** Kills and restarts the leader in each round. @returns the pauses in milliseconds */
async function killLeaders(
  commands: readonly ServerCommand[],
  servers: ServerProcess[],
): Promise<number[]> {
  const addresses = servers.map(({ address }) => address);
  const load = await GoLoad.start(addresses, { clients });
  const pauses: number[] = [];
  for (let round = 0; round < rounds; round++) {
    await load.more(100);
    const at = addresses.indexOf(await new Cluster(addresses).leader());
    const killedAt = performance.now();
    await servers[at]?.kill();
    await load.more(100);
    pauses.push(load.longestPauseMs(killedAt));
    servers[at] = await startServer(commands[at] as ServerCommand);
    // Wait until all three servers follow one leader again.
    await new Promise((resolve) => setTimeout(resolve, 30 * latencyMs));
  }
  await load.stop();
  const { lost, doubled } = await load.check();
  const { acknowledged, failed } = load;
  line(
    '',
    `${acknowledged.length} acknowledged, ${lost.length} lost, ${doubled.length} doubled, ${failed.length} failed`,
  );
  for (const { error } of failed) line('failed', error.message);
  return pauses;
}

async function addVoter(servers: readonly ServerProcess[], id: number): Promise<void> {
  const cluster = new Cluster([servers[0]?.address ?? '']);
  await cluster.add(BigInt(id), servers[id - 1]?.address ?? '');
  for (;;) {
    const { members } = await cluster.members();
    if (members.find((member) => member.id === BigInt(id))?.role === 'voter') return;
    // dqlited may change the role by itself at the same time.
    await cluster.assign(BigInt(id), 'voter').catch(() => undefined);
  }
}
