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
import {
  databaseQuery,
  mayWrite,
  serveInvitation,
  serveReset,
  serveVisible,
  statementQuery,
} from './operation-requests.ts';
import {
  type OperationRow,
  operation,
  Refusal,
  type Run,
  type Visibility,
} from './operation-row.ts';
import type { LogEntry } from './server-log.ts';
import type { SlowText } from './slow-statements.ts';
import type { ArchiveContents, DatabaseQuery, Status } from './status.ts';

export type DatabaseFilter = (database: string) => boolean;

/** The arguments of an operation that lists databases. */
type Listing = [query?: DatabaseQuery, sees?: DatabaseFilter];

const prometheusText = 'text/plain; version=0.0.4; charset=utf-8';

/**
 * The operator's interface to a running server. Each row defines a message of the control socket,
 * an HTTP route, and the CLI's call of that route. `ServerOperations` implements the rows.
 * An argument named `by` is the operator's name, for the log and the audit trail.
 */
export const operationTable = {
  status: operation<Status, Listing>({
    ...diagnostic('/api/status', 'login'),
    encode: (query = {}) => inQuery(query),
    async serve(run, request) {
      const isVisible = await request.visibility();
      const status = await run(databaseQuery(request), filterOf(isVisible));
      return {
        ...status,
        leases: status.leases.filter(isVisible),
        statements: status.statements.filter(isVisible),
      };
    },
    revive: serverIds,
  }),
  /** Returns the state of the whole cluster, which takes seconds if a server doesn't respond. */
  overview: operation<ClusterOverview>({
    ...diagnostic('/api/overview', 'login'),
    async serve(run, { visibility }) {
      const isVisible = await visibility();
      const overview = await run();
      const bottlenecks = overview.bottlenecks?.filter(
        ({ database }) => database === undefined || isVisible({ database }),
      );
      return { ...overview, bottlenecks };
    },
    revive: serverIds,
  }),
  /** With `isLocal`, the checks do not wait for a test of the connection to the leader. */
  health: operation<Health, [isLocal?: boolean]>({
    path: '/api/health',
    needs: 'nothing',
    encode: (isLocal) => (isLocal ? { query: 'local' } : {}),
    serve: (run, { query }) => run(query.has('local')),
  }),
  /** Returns the metrics, which name only the databases that `sees` selects. */
  metrics: operation<string, [sees?: DatabaseFilter]>({
    path: '/metrics',
    needs: 'nothing',
    wantsIdentity: true,
    textType: prometheusText,
    encode: () => ({}),
    async serve(run, { visibility }) {
      const isVisible = await visibility();
      return run((database) => isVisible({ database }));
    },
  }),
  /** Issues a token with which a new server can join the cluster. See `dqlited cluster invite`. */
  invite: operation<InvitationMade, [request: InvitationRequest, by?: string]>({
    method: 'POST',
    path: '/api/invitations',
    needs: 'admin',
    needsTls: true,
    encode: (request) => ({ body: JSON.stringify(request) }),
    serve: serveInvitation,
    revive: (key, value) =>
      key === 'id' || key === 'secret' ? Buffer.from(String(value), 'base64url') : value,
  }),
  load: operation<Load>({ ...diagnostic('/api/load', 'login'), revive: bucketLimits }),
  /** Returns the load of the last half hour, oldest first. */
  history: operation<readonly LoadSample[]>(diagnostic('/api/history', 'login')),
  databases: operation<readonly DatabaseStatus[], Listing>({
    ...diagnostic('/api/databases', 'login'),
    encode: (query = {}) => inQuery(query),
    async serve(run, request) {
      const page = await run(databaseQuery(request), filterOf(await request.visibility()));
      return page.map((one) => ({ ...one, mayWrite: mayWrite(request.identity, one.name) }));
    },
  }),
  /** Returns up to 1000 connected clients, active ones first. */
  sessions: operation<readonly ClientStatus[]>({
    ...diagnostic('/api/sessions', 'login'),
    serve: serveVisible,
  }),
  /**
   * Ends a connection's subscription, or else its running statement, or else its transaction. With
   * the `work` that `sessions` has listed, it ends nothing else.
   */
  kill: operation<{ readonly ended: Killed }, [id: number, by?: string, work?: string]>({
    method: 'POST',
    ...diagnostic('/api/sessions/:id/kill', 'admin'),
    encode: (id, _by, work) => ({ names: { id: String(id) }, ...inQuery({ work }) }),
    serve: (run, { identity, names, query }) =>
      run(Number(names.id), identity.name, query.get('work') ?? undefined),
  }),
  /** Lists what the archive holds, which is nothing if backups are off. */
  backups: operation<ArchiveContents>(diagnostic('/api/backups', 'login')),
  /** Starts or polls a request for a snapshot in the archive, whichever server writes it. */
  backupSnapshot: operation<SnapshotProgress, [request: SnapshotRequest]>({
    method: 'PUT',
    path: '/api/backups/snapshots/:id',
    needs: 'admin',
    encode: ({ id }) => ({ names: { id } }),
    serve: (run, { names }) => run({ id: encodeURIComponent(names.id ?? ''), acknowledges: false }),
  }),
  /** Returns the whole cluster's statement statistics, as far as `isVisible` selects them. */
  statements: operation<StatementReport, [query: StatementQuery, isVisible?: Visibility]>({
    path: '/api/statements',
    needs: 'login',
    encode: inQuery,
    serve: async (run, request) => run(statementQuery(request), await request.visibility()),
  }),
  /** Resets those statistics on every member, for one database or for all that `owns` selects. */
  resetStatements: operation<
    StatementReset,
    [database?: string | undefined, owns?: DatabaseFilter]
  >({
    method: 'DELETE',
    path: '/api/statements',
    needs: 'login',
    encode: (database) => inQuery({ database }),
    serve: serveReset,
  }),
  slowStatements: operation<readonly SlowText[]>({
    ...diagnostic('/api/slow-statements', 'login'),
    serve: serveVisible,
  }),
  /** Returns the most recent log lines, newest first. */
  log: operation<readonly LogEntry[]>(diagnostic('/api/log', 'admin')),
  settings: operation<readonly SettingStatus[]>(diagnostic('/api/settings', 'admin')),
  /** Changes a setting until the server restarts. On failure, `problem` holds the reason. */
  change: operation<{ problem: string | undefined }, [name: string, value: string, by?: string]>({
    method: 'PUT',
    path: '/api/settings/:name',
    needs: 'admin',
    encode: (name, value) => ({ names: { name }, body: value }),
    async serve(run, request) {
      const { identity, names } = request;
      const { problem } = await run(names.name ?? '', await request.shortText(), identity.name);
      if (problem !== undefined) throw new Refusal(400, 'BAD_SETTING', problem);
      return {};
    },
  }),
};

type Table = typeof operationTable;
export type OperationName = keyof Table;
export type OperationResult<Q extends OperationName> = Awaited<ReturnType<Operations[Q]>>;

/** The methods that a server provides, one for each row of the table. */
export type Operations = {
  [Q in keyof Table]: Table[Q] extends OperationRow<infer G, infer R> ? Run<G, R> : never;
};

/** The status of a client, which is either an SQL session or a subscription. */
export type ClientStatus = Omit<SessionStatus, 'doing'> & {
  readonly doing: SessionStatus['doing'] | 'subscription';
  readonly subscription?: keyof SubscriptionCounts;
};

/** The outcome of resetting the statement statistics. */
export type StatementReset = Pick<StatementReport, 'unanswered'> & {
  /** The databases that were left alone because the user may only read them. */
  readonly kept?: readonly string[];
};

/** The kind of work that `kill` ended. */
export type Killed = Interruption | 'subscription';

/**
 * For each kind of subscription, how many are open and how many lines of output have been sent to
 * subscribers.
 */
export type SubscriptionCounts = {
  readonly changes: { readonly open: number; readonly lines: number };
  readonly follow: { readonly open: number; readonly lines: number };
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
  readonly usedBytes: number;
  /** See `DatabaseUsage.activity`. */
  readonly activity: number;
  /** The number of transaction conflicts, by table. */
  readonly conflicts: readonly { readonly table: string; readonly count: number }[];
};

function diagnostic(path: string, needs: OperationRow['needs']) {
  return { path, needs, isDiagnostic: true } as const;
}

/** Returns undefined for a user who sees everything, so that the databases need no counting. */
function filterOf(isVisible: Visibility): DatabaseFilter | undefined {
  return isVisible({}) ? undefined : (database) => isVisible({ database });
}

function inQuery(parameters: object): { query: string } {
  const given = Object.entries(parameters).filter(([, value]) => value !== undefined);
  return { query: String(new URLSearchParams(given)) };
}

/** A server id is a number in JSON, or a string if it exceeds 2^53. */
function serverIds(key: string, value: unknown): unknown {
  return key === 'id' ? BigInt(value as number | string) : value;
}

/** The last bucket of a histogram has no upper limit, which JSON turns into null. */
function bucketLimits(key: string, value: unknown): unknown {
  if (key !== 'limitsMs') return value;
  return (value as (number | null)[]).map((limit) => limit ?? Number.POSITIVE_INFINITY);
}
