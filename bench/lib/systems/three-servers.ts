import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { type Dial, dialWithNode } from '../../../src/wire/socket.ts';
import { dialWithTls } from '../../../src/wire/tls.ts';
import {
  lastingPort,
  type ServerCommand,
  type ServerProcess,
  startServer,
} from '../../../test/support/server-process.ts';
import type { Surroundings } from '../machine/surroundings.ts';
import type { Kind } from './kinds.ts';

const readyTimeoutMs = 30_000;
const askTimeoutMs = 5000;
const pauseMs = 50;

/** A three-server cluster of one kind, with fresh data directories. */
export class ThreeServers {
  readonly commands: ServerCommand[] = [];
  readonly servers: ServerProcess[] = [];
  readonly addresses: string[] = [];

  /** A directory with `tls.crt`, `tls.key` and `ca.crt`. It is set if the cluster uses TLS. */
  readonly certificates: string | undefined;
  readonly #dial: Dial | undefined;

  private constructor({ certificates }: Kind) {
    this.certificates = certificates;
    if (certificates === undefined) return;
    const text = (name: string) => readFileSync(join(certificates, name), 'utf8');
    const options = { cert: text('tls.crt'), key: text('tls.key'), ca: text('ca.crt') };
    this.#dial = dialWithTls(dialWithNode, options);
  }

  /** Starts the servers, and resolves once all of them are voters. */
  static async start(kind: Kind, surroundings: Surroundings): Promise<ThreeServers> {
    const all = new ThreeServers(kind);
    try {
      for (const id of [1, 2, 3]) await all.#add(kind, surroundings, id);
      await all.#untilVoters(kind);
      return all;
    } catch (error) {
      await all.stop();
      throw error;
    }
  }

  /** Returns the leader's address. */
  leader(): Promise<string> {
    return new Cluster(this.addresses, this.#dial).leader(AbortSignal.timeout(readyTimeoutMs));
  }

  async stop(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.stop()));
  }

  async #add(kind: Kind, surroundings: Surroundings, id: number): Promise<void> {
    const directory = await surroundings.newDirectory(id);
    const host = surroundings.hostOf(id);
    const port = await lastingPort();
    const plain = kind.commandOf({ id, host, port, directory, first: this.addresses[0] });
    const command = surroundings.inside(id, plain);
    this.commands.push(command);
    this.servers.push(await startServer(command));
    this.addresses.push(`${host}:${port}`);
  }

  /**
   * dqlited servers join and become voters automatically. C servers must be added and promoted
   * explicitly.
   */
  async #untilVoters(kind: Kind): Promise<void> {
    const cluster = new Cluster(this.addresses, this.#dial);
    const deadline = performance.now() + readyTimeoutMs;
    let reason: unknown = 'not all are voters';
    while (performance.now() < deadline) {
      try {
        const { members } = await cluster.members(AbortSignal.timeout(askTimeoutMs));
        if (members.filter(({ role }) => role === 'voter').length === 3) return;
        if (!kind.isOurs) await this.#makeVoter(cluster, members.length);
      } catch (error) {
        reason = error;
      }
      await pause(pauseMs);
    }
    throw new Error(`three servers of ${kind.name} did not start: ${String(reason)}`);
  }

  /**
   * Promotes the most recently added server to voter, and then adds the next server, if any.
   * `members` is the current number of cluster members, which is also the id of the newest one.
   */
  async #makeVoter(cluster: Cluster, members: number): Promise<void> {
    const signal = AbortSignal.timeout(askTimeoutMs);
    if (members > 1) await cluster.assign(BigInt(members), 'voter', signal).catch(() => {});
    const next = this.addresses[members];
    if (next !== undefined) await cluster.add(BigInt(members + 1), next, signal);
  }
}
