import type { DatabaseUse } from '../../gateway/ports/request-times.ts';
import type { Interruption, SessionStatus } from '../../gateway/ports/session-status.ts';
import type { InvitationMade, InvitationRequest } from '../../security/certificates/invitations.ts';
import type { ClusterOverview } from './cluster-overview.ts';
import type { Health } from './health.ts';
import type { SettingStatus } from './live-settings.ts';
import type { Load } from './load.ts';
import type { LoadMoment } from './load-history.ts';
import type { LogEntry } from './server-log.ts';
import type { SlowText } from './slow-statements.ts';
import type { Status } from './status.ts';

/**
 * What operators ask a running server, and what they make it do. The command line calls this on the control socket, and the
 * console over HTTP below `/api`.
 */
export interface Operations {
  status(): Promise<Status>;
  /** The whole cluster. Asks the other servers, which takes up to some seconds when one of them does not answer. */
  overview(): Promise<ClusterOverview>;
  health(): Promise<Health>;
  /** The metrics, as Prometheus reads them. */
  metrics(): Promise<string>;
  /** Makes an invitation: see `dqlited cluster invite`. */
  invite(request: InvitationRequest): Promise<InvitationMade>;
  load(): Promise<Load>;
  /** The load of the last half hour, the oldest first. */
  history(): Promise<readonly LoadMoment[]>;
  databases(): Promise<readonly DatabaseStatus[]>;
  /** The connected clients. Those that do something come first. At most 1000. */
  sessions(): Promise<readonly ClientStatus[]>;
  /**
   * Ends a subscription, or the running statement of a client, or else its open transaction. `id` is the number of its connection. `by` is the name of
   * the operator, for the audit trail.
   */
  kill(id: number, by?: string): Promise<{ readonly ended: Killed }>;
  slowStatements(): Promise<readonly SlowText[]>;
  /** The last lines of the log, the newest first. */
  log(): Promise<readonly LogEntry[]>;
  settings(): Promise<readonly SettingStatus[]>;
  /** Changes a setting until the server ends. `problem` says why that is not possible. */
  change(
    name: string,
    value: string,
    by?: string,
  ): Promise<{ readonly problem: string | undefined }>;
}

/** A session or a subscription. The feed of a database is a subscription without `sql`. */
export type ClientStatus = Omit<SessionStatus, 'doing'> & {
  readonly doing: SessionStatus['doing'] | 'subscription';
};

/** What `Operations.kill` has ended. */
export type Killed = Interruption | 'subscription';

/** For each kind of subscription: how many are open, and how many lines were sent. */
export type SubscriptionCounts = {
  readonly changes: { readonly open: number; readonly lines: number };
  readonly live: {
    readonly open: number;
    readonly lines: number;
    /** How often live queries have run. */
    readonly runs: number;
    /** How many queries are running, and how many wait for their turn. */
    readonly running: number;
    readonly waiting: number;
    /** The memory that counts against --max-live-memory. */
    readonly memoryBytes: number;
  };
};

/** A database, and its use since the start of the server. */
export type DatabaseStatus = Readonly<DatabaseUse> & {
  readonly name: string;
  readonly sizeBytes: number;
  /** Concurrent transactions that have lost, by table. Older servers do not tell. */
  readonly conflicts?: readonly { readonly table: string; readonly count: number }[];
};
