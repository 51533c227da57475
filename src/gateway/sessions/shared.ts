import type { SessionBug } from '../../base/assert.ts';
import { AttachedMap } from '../../base/attached-map.ts';
import type { Clock } from '../../base/clock.ts';
import type { DqliteError } from '../../base/errors.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Lifetime } from '../../base/lifetime.ts';
import { RestQueue } from '../../base/rest-queue.ts';
import type { Replica } from '../../replica/replica.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import type { Connection, DropReport } from '../../sql/engine.ts';
import { StatementCaches } from '../../sql/statement-cache.ts';
import type { SqlThreads } from '../../sql/thread/sql-threads.ts';
import type { AuditEvent, Identity, Login } from '../access/access.ts';
import type { Grant } from '../access/grant.ts';
import type { ReplayMemory } from '../execution/replay-buffer.ts';
import { ConnectionPool } from '../pool/connection-pool.ts';
import { SharedConnectionBudget } from '../pool/shared-connections.ts';
import type { CloneState, ClusterView } from '../ports/cluster-view.ts';
import type { Consensus } from '../ports/consensus.ts';
import type { SessionLimits } from '../ports/limits.ts';
import { type DatabaseUse, RequestTimes } from '../ports/request-times.ts';
import type { SlowStatement } from '../ports/slow-statement.ts';
import type { WriteLeases } from '../ports/write-leases.ts';
import { FollowerProof } from '../reads/follower-proof.ts';
import { FollowerReads } from '../reads/follower-reads.ts';
import { LeaderProof, type ReadProof } from '../reads/leader-proof.ts';
import { MainThreadBudget } from '../statements/main-thread-budget.ts';
import type { StatementObserver } from '../statements/statement-observer.ts';
import type { UsageMeter } from '../statements/usage-meter.ts';
import { LeaderMonitor } from '../waiting/leader-monitor.ts';
import { MemoryQueue } from '../waiting/memory-queue.ts';
import { ReadyQueue } from '../waiting/ready-queue.ts';
import type { WriterTimes } from '../writes/lock-waits.ts';
import type { ClientMemory } from './client-memory.ts';
import { DatabaseCounters } from './database-counters.ts';
import type { EngineInUse } from './engine-in-use.ts';
import type { OpenOptions } from './open-options.ts';
import { SharedDatabase, type SharedDatabaseDependencies } from './shared-database.ts';

export interface SharedDependencies {
  readonly machine: SqlStateMachine;
  readonly consensus: Consensus;
  readonly clock: Clock;
  readonly limits: SessionLimits;
  readonly server: ServerDescription;
  readonly cluster: ClusterView;
  readonly engine: EngineInUse;
  readonly clientMemory: ClientMemory;
  readonly sqlThreads: SqlThreads;
  /** Ends the sessions that have a database open. */
  readonly endSessionsOn: (database: string, reason: DqliteError) => void;
  readonly restQueue?: RestQueue;
  readonly leases?: WriteLeases;
  readonly usageMeter?: UsageMeter;
  /** False if not even dqlite drivers may use double-quoted strings by default. */
  readonly driversQuoteStrings?: boolean;
  readonly schemaFingerprintOf?: (database: Replica['database']) => string;
  /** Called when a session opens a database. */
  readonly observe?: (
    database: string,
    lifetime: () => Lifetime,
    connection: Connection,
  ) => StatementObserver | undefined;
  /** Called for a statement that took longer than `limits.slowStatementMs`. */
  readonly onSlowStatement: (statement: SlowStatement, lifetime: Lifetime) => void;
  /** Called when a DROP TABLE commits that has skipped its foreign key actions, or affected rows. */
  readonly onDropped?: (database: string, report: DropReport) => void;
  /**
   * Called before a session is discarded because of a bug. If this callback is omitted, the bug
   * terminates the process, so that no test can miss it.
   */
  readonly onSessionBug?: (bug: SessionBug, database: string | undefined) => void;
  readonly onAudit?: (event: AuditEvent) => void;
  /**
   * Returns the identity of a user on whose behalf another server is acting. If omitted, such users
   * are unrestricted.
   */
  readonly identify?: (user: string) => Identity;
  /**
   * Returns the identity of a token holder on whose behalf another server is acting. If omitted,
   * token holders are rejected.
   */
  readonly identifyGrant?: (grant: Grant) => Identity;
  /** Returns true if clients may use tokens, in which case a drop must revoke them. */
  readonly servesTokens?: () => boolean;
  /**
   * Verifies a password or token. Rejects with `wrongLogin`, `wrongToken` or `tooManyLogins`, and
   * resolves to undefined if this server requires neither. If omitted, there are no users.
   * @param client the client's address
   */
  readonly logIn?: (login: Login, client: string) => Promise<Identity | undefined>;
}

/**
 * The details of this server that are reported in response to LEADER, CLUSTER and DESCRIBE
 * requests.
 */
export interface ServerDescription {
  readonly id: ServerId;
  readonly failureDomain: bigint;
  /** The address that drivers are given as the leader's. See --client-address. */
  readonly clientAddress?: string | undefined;
  /** Returns the name of the cluster. Some clusters have none. */
  readonly clusterName?: () => string | undefined;
  /** See `Route.lineage`. */
  readonly lineage?: () => string;
  /** Returns undefined unless this server is a clone. */
  readonly cloneState?: () => CloneState | undefined;
}

/** The state shared by all sessions on this server. */
export class Shared {
  readonly machine: SqlStateMachine;
  readonly consensus: Consensus;
  readonly clock: Clock;
  readonly limits: SessionLimits;
  readonly server: ServerDescription;
  readonly cluster: ClusterView;
  readonly engine: EngineInUse;
  readonly clientMemory: ClientMemory;
  readonly sqlThreads: SqlThreads;
  readonly endSessionsOn: SharedDependencies['endSessionsOn'];
  readonly leases: WriteLeases | undefined;
  readonly usageMeter: UsageMeter | undefined;
  readonly driversQuoteStrings: boolean;
  readonly schemaFingerprintOf: ((database: Replica['database']) => string) | undefined;
  readonly observe: SharedDependencies['observe'];
  readonly onSlowStatement: SharedDependencies['onSlowStatement'];
  readonly onDropped: SharedDependencies['onDropped'];
  readonly onSessionBug: NonNullable<SharedDependencies['onSessionBug']>;
  readonly onAudit: ((event: AuditEvent) => void) | undefined;
  readonly identify: (user: string) => Identity;
  readonly identifyGrant: SharedDependencies['identifyGrant'];
  readonly servesTokens: SharedDependencies['servesTokens'];
  readonly logIn: SharedDependencies['logIn'];
  /**
   * The server's weight, a number that clients set with the WEIGHT request and read with DESCRIBE.
   * It is not persisted across restarts.
   */
  weight = 0n;
  readonly leaderProof: LeaderProof;
  readonly followerReads: FollowerReads;
  readonly leaderMonitor: LeaderMonitor;
  readonly readyQueue: ReadyQueue;
  readonly memoryQueue: MemoryQueue;
  readonly budget: MainThreadBudget;
  readonly statementCaches: StatementCaches;
  readonly connectionPool: ConnectionPool;
  readonly replayMemory: ReplayMemory;
  readonly sharedConnectionBudget: SharedConnectionBudget;
  readonly times = new RequestTimes();
  readonly #databases = new WeakMap<Replica, SharedDatabase>();
  readonly #databaseDeps: SharedDatabaseDependencies;
  readonly #counters = new AttachedMap<Lifetime, DatabaseCounters>();

  constructor(deps: SharedDependencies) {
    const { clock, consensus, limits } = deps;
    this.machine = deps.machine;
    this.consensus = consensus;
    this.clock = clock;
    this.limits = limits;
    this.server = deps.server;
    this.cluster = deps.cluster;
    this.engine = deps.engine;
    this.clientMemory = deps.clientMemory;
    this.readyQueue = new ReadyQueue(clock, () => deps.machine.refusesWrites);
    this.memoryQueue = new MemoryQueue(clock);
    this.sqlThreads = deps.sqlThreads;
    this.endSessionsOn = deps.endSessionsOn;
    this.leases = deps.leases;
    this.usageMeter = deps.usageMeter;
    this.driversQuoteStrings = deps.driversQuoteStrings ?? true;
    this.schemaFingerprintOf = deps.schemaFingerprintOf;
    this.observe = deps.observe;
    this.onSlowStatement = deps.onSlowStatement;
    this.onDropped = deps.onDropped;
    this.onSessionBug = deps.onSessionBug ?? rethrow;
    this.onAudit = deps.onAudit;
    this.logIn = deps.logIn;
    this.servesTokens = deps.servesTokens;
    this.identifyGrant = deps.identifyGrant;
    this.identify = deps.identify ?? ((name) => ({ name, proof: 'server', rights: undefined }));
    this.leaderProof = new LeaderProof(consensus);
    this.followerReads = new FollowerReads({
      clock,
      consensus,
      cluster: deps.cluster,
      limitMs: limits.followerWaitMs,
    });
    this.leaderMonitor = new LeaderMonitor({
      consensus,
      clock,
      self: deps.server.id,
      limitMs: limits.leaderWaitMs,
    });
    this.budget = new MainThreadBudget(limits.budgetMs);
    this.replayMemory = { limitBytes: limits.maxReplayBytes, heldBytes: 0 };
    this.statementCaches = new StatementCaches(limits.statementCacheBytes);
    this.connectionPool = new ConnectionPool({
      caches: this.statementCaches,
      maxBytes: limits.connectionCacheBytes,
      baseBytes: limits.baseConnectionCacheBytes,
    });
    this.sharedConnectionBudget = new SharedConnectionBudget(
      limits,
      this.connectionPool,
      this.times,
    );
    this.#databaseDeps = {
      clock,
      budget: this.sharedConnectionBudget,
      restQueue: deps.restQueue ?? new RestQueue(clock),
      forget: (replica) => {
        // No connection may remain, because `statisticsEpoch` starts again from 0.
        this.connectionPool.closeIdle(replica);
        this.sqlThreads.closeIdle(replica.database.name);
        this.#databases.delete(replica);
      },
    };
  }

  /**
   * Returns the check that a session uses to establish that its reads are fresh enough, on the
   * leader or on a follower.
   */
  proofFor(replica: Replica, { accepted, follows }: OpenOptions): ReadProof {
    const { followerReads: reads, machine } = this;
    return follows ? new FollowerProof({ accepted, machine, reads, replica }) : this.leaderProof;
  }

  /**
   * Resolves to true once this server has applied every write that was acknowledged before the call,
   * or to false if it cannot confirm that within `limits.followerWaitMs`.
   */
  provesCurrent(): Promise<boolean> {
    const { clock, followerReads, leaderProof, limits, machine } = this;
    if (!machine.follows && machine.leadingTerm === undefined) return Promise.resolve(false);
    if (!machine.follows && leaderProof.held()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const timer = clock.after(limits.followerWaitMs, () => resolve(false));
      const settle = (isCurrent: boolean): void => {
        timer.cancel();
        resolve(isCurrent);
      };
      const proof = machine.follows ? followerReads : leaderProof;
      proof.wait({ resume: () => settle(!machine.restoring), fail: () => settle(false) });
    });
  }

  databaseOf(replica: Replica): SharedDatabase {
    let database = this.#databases.get(replica);
    if (database === undefined) {
      database = new SharedDatabase(replica, this.#databaseDeps);
      this.#databases.set(replica, database);
    }
    return database;
  }

  countersOf(lifetime: Lifetime): DatabaseCounters {
    let counters = this.#counters.get(lifetime);
    if (counters === undefined) {
      counters = new DatabaseCounters(this.clock.now());
      this.#counters.set(lifetime, counters);
    }
    return counters;
  }

  /** Lists the databases that have had writers on this server lately, and how those spent their time. */
  *writerTimes(): Generator<[name: string, times: WriterTimes]> {
    const now = this.clock.now();
    const recent = new Set(this.machine.activeReplicas());
    for (const awake of this.#databaseDeps.restQueue.awake)
      if (awake instanceof SharedDatabase) recent.add(awake.replica);
    for (const replica of recent) {
      const { name } = replica.database;
      if (this.machine.replicas.get(name) !== replica) continue;
      const waits = this.#databases.get(replica)?.locks.lock.waits;
      const times = waits?.isIdleAt(now) === false ? waits.recent() : undefined;
      if (times !== undefined) yield [name, times];
    }
  }

  /** Returns the request counters of a database. */
  useOf(replica: Replica): Readonly<DatabaseUse> {
    return this.#counters.get(replica.lifetime)?.use ?? { reads: 0, writes: 0, spentMs: 0 };
  }

  /** See `DatabaseUsage.activity`. */
  activityOf(replica: Replica): number {
    return this.#counters.get(replica.lifetime)?.activityAt(this.clock.now()) ?? 0;
  }

  /** See `DatabaseCounters.conflicts`. */
  conflictsOf(replica: Replica): Iterable<[table: string, count: number]> {
    return this.#counters.get(replica.lifetime)?.conflicts ?? [];
  }
}

function rethrow(bug: SessionBug): never {
  throw bug;
}
