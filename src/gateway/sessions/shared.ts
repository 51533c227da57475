import type { SessionBug } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Replica } from '../../replica/replica.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import type { SqlThreads } from '../../sql/thread/sql-threads.ts';
import type { AuditEvent, Identity, Login } from '../ports/access.ts';
import type { ClusterView } from '../ports/cluster-view.ts';
import type { Consensus } from '../ports/consensus.ts';
import type { Grant } from '../ports/grant.ts';
import type { SessionLimits } from '../ports/limits.ts';
import { type DatabaseUse, RequestTimes } from '../ports/request-times.ts';
import type { SlowStatement } from '../ports/slow-statement.ts';
import { FollowerProof } from '../reads/follower-proof.ts';
import { FollowerReads } from '../reads/follower-reads.ts';
import { ReadConnectionBudget } from '../reads/read-connections.ts';
import { LeaderProof, type ReadProof } from '../reads/read-proof.ts';
import { MainThreadBudget } from '../statements/main-thread-budget.ts';
import { StatementCaches } from '../statements/statement-cache.ts';
import { LeaderWatch } from '../waiting/leader-watch.ts';
import { MemoryQueue } from '../waiting/memory-queue.ts';
import { ReadyQueue } from '../waiting/ready-queue.ts';
import type { ClientMemory } from './client-memory.ts';
import type { EngineInUse } from './engine-in-use.ts';
import type { OpenOptions } from './open-options.ts';
import { SharedDatabase } from './shared-database.ts';

/** The dependencies of `Shared`. */
export interface SharedDependencies {
  readonly machine: SqlStateMachine;
  readonly consensus: Consensus;
  readonly clock: Clock;
  readonly limits: SessionLimits;
  readonly server: ServerDescription;
  readonly cluster: ClusterView;
  readonly engine: EngineInUse;
  readonly clientMemory: ClientMemory;
  /** Undefined: the main thread runs all statements to their end. */
  readonly sqlThreads?: SqlThreads | undefined;
  /** Called for a statement that took longer than `limits.slowStatementMs`. */
  readonly onSlowStatement: (statement: SlowStatement) => void;
  /** Called for a table that was dropped without the actions of foreign keys, because a tool rebuilds it. */
  readonly onTableRebuilt?: (database: string, table: string) => void;
  /**
   * Called before a session is discarded because of a bug. Without this function the bug ends the
   * process like any other, so that no test can overlook it.
   */
  readonly onSessionBug?: (bug: SessionBug, database: string | undefined) => void;
  readonly onAudit?: (event: AuditEvent) => void;
  /** The identity of a user for whom another server speaks. Without this function it may do everything. */
  readonly identify?: (user: string) => Identity;
  /** The same for the holder of a token. Without this function it is refused. */
  readonly identifyGrant?: (grant: Grant) => Identity;
  /**
   * Checks a password or a token. Rejects with `wrongLogin`, `wrongToken` or `tooManyLogins`. Undefined: this server asks for neither.
   * Without this function there are no users.
   * @param client the address of the client
   */
  readonly logIn?: (login: Login, client: string) => Promise<Identity | undefined>;
}

/** This server as LEADER, CLUSTER and DESCRIBE show it. */
export interface ServerDescription {
  readonly id: ServerId;
  readonly failureDomain: bigint;
}

/** What all sessions of this server share. */
export class Shared {
  readonly machine: SqlStateMachine;
  readonly consensus: Consensus;
  readonly clock: Clock;
  readonly limits: SessionLimits;
  readonly server: ServerDescription;
  readonly cluster: ClusterView;
  readonly engine: EngineInUse;
  readonly clientMemory: ClientMemory;
  readonly sqlThreads: SqlThreads | undefined;
  readonly onSlowStatement: (statement: SlowStatement) => void;
  readonly onTableRebuilt: SharedDependencies['onTableRebuilt'];
  readonly onSessionBug: NonNullable<SharedDependencies['onSessionBug']>;
  readonly onAudit: ((event: AuditEvent) => void) | undefined;
  readonly identify: (user: string) => Identity;
  readonly identifyGrant: SharedDependencies['identifyGrant'];
  readonly logIn: SharedDependencies['logIn'];
  /** Clients set it with WEIGHT and read it with DESCRIBE. A restart forgets it. */
  weight = 0n;
  readonly leaderProof: LeaderProof;
  readonly followerReads: FollowerReads;
  readonly leaderWatch: LeaderWatch;
  readonly readyQueue: ReadyQueue;
  readonly memoryQueue: MemoryQueue;
  readonly budget: MainThreadBudget;
  readonly statementCaches: StatementCaches;
  readonly readConnectionBudget: ReadConnectionBudget;
  readonly times = new RequestTimes();
  readonly #databases = new WeakMap<Replica, SharedDatabase>();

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
    this.onSlowStatement = deps.onSlowStatement;
    this.onTableRebuilt = deps.onTableRebuilt;
    this.onSessionBug = deps.onSessionBug ?? rethrow;
    this.onAudit = deps.onAudit;
    this.logIn = deps.logIn;
    this.identifyGrant = deps.identifyGrant;
    this.identify = deps.identify ?? ((name) => ({ name, proof: 'server', rights: undefined }));
    this.leaderProof = new LeaderProof(consensus);
    this.followerReads = new FollowerReads({
      clock,
      consensus,
      cluster: deps.cluster,
      limitMs: limits.followerWaitMs,
    });
    this.leaderWatch = new LeaderWatch({
      consensus,
      clock,
      self: deps.server.id,
      limitMs: limits.leaderWaitMs,
    });
    this.budget = new MainThreadBudget(limits.budgetMs);
    this.statementCaches = new StatementCaches({
      perSession: limits.maxCachedStatementsPerSession,
      total: limits.maxCachedStatements,
      maxTextBytes: limits.maxCachedTextBytes,
      maxStatementBytes: limits.maxCachedStatementBytes,
    });
    this.readConnectionBudget = new ReadConnectionBudget(
      {
        perDatabase: limits.maxReadConnectionsPerDatabase,
        total: limits.maxReadConnections,
        statements: limits.maxCachedStatementsPerReadConnection,
      },
      this.statementCaches,
    );
  }

  /** What tells a session that its reads are new enough. */
  proofFor(replica: Replica, { accepted, follows }: OpenOptions): ReadProof {
    const { followerReads: reads, machine } = this;
    return follows ? new FollowerProof({ accepted, machine, reads, replica }) : this.leaderProof;
  }

  databaseOf(replica: Replica): SharedDatabase {
    let database = this.#databases.get(replica);
    if (database === undefined) {
      database = new SharedDatabase(replica, this.clock, this.readConnectionBudget);
      this.#databases.set(replica, database);
    }
    return database;
  }

  /** Counts the requests to one database. */
  useOf(replica: Replica): DatabaseUse {
    return this.databaseOf(replica).use;
  }
}

function rethrow(bug: SessionBug): never {
  throw bug;
}
