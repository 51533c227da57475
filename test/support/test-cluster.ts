import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Test } from 'tap';
import { askControl } from '../../src/observe/control.ts';
import type { Status } from '../../src/observe/status.ts';
import { Cluster } from '../../src/wire/queries/cluster.ts';
import type { Dial } from '../../src/wire/socket.ts';
import { type DaemonOptions, daemonCommand, temporaryDirectory } from './daemon.ts';
import {
  lastingPort,
  launchServer,
  type ServerCommand,
  type ServerProcess,
} from './server-process.ts';
import { until } from './until.ts';

/**
 * Disables the slow-disk handover. All tests share one disk, so their load can make a leader's disk
 * look slow and cause a leader change that the test does not expect.
 */
export const noDiskHandover = ['--slow-disk-handover', '0'] as const;
const deadlineMs = 60_000;

/** The owner that cleans up after a cluster: a test, or a program's stand-in for one. */
export type Owner = Pick<Test, 'teardown'>;

/** Where a server runs. */
export type Place = Pick<DaemonOptions, 'directory' | 'id' | 'preload'> & { readonly port: number };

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
  /** Builds each server's command line. A test of C dqlite replaces it. */
  commandLine: (options: DaemonOptions & Place) => ServerCommand = daemonCommand;
  /** The directory that holds the servers' data directories. */
  readonly base: string;
  #lastId = 0;
  readonly #owner: Owner;
  readonly #flags: readonly string[];

  private constructor(owner: Owner, base: string, flags: readonly string[]) {
    this.#owner = owner;
    this.base = base;
    this.#flags = [...noDiskHandover, ...flags];
  }

  /**
   * Creates a cluster with no servers. Its processes and files are cleaned up when the test ends.
   */
  static async empty(t: Test, flags: readonly string[] = []): Promise<TestCluster> {
    return new TestCluster(t, await temporaryDirectory(t), flags);
  }

  /**
   * Creates a cluster with no servers for a program that has no test runner, such as a benchmark.
   * The servers run until `stop`, or until the program exits, and their files stay in `base`.
   */
  static in(base: string, flags: readonly string[] = []): TestCluster {
    return new TestCluster({ teardown: () => {} }, base, flags);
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

  /** The servers that have been neither stopped nor killed. */
  get running(): Node[] {
    return this.nodes.filter(({ process }) => process.running);
  }

  /** A client that lists and changes the members. */
  get members(): Cluster {
    return new Cluster(this.addresses, this.dial);
  }

  /** Starts another server, which joins the cluster unless it is the first. */
  async add(
    id = ++this.#lastId,
    more: readonly string[] = [],
    directory = join(this.base, String(id)),
  ): Promise<Node> {
    const joining = this.nodes.length === 0 ? [] : ['--join', this.addresses.join(',')];
    const place = { directory, id, port: await lastingPort() };
    const { server, ready } = this.#spawn(place, [...joining, ...more]);
    await ready;
    const node = { id, address: server.address, directory, process: server };
    this.nodes.push(node);
    this.#owner.teardown(() => node.process.kill());
    return node;
  }

  /** Restarts a stopped server with its existing directory. */
  async start(node: Node, more: readonly string[] = []): Promise<void> {
    const { server, ready } = this.#spawn(placeOf(node), more);
    await ready;
    node.process = server;
  }

  /**
   * Starts a process with the cluster's flags, without waiting for it or listing it in `nodes`.
   * `ready` rejects if the process exits first.
   */
  launch(place: Place, more: readonly string[] = []): ReturnType<typeof launchServer> {
    const launched = this.#spawn(place, more);
    this.#owner.teardown(() => launched.server.kill());
    return launched;
  }

  #spawn(place: Place, more: readonly string[] = []): ReturnType<typeof launchServer> {
    const program = this.command === undefined ? {} : { command: this.command };
    const flags = [...this.#flags, ...more];
    return launchServer(this.commandLine({ ...place, ...program, flags }));
  }

  /** Starts a stopped server, and kills it after `afterMs`, even if it is not ready yet. */
  async startAndKill(node: Node, afterMs: number): Promise<void> {
    const { server, ready } = this.#spawn(placeOf(node));
    ready.catch(() => {});
    await pause(afterMs);
    await server.kill();
  }

  /** Kills servers simultaneously. */
  async kill(nodes: readonly Node[] = this.nodes): Promise<void> {
    await Promise.all(nodes.map(({ process }) => process.kill()));
  }

  /** Stops all servers gracefully. */
  async stop(): Promise<void> {
    await Promise.all(this.nodes.map(({ process }) => process.stop()));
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
    return askControl(node.directory, 'status', 10_000, { limit: 1000 });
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

function placeOf({ directory, id, process }: Node): Place {
  return { directory, id, port: process.port };
}
