import type { DatabaseUse } from '../gateway/ports/request-times.ts';
import type { Interruption, SessionStatus } from '../gateway/ports/session-status.ts';
import type { SnapshotProgress, SnapshotRequest } from '../protocol/backup.ts';
import type { StatementQuery, StatementReport } from '../protocol/statement-statistics.ts';
import type { InvitationMade, InvitationRequest } from '../security/certificates/invitations.ts';
import type { ClusterOverview } from './cluster-overview.ts';
import type { Health } from './health.ts';
import type { SettingStatus } from './live-settings.ts';
import type { Load } from './load.ts';
import type { LoadSample } from './load-history.ts';
import type { LogEntry } from './server-log.ts';
import type { SlowText } from './slow-statements.ts';
import type { ArchiveContents, Status } from './status.ts';

/**
 * The operator's interface to a running server. The CLI calls it over the control socket, and the
 * console over HTTP under `/api`.
 */
export interface Operations {
  status(): Promise<Status>;
  /**
   * Returns the state of the whole cluster. It queries the other servers, which can take a few
   * seconds if one doesn't respond.
   */
  overview(): Promise<ClusterOverview>;
  /** @param isLocal if true, the checks do not wait for a test of the connection to the leader */
  health(isLocal?: boolean): Promise<Health>;
  /** Returns the metrics in the Prometheus text format. */
  metrics(): Promise<string>;
  /** Issues a token with which a new server can join the cluster. See `dqlited cluster invite`. */
  invite(request: InvitationRequest, by?: string): Promise<InvitationMade>;
  load(): Promise<Load>;
  /** Returns the load of the last half hour, oldest first. */
  history(): Promise<readonly LoadSample[]>;
  databases(): Promise<readonly DatabaseStatus[]>;
  /** Returns up to 1000 connected clients, active ones first. */
  sessions(): Promise<readonly ClientStatus[]>;
  /**
   * Terminates what a connection is doing: its subscription if it is one, otherwise its running
   * statement or, if no statement is running, its open transaction. `id` is the connection id, and
   * `by` is the operator's name for the audit trail.
   */
  kill(id: number, by?: string): Promise<{ readonly ended: Killed }>;
  /** Lists what the archive holds, which is nothing if backups are off. */
  backups(): Promise<ArchiveContents>;
  /** Starts or polls a request for a snapshot in the archive, whichever server writes it. */
  backupSnapshot(request: SnapshotRequest): Promise<SnapshotProgress>;
  /** Returns the whole cluster's statement statistics, for the databases that `sees` selects. */
  statements(query: StatementQuery, sees?: (database: string) => boolean): Promise<StatementReport>;
  /** Resets those statistics on every member, for one database or for all that `owns` selects. */
  resetStatements(database?: string, owns?: (database: string) => boolean): Promise<StatementReset>;
  slowStatements(): Promise<readonly SlowText[]>;
  /** Returns the most recent log lines, newest first. */
  log(): Promise<readonly LogEntry[]>;
  settings(): Promise<readonly SettingStatus[]>;
  /** Changes a setting until the server restarts. On failure, `problem` holds the reason. */
  change(
    name: string,
    value: string,
    by?: string,
  ): Promise<{ readonly problem: string | undefined }>;
}

/**
 * The status of a client, which is either an SQL session or a subscription. A subscription is a
 * live query if `sql` is set, and a change feed otherwise.
 */
export type ClientStatus = Omit<SessionStatus, 'doing'> & {
  readonly doing: SessionStatus['doing'] | 'subscription';
};

/** The outcome of resetting the statement statistics. */
export type StatementReset = Pick<StatementReport, 'unanswered'> & {
  /** The databases that were left alone because the user may only read them. */
  readonly kept?: readonly string[];
};

/** What `Operations.kill` terminated. */
export type Killed = Interruption | 'subscription';

/**
 * For each kind of subscription (change feeds and live queries), how many are open and how many
 * lines of output have been sent to subscribers.
 */
export type SubscriptionCounts = {
  readonly changes: { readonly open: number; readonly lines: number };
  readonly live: {
    readonly open: number;
    readonly lines: number;
    /** The total number of live query executions. */
    readonly runs: number;
    /** The number of queries that are running, and the number that are queued. */
    readonly running: number;
    readonly waiting: number;
    /** The memory that counts against --max-live-memory. */
    readonly memoryBytes: number;
  };
};

/** A database, with its usage since the server started. */
export type DatabaseStatus = Readonly<DatabaseUse> & {
  readonly name: string;
  readonly sizeBytes: number;
  /** The number of transaction conflicts, by table. Older servers don't report it. */
  readonly conflicts?: readonly { readonly table: string; readonly count: number }[];
};
