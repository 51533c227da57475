import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { type ConnectOptions, connect, type Database } from '../client/index.ts';
import type { ServerSettings } from '../embedded/index.ts';
import { ClusterDirectory } from './cluster-directory.ts';
import { freePorts } from './free-ports.ts';
import { TestServer } from './test-server.ts';

/** Roles are assigned sooner than by default, so that a test waits less for its cluster. */
const defaultSettings: ServerSettings = { roleInterval: 200 };

/** The polling interval of `leader`. */
const pollMs = 5;
/**
 * How long to wait for a leader. An election takes less than a second, but the machine may be busy.
 */
const electionTimeoutMs = 30_000;

/**
 * Starts a cluster for an application's tests, and resolves once it has elected a leader. The
 * servers are real. They run on threads of this process and listen on free local ports.
 * @param size the number of servers
 * @param settings applied to every server (see `startServer`)
 */
export async function startTestCluster(
  size = 3,
  settings: Omit<ServerSettings, 'address' | 'cluster' | 'dataDir'> = {},
): Promise<TestCluster> {
  const cluster = new TestCluster(await freePorts(size), { ...defaultSettings, ...settings });
  try {
    await Promise.all(cluster.servers.map((server) => server.start()));
    await cluster.leader();
    return cluster;
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}

/**
 * A cluster of real servers, in which a test can kill servers, partition the network and advance
 * the clock.
 */
export class TestCluster {
  readonly servers: readonly TestServer[];
  readonly #directory = new ClusterDirectory();
  readonly #clockMovedMs = new SharedArrayBuffer(Float64Array.BYTES_PER_ELEMENT);
  /** The partition matrix: `#cuts[i][j]` is 1 while servers i and j cannot reach each other. */
  readonly #cuts: readonly Uint8Array[];

  /** @internal */
  constructor(ports: readonly number[], settings: ServerSettings) {
    const addresses = ports.map((port) => `127.0.0.1:${port}`);
    const cuts = ports.map(() => new SharedArrayBuffer(ports.length));
    this.#cuts = cuts.map((cut) => new Uint8Array(cut));
    this.servers = addresses.map((address, i) => {
      const dataDir = join(this.#directory.path, String(i + 1));
      const controls = {
        network: { ports, cut: cuts[i] as SharedArrayBuffer },
        clockMovedMs: this.#clockMovedMs,
      };
      return new TestServer(address, { ...settings, cluster: addresses, dataDir }, controls);
    });
  }

  /** The addresses of all servers, for the `servers` option of `connect`. */
  get addresses(): string[] {
    return this.servers.map(({ address }) => address);
  }

  /** Opens a database in the cluster. */
  connect(
    database: string,
    options: Omit<ConnectOptions, 'servers' | 'database'> = {},
  ): Promise<Database> {
    return connect({ servers: this.addresses, database, ...options });
  }

  /**
   * Returns the leader, waiting for an election to finish if necessary.
   * @throws Error if there is no leader after 30 seconds
   */
  async leader(): Promise<TestServer> {
    for (const end = performance.now() + electionTimeoutMs; performance.now() < end; ) {
      const leader = this.servers.find((server) => server.isLeader && this.#hasMajority(server));
      if (leader !== undefined) return leader;
      await pause(pollMs);
    }
    throw new Error(
      'there is no leader: more than half of the servers must be running and able to reach each other',
    );
  }

  /** Kills a server immediately, like `kill -9`. */
  async kill(server: TestServer): Promise<void> {
    await server.kill();
  }

  /** Restarts a killed server with its data intact. */
  async restart(server: TestServer): Promise<void> {
    await server.start();
  }

  /**
   * Partitions the given servers from the rest. Clients can still reach every server. Partitions
   * accumulate until `heal` is called.
   */
  partition(...servers: readonly TestServer[]): void {
    for (const [i, one] of this.servers.entries()) {
      for (const [j, other] of this.servers.entries()) {
        const isCut = servers.includes(one) !== servers.includes(other);
        if (isCut) this.#cuts[i]?.fill(1, j, j + 1);
      }
    }
  }

  /** Removes all partitions. */
  heal(): void {
    for (const cut of this.#cuts) cut.fill(0);
  }

  /**
   * Advances the time that SQL sees on all servers, for example in `datetime('now')`. Returns
   * immediately, and does not affect timers.
   */
  advanceClock(ms: number): void {
    const moved = new Float64Array(this.#clockMovedMs);
    moved[0] = (moved[0] ?? 0) + ms;
  }

  /** Stops all servers and deletes their data. */
  async stop(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.kill()));
    this.#directory.remove();
  }

  /**
   * Reports whether a server can reach a quorum. A leader that has lost its quorum takes a moment
   * to notice.
   */
  #hasMajority(server: TestServer): boolean {
    const cuts = this.#cuts[this.servers.indexOf(server)];
    const reached = this.servers.filter(({ isRunning }, i) => isRunning && cuts?.[i] === 0);
    return reached.length > this.servers.length / 2;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }
}
