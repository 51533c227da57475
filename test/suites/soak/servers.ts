import { execFile } from 'node:child_process';
import { appendFileSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:https';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import {
  ClientError,
  type Cluster,
  connect,
  connectCluster,
  type Database,
} from '../../../src/client/index.ts';
import { askControl } from '../../../src/observe/control.ts';
import type { Status } from '../../../src/observe/status.ts';
import { settings } from '../../../src/settings/options.ts';
import { TestAuthority, type TestCertificate } from '../../support/certificates.ts';
import { program } from '../../support/daemon.ts';
import { Listed } from '../../support/listed.ts';
import { outside } from '../../support/outside.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { suspend } from '../../support/suspend.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { ask } from '../../support/web-client.ts';
import { peakMemoryOf } from './resources.ts';

export const faults = ['killed', 'frozen', 'loses its disk'] as const;
export type Fault = (typeof faults)[number];

/** A fault may fail a call, but it explains no error in SQL or in the protocol. */
export function isCausedByFault(error: unknown): error is ClientError {
  return error instanceof ClientError && !['refused', 'misuse', 'protocol'].includes(error.code);
}

/** How long the cluster may take to have three healthy voters again. */
const recoveryMinutes = 5;

/** One of the servers. `process` is undefined while it is down on purpose. */
export interface Server {
  readonly name: string;
  readonly directory: string;
  readonly process: ServerProcess | undefined;
}

/**
 * The faults, logs and clients of three `Listed` servers with TLS and an archive, and otherwise with
 * the default settings.
 */
export class Servers {
  readonly all: readonly Server[];
  readonly archive: string;
  /** The peak resident memory in MiB of each server's processes that have been killed. */
  readonly peakMemory = new Map<string, number>();
  readonly #listed: Listed;
  readonly #client: TestCertificate;
  readonly #logs: string;

  /** @param logs the directory that receives the log of each server */
  static async start(base: string, ports: readonly number[], logs: string): Promise<Servers> {
    const authority = await TestAuthority.create(join(base, 'certificates'));
    const archive = join(base, 'archive');
    // `TestCluster` turns the handover off, but the soak has the disk to itself.
    const handover = ['--slow-disk-handover', String(settings.slowDiskHandover.fallback)];
    const cluster = TestCluster.in(base, [...handover, '--backup-to', archive]);
    const listed = new Listed(cluster, [...ports]);
    const servers = new Servers(listed, archive, await authority.issue('client', false), logs);
    for (const [at, { name }] of servers.all.entries()) {
      listed.ownFlags.set(at, (await authority.issue(name, true)).flags);
      writeFileSync(join(logs, `${name}.log`), '');
    }
    await listed.startAll();
    await servers.untilHealthy();
    return servers;
  }

  private constructor(listed: Listed, archive: string, client: TestCertificate, logs: string) {
    this.all = listed.addresses.map((_, at) => ({
      name: `server-${at + 1}`,
      directory: listed.directory(at),
      get process() {
        return listed.processes[at];
      },
    }));
    this.archive = archive;
    this.#listed = listed;
    this.#client = client;
    this.#logs = logs;
  }

  /** The flags with which a command reaches the cluster. */
  get clientFlags(): string[] {
    return ['--servers', this.#listed.addresses.join(), ...this.#client.flags];
  }

  connect(database: string): Promise<Database> {
    return connect({ servers: this.#listed.addresses, database, tls: this.#client.texts });
  }

  connectCluster(): Promise<Cluster> {
    return connectCluster({ servers: this.#listed.addresses, tls: this.#client.texts });
  }

  /**
   * Runs SQL in each database, and returns each one's rows as lines of CSV. Over HTTP, a few
   * connections to the leader serve any number of databases.
   */
  async inEach(databases: readonly string[], sqlOf: (database: string) => string) {
    const statuses = await this.statuses();
    const { address } = statuses.find(({ state }) => state === 'leader') ?? statuses[0];
    const agent = new Agent({ ...this.#client.texts, keepAlive: true, maxSockets: 8 });
    const rowsOf = async (database: string): Promise<[string, string[]]> => {
      const url = `https://${address}/${database}?format=csv`;
      const { status, body } = await ask(url, { agent, body: sqlOf(database) });
      if (status !== 200) throw new Error(`${database} responded with ${status}: ${body}`);
      return [database, body.split(/\r?\n/).slice(1, -1)];
    };
    return new Map(await Promise.all(databases.map(rowsOf)).finally(() => agent.destroy()));
  }

  /** Runs a `dqlited` command, and rejects if it fails. */
  async command(...args: string[]): Promise<void> {
    await promisify(execFile)(...outside(program, args));
  }

  /** Returns the status of each server that answers. */
  async statuses(): Promise<Status[]> {
    const asked = this.all.map(({ directory }) => askControl(directory, 'status', 10_000));
    const results = await Promise.allSettled(asked);
    return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  }

  /** Applies a fault for a while, and resolves once the cluster is healthy again. */
  async suffer(server: Server, fault: Fault, durationMs: number): Promise<void> {
    if (fault === 'frozen') {
      suspend(server.process.processId);
      await sleep(durationMs);
      process.kill(server.process.processId, 'SIGCONT');
    } else {
      const at = this.all.indexOf(server);
      await this.#kill(server);
      if (fault === 'loses its disk') await this.#listed.lose(at);
      await sleep(durationMs);
      await this.#listed.start(at);
    }
    await this.untilHealthy();
  }

  /** Waits for three voters that have applied all that was committed when the wait began. */
  async untilHealthy(): Promise<void> {
    let statuses = await this.statuses();
    const committed = Math.max(...statuses.map(({ commitIndex }) => commitIndex));
    const isHealthy = ({ ready, role, appliedIndex, toleratedFailures, state }: Status): boolean =>
      ready &&
      role === 'voter' &&
      appliedIndex >= committed &&
      (state !== 'leader' || toleratedFailures === 1);
    await until(
      async () => {
        this.assertRunning();
        await sleep(500);
        statuses = await this.statuses();
        return statuses.filter(isHealthy).length === this.all.length;
      },
      () => `three healthy voters, not ${statuses.map(({ role, state }) => `${role} ${state}`)}`,
      recoveryMinutes,
    );
  }

  /** @throws Error if a server has ended by itself */
  assertRunning(): void {
    for (const { name, process } of this.all) {
      if (process?.running === false) throw new Error(`${name} has ${process.ending}`);
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.all.map((server) => this.#kill(server)));
  }

  async #kill(server: Server): Promise<void> {
    const { process, name } = server;
    const peak = process === undefined ? 0 : await peakMemoryOf(process.processId);
    this.peakMemory.set(name, Math.max(peak, this.peakMemory.get(name) ?? 0));
    await this.#listed.kill(this.all.indexOf(server));
    appendFileSync(join(this.#logs, `${name}.log`), process?.log() ?? '');
  }
}
