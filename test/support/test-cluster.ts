import { join } from 'node:path';
import type { Test } from 'tap';
import type { Dial } from '../../packages/client/src/socket.ts';
import { Cluster } from '../../src/admin/cluster.ts';
import { askControl } from '../../src/operations/observe/control.ts';
import type { Status } from '../../src/operations/observe/status.ts';
import { startDaemon, temporaryDirectory } from './daemon.ts';
import { lastingPort, type ServerProcess } from './server-process.ts';
import { numberSetting } from './settings.ts';
import { until } from './until.ts';

/** A fixed timing: a busy machine causes an election only when the leader gets no CPU time for 3 seconds. */
export const LATENCY_MS = numberSetting('LATENCY_MS', 200);
/** The election timeout with this latency. */
export const ELECTION_TIMEOUT_MS = 15 * LATENCY_MS;
const DEADLINE_MS = 60_000;

/** One server of a cluster. `process` changes when the server restarts. */
export interface Node {
  readonly id: number;
  readonly address: string;
  readonly directory: string;
  process: ServerProcess;
}

/** A cluster of daemons, each in its own process. */
export class TestCluster {
  readonly nodes: Node[] = [];
  /** How `members` connects. Undefined: in plain text. */
  dial: Dial | undefined;
  /** The `dqlited` program that later starts run. Undefined: the one of this checkout. */
  command: string | undefined;
  readonly #base: string;
  #lastId = 0;
  readonly #t: Test;
  readonly #flags: readonly string[];

  private constructor(t: Test, base: string, flags: readonly string[]) {
    this.#t = t;
    this.#base = base;
    this.#flags = ['--network-latency', String(LATENCY_MS), '--role-interval', '200', ...flags];
  }

  /** A cluster without servers. The end of the test removes its processes and files. */
  static async empty(t: Test, flags: readonly string[] = []): Promise<TestCluster> {
    return new TestCluster(t, await temporaryDirectory(t), flags);
  }

  /** A cluster of `count` servers. Resolves when three of them, or all of fewer, are voters. */
  static async of(
    t: Test,
    count: number,
    flags: readonly string[] = [],
    dial?: Dial,
  ): Promise<TestCluster> {
    const cluster = await TestCluster.empty(t, flags);
    cluster.dial = dial;
    for (let i = 0; i < count; i++) await cluster.add();
    await cluster.untilRoles({ voter: Math.min(count, 3) });
    return cluster;
  }

  get addresses(): string[] {
    return this.nodes.map(({ address }) => address);
  }

  /** A client that lists and changes the members. */
  get members(): Cluster {
    return new Cluster(this.addresses, this.dial);
  }

  /** Starts one more server. It joins the cluster, unless it is the first one. */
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

  /** Starts a stopped server again, on its directory. */
  async start(node: Node, more: readonly string[] = []): Promise<void> {
    const { directory, id, process } = node;
    const flags = [...this.#flags, ...more];
    const { port } = process;
    node.process = await startDaemon({ directory, id, flags, port, ...this.#program });
  }

  get #program(): { command?: string } {
    return this.command === undefined ? {} : { command: this.command };
  }

  /** Ends a server that was removed from the cluster, and starts a new one. */
  async replace(node: Node): Promise<Node> {
    await node.process.stop();
    this.nodes.splice(this.nodes.indexOf(node), 1);
    return this.add();
  }

  async leader(): Promise<Node> {
    return this.at(await this.members.leader(AbortSignal.timeout(DEADLINE_MS)));
  }

  /** The server at an address. */
  at(address: string): Node {
    const node = this.nodes.find((candidate) => candidate.address === address);
    if (node === undefined) throw new Error(`no server at ${address}`);
    return node;
  }

  status(node: Node): Promise<Status> {
    return askControl(node.directory, 'status', 10_000);
  }

  /** Waits until each role has exactly this number of members. */
  async untilRoles(wanted: Readonly<Record<string, number>>): Promise<void> {
    let roles: string[] = [];
    const signal = AbortSignal.timeout(DEADLINE_MS);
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

  /** Waits until all servers have applied the newest entry of the log. */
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
