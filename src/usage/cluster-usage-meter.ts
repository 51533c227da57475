import { randomUUID } from 'node:crypto';
import type { Clock, Timer } from '../base/clock.ts';
import { DqliteError } from '../base/errors.ts';
import type { ServerId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import { anySignal } from '../base/signals.ts';
import type { Consensus } from '../gateway/ports/consensus.ts';
import type { StatementSums } from '../gateway/statements/statement-observer.ts';
import type { UsageMeter, UsedDatabase } from '../gateway/statements/usage-meter.ts';
import type { UsageTotals } from '../protocol/database-usage.ts';
import { addCounts, totalsOf, type UsageBatch } from '../protocol/usage-batch.ts';
import type { SqlStateMachine } from '../replica/state-machine.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Connection } from '../wire/connection.ts';
import { pause, untilAborted } from '../wire/deadline.ts';
import { connectToLeader, ServerList } from '../wire/leader.ts';
import { askServer } from '../wire/queries/cluster.ts';
import type { Dial } from '../wire/socket.ts';
import { recordUsage, storesUsage } from './record-usage.ts';
import { UnsentUsage } from './unsent-usage.ts';
import { type Deliver, UsageSender } from './usage-sender.ts';

/** How long a batch waits for a leader and its commit, and `collect` for a member. */
const patienceMs = 2000;
/** The delay between the attempts to deliver a batch during a change of leader. */
const attemptMs = 20;
/** The delay after a failed round. It doubles up to the interval. */
const firstRetryMs = 500;

export interface ClusterUsageMeterDependencies {
  readonly self: ServerId;
  readonly intervalMs: number;
  readonly clock: Clock;
  readonly machine: SqlStateMachine;
  readonly consensus: Pick<Consensus, 'latest'>;
  /** Connects to the other members. */
  readonly dial: Dial;
  readonly logger: Logger;
}

/** Decides when this server's counts go to the leader. It has a timer only while it has counts. */
export class ClusterUsageMeter implements UsageMeter {
  readonly #deps: ClusterUsageMeterDependencies;
  readonly #unsent: UnsentUsage;
  readonly #sender: UsageSender;
  readonly #stopped = new AbortController();
  #timer: Timer | undefined;
  /** The number of rounds that have failed since the last one that succeeded. */
  #failures = 0;
  #hasFailedToPrepare = false;

  constructor(deps: ClusterUsageMeterDependencies) {
    const { intervalMs, machine, self } = deps;
    this.#deps = deps;
    this.#unsent = new UnsentUsage(machine, () => this.#sendAfter(intervalMs));
    machine.commits.subscribe({
      committed: ({ database, index }) => this.#unsent.committed(database.name, index),
    });
    this.#sender = new UsageSender({
      member: String(self),
      run: randomUUID(),
      unsent: this.#unsent,
      appliedIndex: () => machine.appliedIndex,
    });
  }

  add(database: UsedDatabase, sums: Readonly<StatementSums>, executionMs: number): void {
    this.#unsent.add(database, sums, executionMs);
  }

  totalsOf(database: string): UsageTotals | null {
    const { machine } = this.#deps;
    return storesUsage(machine) ? totalsOf(machine.usage.countsOf(database, 'committed')) : null;
  }

  latestTotalsOf(database: string): UsageTotals | null {
    const { machine } = this.#deps;
    if (!storesUsage(machine)) return null;
    const sum = addCounts(
      machine.usage.countsOf(database, 'head'),
      this.#unsent.countsOf(database),
    );
    const { pending } = this.#sender;
    const since = machine.replicas.get(database)?.sinceIndex ?? 0;
    for (const entry of machine.usage.includes(pending) ? [] : pending.entries)
      if (entry.database === database && entry.index >= since) addCounts(sum, entry);
    return totalsOf(sum);
  }

  async collect(database = ''): Promise<void> {
    const { consensus, dial, self } = this.#deps;
    const others = consensus.latest.configuration.servers.filter(({ id }) => id !== self);
    const request = { kind: 'sendUsage', format: 0n, filename: database } as const;
    const signal = this.#withPatience();
    await Promise.allSettled(
      others.map(({ address }) => askServer(address, request, 'empty', signal, dial)),
    );
  }

  /**
   * Sends the counts of one database or of all, and resolves to the error if that fails. The server
   * then tries again later.
   */
  async send(database?: string): Promise<Error | undefined> {
    const link: LeaderLink = {};
    const deliver: Deliver = (batch) => this.#deliver(batch, link);
    try {
      if (database === undefined) await this.#sender.sendAll(deliver);
      else await this.#sender.sendOne(deliver, database);
      this.#failures = 0;
      return undefined;
    } catch (error) {
      if (!(error instanceof DqliteError || error instanceof ClientError)) throw error;
      this.#deps.logger.debug({ err: error }, 'the usage counts could not be stored yet');
      this.#cancelTimer();
      this.#sendAfter(Math.min(firstRetryMs * 2 ** this.#failures++, this.#deps.intervalMs));
      return error;
    } finally {
      link.connection?.close();
      if (this.#sender.isDone) this.#cancelTimer();
    }
  }

  /** Has all members store their counts, because the cluster may have no quorum without this server. */
  async prepareToStop(deadline: number): Promise<void> {
    const [failure] = await Promise.all([this.#sendUntil(deadline), this.collect()]);
    this.#hasFailedToPrepare = failure !== undefined;
  }

  /** Call this after the last request. */
  async stop(deadline: number): Promise<void> {
    // A server without a cluster must not wait for one twice.
    const mayTry = !this.#hasFailedToPrepare || this.#deps.consensus.latest.leader !== undefined;
    if (mayTry) await this.#sendUntil(deadline);
    this.#stopped.abort();
    this.#cancelTimer();
    if (!this.#sender.isDone && storesUsage(this.#deps.machine))
      this.#deps.logger.warn({}, 'the latest usage counts could not be stored, and are lost');
  }

  /** A client that outlasts the deadline must not cost the counts of all others. */
  #sendUntil(deadline: number): Promise<Error | undefined> {
    const timeoutMs = Math.max(patienceMs, Math.ceil(deadline - performance.now()));
    return untilAborted(this.send(), AbortSignal.timeout(timeoutMs)).catch((error) => error);
  }

  #sendAfter(delayMs: number): void {
    if (this.#stopped.signal.aborted) return;
    this.#timer ??= this.#deps.clock.after(delayMs, () => {
      this.#timer = undefined;
      void this.send();
    });
  }

  #cancelTimer(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #deliver(batch: UsageBatch, link: LeaderLink): Promise<void> {
    const { consensus, dial, machine } = this.#deps;
    const signal = this.#withPatience();
    for (;;) {
      try {
        if (consensus.latest.state === 'leader')
          return await untilAborted(recordUsage(machine, batch), signal);
        const addresses = consensus.latest.configuration.servers.map(({ address }) => address);
        link.connection ??= await connectToLeader(new ServerList(addresses, dial), signal);
        const request = { kind: 'addUsage', format: 0n, batch: JSON.stringify(batch) } as const;
        await link.connection.ask(request, 'empty', signal);
        return;
      } catch (error) {
        link.connection?.close();
        link.connection = undefined;
        const { code } = error as DqliteError | ClientError;
        if (code !== 'notLeader' && code !== 'leadershipLost' && code !== 'connection') throw error;
      }
      await pause(attemptMs, signal);
    }
  }

  #withPatience(): AbortSignal {
    return anySignal([this.#stopped.signal, AbortSignal.timeout(patienceMs)]);
  }
}

/** The batches of a round share a connection. */
interface LeaderLink {
  connection?: Connection | undefined;
}
