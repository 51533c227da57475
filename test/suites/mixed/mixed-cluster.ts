import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Test } from 'tap';
import { convertToC } from '../../../src/admin/offline/conversion.ts';
import { Database } from '../../../src/client/database.ts';
import type { Role } from '../../../src/protocol/log.ts';
import { ClientError } from '../../../src/wire/client-error.ts';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { daemonCommand } from '../../support/daemon.ts';
import { isFree } from '../../support/ports.ts';
import {
  type ServerCommand,
  type ServerProcess,
  startServer,
} from '../../support/server-process.ts';
import { noDiskHandover } from '../../support/test-cluster.ts';
import { cNodeCommand } from '../interop/c-node.ts';

/** The program that a server runs: the C library or dqlited. */
export type Kind = 'C' | 'dqlited';

/** One server of the cluster. `process` changes when the server restarts. */
export interface Member {
  readonly id: bigint;
  kind: Kind;
  readonly port: number;
  readonly address: string;
  readonly directory: string;
  process: ServerProcess;
}

export interface MixedOptions {
  /** Each server takes the next free port, starting from this one. */
  readonly firstPort: number;
  /**
   * The number of log entries between snapshots, 20 by default. A server that misses more entries
   * than this needs a snapshot to catch up.
   */
  readonly snapshotEvery?: number;
  /** Overrides the default timing with an election timeout of 15 times this network latency. */
  readonly latencyMs?: number;
  /** Puts server N into failure domain N - 1. Otherwise all servers are in domain 0. */
  readonly apart?: boolean;
  /** Extra flags for `dqlited start`. */
  readonly flags?: readonly string[];
}

const deadlineMs = 30_000;
const attemptMs = 5000;
const pauseMs = 30;

/**
 * A cluster of C and dqlited servers, each in its own process. The test assigns the roles, since C
 * servers do not. Methods that change the cluster retry until they succeed.
 */
export class MixedCluster {
  readonly members: Member[] = [];
  readonly directory: string;
  readonly #options: MixedOptions;
  readonly #databases = new Map<string, Database>();
  #nextPort: number;
  #nextId = 1n;

  private constructor(directory: string, options: MixedOptions) {
    this.directory = directory;
    this.#options = options;
    this.#nextPort = options.firstPort;
  }

  /**
   * Creates a cluster with no servers. Its processes and files are cleaned up when the test ends.
   */
  static async create(t: Test, options: MixedOptions): Promise<MixedCluster> {
    const directory = await mkdtemp(join(tmpdir(), 'dqlited-mixed-'));
    const cluster = new MixedCluster(directory, options);
    t.teardown(async () => {
      for (const database of cluster.#databases.values()) database.close();
      await Promise.all(cluster.members.map((member) => member.process.kill()));
      await rm(directory, { recursive: true, force: true });
    });
    return cluster;
  }

  /**
   * Starts a server. The first one bootstraps the cluster; the others are added to it and get
   * `role`.
   */
  async add(kind: Kind, role: Role = 'voter'): Promise<Member> {
    const first = this.members.length === 0;
    const member = await this.start(kind);
    if (first) return member;
    await this.change(
      (cluster, signal) => cluster.add(member.id, member.address, signal),
      member.id,
    );
    await this.assign(member, role);
    return member;
  }

  /** Starts a server with an empty directory, without adding it to the cluster. */
  async start(kind: Kind): Promise<Member> {
    const id = this.#nextId++;
    const port = await this.#freePort();
    const directory = join(this.directory, String(id));
    await mkdir(directory);
    const details = { id, kind, port, directory, address: `127.0.0.1:${port}` };
    const process = await startServer(this.#commandOf(details));
    const member = { ...details, process };
    this.members.push(member);
    return member;
  }

  /**
   * Restarts a stopped server on its existing directory, with either the same program or the other
   * one.
   */
  async restart(member: Member, kind = member.kind): Promise<void> {
    if (kind === 'C' && member.kind !== 'C') await convertToC(member.directory);
    member.kind = kind;
    member.process = await startServer(this.#commandOf(member));
  }

  /** Describes the servers that have exited unexpectedly. */
  losses(): string[] {
    return this.members
      .filter(({ process }) => !process.running)
      .map(({ id, kind, process }) => {
        return `server ${id} (${kind}) ${process.ending}: ${process.log().slice(-1000)}`;
      });
  }

  /** Assigns a role to a server, and waits until the configuration reflects it. */
  async assign(member: Member, role: Role): Promise<void> {
    const hasRole = async () => (await this.roles()).get(member.id) === role;
    if (await hasRole()) return;
    await this.#until(`server ${member.id} is ${role}`, async () => {
      await this.#cluster()
        .assign(member.id, role, AbortSignal.timeout(deadlineMs))
        .catch(ignoreRefusal);
      return hasRole();
    });
  }

  /** Removes a server from the cluster, and kills its process. */
  async remove(member: Member): Promise<void> {
    await this.#until(`server ${member.id} is removed`, async () => {
      await this.#cluster().remove(member.id, AbortSignal.timeout(attemptMs)).catch(ignoreRefusal);
      return !(await this.roles()).has(member.id);
    });
    await member.process.kill();
    this.members.splice(this.members.indexOf(member), 1);
  }

  /** Returns each member's role by id, in configuration order. */
  async roles(): Promise<Map<bigint, Role>> {
    let roles = new Map<bigint, Role>();
    await this.#until('the leader knows the members', async () => {
      const { members } = await this.#cluster().members(AbortSignal.timeout(attemptMs));
      roles = new Map(members.map(({ id, role }) => [id, role]));
      return true;
    });
    return roles;
  }

  /** Returns the current leader. */
  async leader(): Promise<Member> {
    let found: Member | undefined;
    await this.#until('there is a leader', async () => {
      const address = await this.#cluster().leader(AbortSignal.timeout(attemptMs));
      found = this.members.find((member) => member.address === address);
      return found !== undefined;
    });
    if (found === undefined) throw new Error('no leader');
    return found;
  }

  /** Transfers leadership to a server. */
  async lead(member: Member): Promise<void> {
    await this.#until(`server ${member.id} leads`, async () => {
      if ((await this.leader()) === member) return true;
      const signal = AbortSignal.timeout(attemptMs);
      await this.#cluster().transfer(member.id, signal).catch(ignoreRefusal);
      return (await this.leader()) === member;
    });
  }

  /** Retries a statement until it succeeds, so it may be executed more than once. */
  async exec(
    database: string,
    sql: string,
    parameters: readonly (string | number | Buffer)[] = [],
  ): Promise<void> {
    const client = this.#database(database);
    await this.#until(sql, async () => {
      await client.exec(sql, parameters, { timeoutMs: attemptMs });
      return true;
    });
  }

  /** Retries a transaction until it succeeds, so it may be executed more than once. */
  async transaction(database: string, statements: readonly string[]): Promise<void> {
    const client = this.#database(database);
    await this.#until(statements.join('; '), async () => {
      await client.transaction(
        async (transaction) => {
          for (const sql of statements) await transaction.exec(sql);
        },
        { timeoutMs: attemptMs },
      );
      return true;
    });
  }

  /** Retries a request until server `id` is a member. */
  async change(
    request: (cluster: Cluster, signal: AbortSignal) => Promise<void>,
    id: bigint,
  ): Promise<void> {
    await this.#until(`server ${id} is a member`, async () => {
      await request(this.#cluster(), AbortSignal.timeout(attemptMs)).catch(ignoreRefusal);
      return (await this.roles()).has(id);
    });
  }

  #database(name: string): Database {
    const known = this.#databases.get(name);
    if (known !== undefined) return known;
    const servers = this.members.map(({ address }) => address);
    const database = new Database({ servers, database: name, connections: 1 });
    this.#databases.set(name, database);
    return database;
  }

  #cluster(): Cluster {
    const running = this.members.filter((member) => member.process.running);
    return new Cluster(running.map(({ address }) => address));
  }

  /** Retries `attempt` until it returns true. A client error counts as false. */
  async #until(goal: string, attempt: () => Promise<boolean>): Promise<void> {
    const deadline = performance.now() + deadlineMs;
    let reason: unknown;
    do {
      try {
        if (await attempt()) return;
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        reason = error;
      }
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    } while (performance.now() < deadline);
    const logs = this.members.map(({ id, kind, process }) => {
      return `--- server ${id} (${kind}), ${process.ending}\n${process.log().slice(-4000)}`;
    });
    throw new Error(`did not happen in time: ${goal} (${String(reason)})\n${logs.join('\n')}`);
  }

  #commandOf(member: Omit<Member, 'process'>): ServerCommand {
    const { id, port, directory, kind } = member;
    const { snapshotEvery: every = 20, latencyMs, apart = false } = this.#options;
    const domain = apart ? Number(id) - 1 : 0;
    if (kind === 'C') {
      const options = [
        `threshold=${every}`,
        `trailing=${every}`,
        ...(latencyMs === undefined ? [] : [`latency=${latencyMs}`]),
        `domain=${domain}`,
      ];
      return cNodeCommand({ directory, port, id: Number(id), options });
    }
    const flags = [
      ...(latencyMs === undefined ? [] : ['--network-latency', String(latencyMs)]),
      '--no-role-management',
      ...noDiskHandover,
      ...['--failure-domain', String(domain)],
      ...['--snapshot-threshold', String(every), '--snapshot-trailing', String(every)],
      ...(id === 1n ? [] : ['--no-bootstrap']),
      ...(this.#options.flags ?? []),
    ];
    return daemonCommand({ directory, port, id: Number(id), flags });
  }

  async #freePort(): Promise<number> {
    while (!(await isFree(this.#nextPort))) this.#nextPort++;
    return this.#nextPort++;
  }
}

function ignoreRefusal(error: unknown): void {
  if (!(error instanceof ClientError)) throw error;
}
