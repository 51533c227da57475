import { execFileSync } from 'node:child_process';
import {
  lastingPort,
  type ServerCommand,
  type ServerProcess,
  startServer,
} from '../../../test/support/server-process.ts';
import type { Surroundings } from '../machine/surroundings.ts';
import type { Kind } from './kinds.ts';
import { ThreeServers } from './three-servers.ts';

/** A running three-server cluster. */
export interface RunningCluster {
  readonly addresses: readonly string[];
  /** A directory with `tls.crt`, `tls.key` and `ca.crt`. It is set if the cluster uses TLS. */
  readonly certificates?: string | undefined;
  /** The command that starts each server, or restarts it on its existing data. */
  readonly commands: readonly ServerCommand[];
  readonly servers: ServerProcess[];
  leader(): Promise<string>;
  stop(): Promise<void>;
}

/** A database system that a benchmark measures. */
export interface Contestant {
  readonly name: string;
  /**
   * The path of the program that generates load for this system. Defaults to the load generator
   * that speaks the dqlite protocol.
   */
  readonly load?: string;
  start(surroundings: Surroundings): Promise<RunningCluster>;
  /** Imports an SQLite file as a database. Undefined if the system cannot do this. */
  readonly importFile?: (cluster: RunningCluster, file: string) => Promise<unknown>;
}

/** Describes a system under test whose servers speak the dqlite protocol. */
export function dqliteServers(name: string, kind: Kind): Contestant {
  return { name, start: (surroundings) => ThreeServers.start(kind, surroundings) };
}

/** A cluster member with separate addresses for clients and peers. */
export interface Member {
  readonly id: number;
  readonly directory: string;
  readonly host: string;
  readonly port: number;
  readonly address: string;
  readonly peerAddress: string;
}

/** Allocates directories and ports for three servers, without starting them. */
export function threeMembers(surroundings: Surroundings): Promise<Member[]> {
  return Promise.all(
    [1, 2, 3].map(async (id) => {
      const directory = await surroundings.newDirectory(id);
      const [host, port] = [surroundings.hostOf(id), await lastingPort()];
      const peerAddress = `${host}:${await lastingPort()}`;
      return { id, directory, host, port, address: `${host}:${port}`, peerAddress };
    }),
  );
}

/**
 * Starts three servers concurrently, because they wait for each other before serving.
 * @param load the load generator, which is used to find the leader
 */
export async function startTogether(
  surroundings: Surroundings,
  commandOf: (member: Member, all: readonly Member[]) => ServerCommand,
  load: string,
): Promise<RunningCluster> {
  const members = await threeMembers(surroundings);
  const commands = members.map((one) => surroundings.inside(one.id, commandOf(one, members)));
  const servers = await Promise.all(commands.map(startServer));
  const addresses = members.map(({ address }) => address);
  return {
    addresses,
    commands,
    servers,
    leader: async () =>
      execFileSync(load, ['leader', addresses.join()], { encoding: 'utf8' }).trim(),
    stop: async () => void (await Promise.all(servers.map((one) => one.stop()))),
  };
}
