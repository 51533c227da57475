import { execFileSync } from 'node:child_process';
import {
  lastingPort,
  type ServerCommand,
  type ServerProcess,
  startServer,
} from '../test/support/server-process.ts';
import type { Kind } from './kinds.ts';
import type { Surroundings } from './surroundings.ts';
import { ThreeServers } from './three-servers.ts';

/** Three servers that run. */
export interface RunningCluster {
  readonly addresses: readonly string[];
  /** See `Kind`. */
  readonly certificates?: string | undefined;
  /** What starts each server, also again on its data. */
  readonly commands: readonly ServerCommand[];
  readonly servers: ServerProcess[];
  leader(): Promise<string>;
  stop(): Promise<void>;
}

/** A kind of cluster that the overview measures. */
export interface Contestant {
  readonly name: string;
  /** The load program; undefined: the one for dqlite's protocol. */
  readonly load?: string;
  start(surroundings: Surroundings): Promise<RunningCluster>;
  /** Makes a database of an SQLite file. Undefined: it has no way for this. */
  readonly importFile?: (cluster: RunningCluster, file: string) => Promise<unknown>;
}

/** Servers that speak dqlite's protocol. */
export function dqliteServers(name: string, kind: Kind): Contestant {
  return { name, start: (surroundings) => ThreeServers.start(kind, surroundings) };
}

/** A server of a cluster that has an address for clients, and one for the other servers. */
export interface Member {
  readonly id: number;
  readonly directory: string;
  readonly port: number;
  readonly peerAddress: string;
}

/** Three servers that do not run yet. */
export function threeMembers(surroundings: Surroundings): Promise<Member[]> {
  return Promise.all(
    [1, 2, 3].map(async (id) => ({
      id,
      directory: await surroundings.newDirectory(id),
      port: await lastingPort(),
      peerAddress: `127.0.0.1:${await lastingPort()}`,
    })),
  );
}

/** Starts servers that wait for each other before they serve. @param load the load program, which finds their leader */
export async function startTogether(
  commands: readonly ServerCommand[],
  load: string,
): Promise<RunningCluster> {
  const servers = await Promise.all(commands.map(startServer));
  const addresses = servers.map(({ address }) => address);
  return {
    addresses,
    commands,
    servers,
    leader: async () =>
      execFileSync(load, ['leader', addresses.join()], { encoding: 'utf8' }).trim(),
    stop: async () => void (await Promise.all(servers.map((one) => one.stop()))),
  };
}
