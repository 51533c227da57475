import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import { Cluster } from '../../src/wire/queries/cluster.ts';
import { lastingPort, type ServerProcess } from './server-process.ts';
import { TestCluster } from './test-cluster.ts';
import { until } from './until.ts';

/**
 * Servers that share one `--cluster` list, and differ only in their addresses. They choose their own
 * ids and may wait for each other, so tests refer to them by position instead of as `Node`s.
 */
export class Listed {
  readonly #cluster: TestCluster;
  readonly #ports: number[];
  readonly processes: (ServerProcess | undefined)[] = [];
  /** A module to preload into servers that start from now on. */
  preload: string | undefined;
  /** Extra flags for individual servers. */
  readonly ownFlags = new Map<number, readonly string[]>();
  /** The servers whose next starts confirm a move. */
  readonly #moved = new Set<number>();

  static async of(t: Test, count: number, flags: readonly string[] = []): Promise<Listed> {
    const ports = [];
    for (let at = 0; at < count; at++) ports.push(await lastingPort());
    return new Listed(await TestCluster.empty(t, ['--role-interval', '200', ...flags]), ports);
  }

  /** @param cluster an empty cluster, which starts the processes */
  constructor(cluster: TestCluster, ports: number[]) {
    this.#cluster = cluster;
    this.#ports = ports;
  }

  get addresses(): string[] {
    return this.#ports.map((port) => `127.0.0.1:${port}`);
  }

  /** Starts servers concurrently, and resolves once all of them are in a cluster. */
  async startAll(which = this.#ports.map((_, at) => at)): Promise<void> {
    await Promise.all(which.map((at) => this.start(at)));
  }

  /** Starts a server, and resolves once it is in a cluster. */
  async start(at: number): Promise<void> {
    await this.launch(at);
  }

  /**
   * Starts a server that may have to wait for the others. Resolves like `start`, or rejects if the
   * server is killed first.
   */
  launch(at: number): Promise<void> {
    const flags = ['--cluster', this.addresses.join(','), ...(this.ownFlags.get(at) ?? [])];
    if (this.#moved.has(at)) flags.push('--confirm-move', this.addresses[at] ?? '');
    const port = this.#ports[at] ?? 0;
    const directory = this.directory(at);
    const { preload } = this;
    const { server, ready } = this.#cluster.launch(
      { id: 'generated', directory, port, ...(preload && { preload }) },
      flags,
    );
    this.processes[at] = server;
    return ready;
  }

  async kill(at: number): Promise<void> {
    const process = this.processes[at];
    this.processes[at] = undefined;
    await process?.kill();
  }

  /**
   * Restarts a server at a new address with its existing data. The other servers' lists keep the
   * old address.
   */
  async move(at: number): Promise<void> {
    await this.kill(at);
    this.#ports[at] = await lastingPort();
    this.#moved.add(at);
    await this.start(at);
  }

  /** Kills all servers, and assigns them these ports. */
  async moveAll(ports: readonly number[]): Promise<void> {
    await Promise.all(this.#ports.map((_, at) => this.kill(at)));
    this.#ports.splice(0, this.#ports.length, ...ports);
    for (const at of this.#ports.keys()) this.#moved.add(at);
  }

  /** Kills a server and wipes its disk. */
  async lose(at: number): Promise<void> {
    await this.kill(at);
    await rm(this.directory(at), { recursive: true });
  }

  directory(at: number): string {
    return join(this.#cluster.base, String(at));
  }
}

/** Resolves once all members are voters and are following the log. */
export async function untilThreeVoters(servers: Listed) {
  const cluster = new Cluster(servers.addresses);
  let found = await cluster.members(AbortSignal.timeout(30_000));
  await until(
    async () => {
      const signal = AbortSignal.timeout(30_000);
      found = await cluster.members(signal);
      const logs = await cluster.logs(signal);
      const voters = found.members.filter(({ role }) => role === 'voter');
      return (
        voters.length === 3 && logs.length === 3 && logs.every(({ problem }) => problem === '')
      );
    },
    () => `three voters, not ${found.members.map(({ address, role }) => `${address} ${role}`)}`,
  );
  return found;
}
