import { join } from 'node:path';
import type { Test } from 'tap';
import type { Dial } from '../../packages/client/src/socket.ts';
import { Cluster } from '../../src/admin/cluster.ts';
import { askControl } from '../../src/observe/control.ts';
import type { Status } from '../../src/observe/status.ts';
import { startDaemon, temporaryDirectory } from './daemon.ts';
import { lastingPort, type ServerProcess } from './server-process.ts';
import { until } from './until.ts';

/**
 * Disables the slow-disk handover. All tests share one disk, so their load can make a leader's disk
 * look slow and cause a leader change that the test does not expect.
 */
export const noDiskHandover = ['--slow-disk-handover', '0'] as const;
const deadlineMs = 60_000;

/** One server of a cluster. `process` changes when the server restarts. */
export interface Node {
  readonly id: number;
  readonly address: string;
  readonly directory: string;
  process: ServerProcess;
}

/**
 * A cluster of daemons, each in its own process. They run with the default settings, except for
 * `noDiskHandover`. A test should override the election timing only if that is its subject.
 */
export class TestCluster {
  readonly nodes: Node[] = [];
  /**
   * The function with which the `members` client opens connections, for example with TLS. If
   * undefined, the client connects without TLS.
   */
  dial: Dial | undefined;
  /** The `dqlited` executable for servers started from now on. Defaults to this checkout's. */
  command: string | undefined;
  readonly #base: string;
  #lastId = 0;
  readonly #t: Test;
  readonly #flags: readonly string[];

  private constructor(t: Test, base: string, flags: readonly string[]) {
    this.#t = t;
    this.#base = base;
    this.#flags = [...noDiskHandover, ...flags];
  }

  /**
   * Creates a cluster with no servers. Its processes and files are cleaned up when the test ends.
   */
  static async empty(t: Test, flags: readonly string[] = []): Promise<TestCluster> {
    return new TestCluster(t, await temporaryDirectory(t), flags);
  }

  /**
   * Starts a cluster of `count` servers. Resolves once three of them are voters, or all of them if
   * there are fewer.
   */
  static async of(
    t: Test,
    count: number,
    flags: readonly string[] = [],
    dial?: Dial,
  ): Promise<TestCluster> {
    const cluster = await TestCluster.empty(t, flags);
    cluster.dial = dial;
    await cluster.populate(count);
    return cluster;
  }

  /** Starts `count` servers in an empty cluster, and waits until up to three of them are voters. */
  async populate(count: number): Promise<void> {
    for (let i = 0; i < count; i++) await this.add();
    await this.untilRoles({ voter: Math.min(count, 3) });
    // The leader lists a voter before that server has received its promotion.
    await this.untilApplied(this.nodes.slice(0, 3));
  }

  get addresses(): string[] {
    return this.nodes.map(({ address }) => address);
  }

  /** A client that lists and changes the members. */
  get members(): Cluster {
    return new Cluster(this.addresses, this.dial);
  }

  /** Starts another server, which joins the cluster unless it is the first. */
  async add(
    id = ++this.#lastId,
    more: readonly string[] = [],
    directory = join(this.#base, String(id)),
  ): Promise<Node> {
    const joining = this.nodes.length === 0 ? [] : ['--join', this.addresses.join(',')];
    const flags = [...this.#flags, ...joining, ...more];
    const port = await lastingPort();
    const process = await startDaemon({ directory, id, flags, port, ...this.#program });
    const node = { id, address: process.address, directory, process };
    this.nodes.push(node);
    this.#t.teardown(() => node.process.kill());
    return node;
  }

  /** Restarts a stopped server with its existing directory. */
  async start(node: Node, more: readonly string[] = []): Promise<void> {
    const { directory, id, process } = node;
    const flags = [...this.#flags, ...more];
    const { port } = process;
    node.process = await startDaemon({ directory, id, flags, port, ...this.#program });
  }

  get #program(): { command?: string } {
    return this.command === undefined ? {} : { command: this.command };
  }

  /** Stops a server that was removed from the cluster, and starts a new one. */
  async replace(node: Node): Promise<Node> {
    await node.process.stop();
    this.nodes.splice(this.nodes.indexOf(node), 1);
    return this.add();
  }

  async leader(): Promise<Node> {
    return this.at(await this.members.leader(AbortSignal.timeout(deadlineMs)));
  }

  /** Returns the server at `address`. */
  at(address: string): Node {
    const node = this.nodes.find((candidate) => candidate.address === address);
    if (node === undefined) throw new Error(`no server at ${address}`);
    return node;
  }

  status(node: Node): Promise<Status> {
    return askControl(node.directory, 'status', 10_000);
  }

  /** Waits until each role has exactly the given number of members. */
  async untilRoles(wanted: Readonly<Record<string, number>>): Promise<void> {
    let roles: string[] = [];
    const signal = AbortSignal.timeout(deadlineMs);
    await until(
      async () => {
        roles = (await this.members.members(signal)).members.map(({ role }) => role);
        return Object.entries(wanted).every(
          ([role, count]) => roles.filter((one) => one === role).length === count,
        );
      },
      () => `roles ${JSON.stringify(wanted)}, not ${roles}`,
    );
  }

  /** Waits until all servers have applied the last log entry. */
  async untilApplied(nodes: readonly Node[] = this.nodes): Promise<void> {
    await until(
      async () => {
        const all = await Promise.all(nodes.map((node) => this.status(node)));
        const last = Math.max(...all.map(({ lastIndex }) => lastIndex));
        return all.every(({ appliedIndex }) => appliedIndex === last);
      },
      () => 'every server has applied the newest entry',
    );
  }
}
