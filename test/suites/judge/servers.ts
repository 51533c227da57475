import { setTimeout as pause } from 'node:timers/promises';
import type { Test } from 'tap';
import { Databases } from '../../../src/admin/databases.ts';
import { LeaderAccess } from '../../../src/admin/leader-access.ts';
import { connectTo } from '../../../src/runtime/native/endpoints.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import type { Fault } from './program.ts';

/**
 * A fault can still affect clients this long after it has ended, because a server takes a while to
 * notice that its pooled sessions have lost their leader.
 */
const aftermathMs = 1000;

/** Injects faults into a `TestCluster` of three servers, and tells when clients may have noticed. */
export class Servers {
  readonly cluster: TestCluster;
  readonly faults = { transfer: 0, kill: 0 };
  #fault: Promise<void> | undefined;
  #disturbedAt = 0;
  #term = 0;
  /** The index of the last known leader. */
  #leader = 0;

  private constructor(cluster: TestCluster) {
    this.cluster = cluster;
  }

  /** @param program the `dqlited` executable to run */
  static async start(t: Test, program: string, flags: readonly string[] = []): Promise<Servers> {
    const cluster = await TestCluster.empty(t, flags);
    cluster.command = program;
    for (let i = 0; i < 3; i++) await cluster.add();
    await cluster.untilRoles({ voter: 3 });
    const servers = new Servers(cluster);
    await servers.#noteTerm();
    return servers;
  }

  get addresses(): string[] {
    return this.cluster.addresses;
  }

  /** Whether each kind of fault has occurred. */
  get hasHadEachFault(): boolean {
    return Object.values(this.faults).every((count) => count > 0);
  }

  /** Opens a database on the leader over the dqlite protocol. */
  async connect(database: string): Promise<SqlConnection> {
    let found: SqlConnection | undefined;
    const tryNext = async (): Promise<boolean> => {
      const at = this.#leader;
      const port = this.cluster.nodes[at]?.process.port ?? 0;
      found = await SqlConnection.open(port, database).catch(() => undefined);
      if (found === undefined) this.#leader = (at + 1) % this.cluster.nodes.length;
      return found !== undefined;
    };
    await until(tryNext, () => 'a server leads');
    (found as SqlConnection).timeoutMs = 60_000;
    return found as SqlConnection;
  }

  /** Changes a setting of a database. */
  async set(database: string, name: string, value: string): Promise<void> {
    const leader = new LeaderAccess(this.addresses, connectTo, undefined);
    await new Databases(leader).set(database, name, value);
  }

  /**
   * Injects a fault, and resolves once the cluster has recovered. If a fault is already in
   * progress, waits for that one instead.
   */
  disturb(kind: Fault, afterMs = 0): Promise<void> {
    this.#fault ??= this.#cause(kind, afterMs).finally(() => {
      this.#fault = undefined;
    });
    return this.#fault;
  }

  /**
   * Returns whether the leader may have changed since `time`, because of a fault or a busy machine.
   */
  async wasDisturbedSince(time: number): Promise<boolean> {
    const isKnown = () => this.#fault !== undefined || this.#disturbedAt > time - aftermathMs;
    if (!isKnown()) await this.#noteTerm().catch(() => {});
    return isKnown();
  }

  async #cause(kind: Fault, afterMs: number): Promise<void> {
    const known = this.cluster.nodes[this.#leader];
    await pause(afterMs);
    this.faults[kind]++;
    if (kind === 'kill' && known !== undefined) {
      if (!known.process.running)
        throw new Error(`a server has ${known.process.ending}:\n${known.process.log()}`);
      await known.process.kill();
      await this.cluster.start(known);
    } else {
      // On a busy machine the transfer may time out, which disrupts the clients just as well.
      await this.cluster.members.transfer(0n).catch(() => {});
    }
    await this.#noteTerm();
    this.#disturbedAt = performance.now();
  }

  async #noteTerm(): Promise<void> {
    const leader = await this.cluster.leader();
    const { term } = await this.cluster.status(leader);
    this.#leader = this.cluster.nodes.indexOf(leader);
    if (term !== this.#term) this.#disturbedAt = performance.now();
    this.#term = term;
  }
}
