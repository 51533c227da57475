import { type DqliteError, errorTable } from '../../base/errors.ts';
import type { Instant } from '../../base/ids.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { Request } from '../../protocol/requests.ts';
import type { PhaseTimes, RequestTimes } from '../ports/request-times.ts';
import type { RunningStatement } from '../ports/session-status.ts';
import type { SqlRequest } from '../ports/slow-statement.ts';
import { shortened } from '../statements/shortened.ts';
import type { Outcome } from '../statements/statement-observer.ts';
import type { OpenDatabase } from './open-database.ts';
import type { PhaseClock } from './phase-clock.ts';
import type { Replies } from './replies.ts';
import type { RequestTrace } from './request-trace.ts';
import type { Session } from './session.ts';
import type { SessionLogin } from './session-login.ts';
import type { Shared } from './shared.ts';

/**
 * Counts and times a session's SQL requests, reports the slow ones, and passes every request to the
 * trace if tracing is on. A fast request costs a single clock read.
 */
export class RequestMonitor {
  readonly #shared: Shared;
  readonly #phases: PhaseClock;
  readonly #login: SessionLogin;
  readonly #replies: Replies;
  readonly #trace: RequestTrace | undefined;
  #request: SqlRequest | undefined;
  #open: OpenDatabase | undefined;
  #waitingSince: Instant | undefined;
  /** True if the request compiles a statement without running it. */
  #compiles = false;
  /** The error of the current request, once it has failed. */
  #failure: DqliteError | undefined;

  constructor({ login, phases, replies, shared, trace }: Session) {
    this.#shared = shared;
    this.#login = login;
    this.#replies = replies;
    this.#trace = trace;
    this.#phases = phases;
  }

  /** Called when a request has arrived, before it is decoded. */
  arrive(): void {
    this.#phases.arrived();
    this.#trace?.arrives();
    this.#request = undefined;
    this.#compiles = false;
    this.#failure = undefined;
  }

  /** Called when a decoded request starts. */
  begin(request: Request, open: OpenDatabase | undefined): void {
    this.#trace?.begins(request, open);
    this.#request = isSql(request) ? request : undefined;
    this.#compiles = request.kind === 'prepare' || request.kind === 'inspect';
    this.#open = open;
    this.#waitingSince = undefined;
  }

  /** Called when the request could not complete synchronously. */
  wait(): void {
    if (this.#request === undefined) return;
    this.#waitingSince = this.#open?.running.beganAt ?? this.#shared.clock.now();
  }

  /**
   * The SQL request that is currently waiting. The caller adds the client's details and the reason
   * for the wait.
   */
  get statement(): Omit<RunningStatement, 'id' | 'client' | 'waitsFor'> | undefined {
    const request = this.#request;
    const open = this.#open;
    if (request === undefined || open === undefined || this.#waitingSince === undefined)
      return undefined;
    const { clock, limits } = this.#shared;
    return {
      database: textOfName(open.name),
      ...(open.isOutdated && { isOutdated: true }),
      request: request.kind,
      forMs: Math.round(clock.now() - this.#waitingSince),
      sql: textOf(request, open, limits.maxLoggedSqlBytes),
    };
  }

  /** Called when the request is answered with an error. */
  fail(failure: DqliteError): void {
    this.#failure = failure;
  }

  /** Called when the session ends. A client that gives up on a statement counts as an error. */
  abandon(): void {
    const open = this.#open;
    if (this.#request === undefined || open === undefined) return;
    this.#request = undefined;
    const now = this.#shared.clock.now();
    open.observer?.finish(this.#waitingSince ?? now, now, open.tally.rowsSent, 'failed');
    this.#meter(open, this.#waitingSince ?? open.running.beganAt, now);
  }

  /**
   * Called when the response is complete. `present` is the database that the session has open at
   * that point.
   */
  end(present: OpenDatabase | undefined, failed: boolean): void {
    this.#trace?.responded(present);
    const request = this.#request;
    const open = this.#open;
    this.#request = undefined;
    this.#open = undefined;
    if (open === undefined) return;
    const { clock, limits, times } = this.#shared;
    if (request === undefined) {
      // The client will not get to run a statement that it cannot prepare.
      if (this.#compiles && this.#failure?.code === 'sqlite')
        this.#measure(open, present, undefined, clock.now());
      return;
    }
    const waited = this.#waitingSince !== undefined;
    const startedAt = this.#waitingSince ?? open.running.beganAt;
    const endedAt = clock.now();
    this.#measure(open, present, startedAt, endedAt);
    if (!this.#willBeRepeated(request)) this.#meter(open, startedAt, endedAt);
    if (startedAt === undefined) return;
    const durationMs = endedAt - startedAt;
    count(times, open, durationMs);
    open.countWriterTime(durationMs, endedAt);
    // Most requests are short reads that never wait, and need no further accounting.
    if (!waited) times.addRunning(durationMs);
    const isSlow = limits.slowStatementMs > 0 && durationMs >= limits.slowStatementMs;
    if (!waited && !isSlow) return;
    const { beganAt, seenAt } = open.running;
    const { awaitedCommit } = open.conditions;
    const phases = this.#phases.phases({ startedAt, beganAt, seenAt, awaitedCommit, endedAt });
    if (waited) times.addPhases(phases);
    if (isSlow) this.#report(request, open, durationMs, phases, present === open, failed);
  }

  /** Reports the end of the request's last statement to the observer. */
  #measure(
    open: OpenDatabase,
    present: OpenDatabase | undefined,
    startedAt: Instant | undefined,
    endedAt: Instant,
  ): void {
    const code = this.#failure?.code;
    const isOpen = present === open;
    // After these errors, the client sends the statement to the leader, which counts it.
    if (code === 'notLeader' || (code === 'interrupted' && !isOpen)) open.observer?.discard();
    else {
      const outcome = outcomeOf(this.#failure, isOpen);
      open.observer?.finish(startedAt ?? endedAt, endedAt, open.tally.rowsSent, outcome);
    }
  }

  /**
   * Returns true if the client sends all statements of the request to the next leader. A script
   * resumes where it stopped, and a front end marks the statements that it replays.
   */
  #willBeRepeated({ kind }: SqlRequest): boolean {
    if (this.#failure?.code !== 'notLeader') return false;
    return kind !== 'script' && this.#replies.toldState === undefined;
  }

  /** Adds the request's statements to the usage of their database. */
  #meter(open: OpenDatabase, startedAt: Instant | undefined, endedAt: Instant): void {
    const { usageMeter } = this.#shared;
    if (usageMeter === undefined || open.observer === undefined) return;
    const { internalSums, sums } = open.observer;
    if (internalSums.statements > 0 && !this.#login.maySendInternalSql(open.name))
      usageMeter.add(open, internalSums, 0);
    else if (sums.statements === 0) return;
    const waitedMs = this.#phases.idleMsAt(endedAt) + open.tally.queuedMs;
    usageMeter.add(open, sums, Math.max(0, endedAt - (startedAt ?? endedAt) - waitedMs));
  }

  /**
   * Reports a slow request.
   * @param isOpen whether the session still has the database open
   */
  #report(
    request: SqlRequest,
    open: OpenDatabase,
    durationMs: number,
    phases: PhaseTimes,
    isOpen: boolean,
    failed: boolean,
  ): void {
    const { limits, onSlowStatement } = this.#shared;
    const usable = isOpen ? open : undefined;
    const normalized = open.observer?.slowestSql;
    const statement = {
      database: textOfName(open.name),
      request: request.kind,
      durationMs: Math.round(durationMs),
      waitingMs: Math.round(phases.waiting),
      committingMs: Math.round(phases.replicating),
      rows: failed ? undefined : rowsOf(request, usable),
      sql: normalized && shortened(Buffer.from(normalized), limits.maxLoggedSqlBytes),
    };
    onSlowStatement(statement, open.lifetime);
  }
}

function outcomeOf(failure: DqliteError | undefined, isOpen: boolean): Outcome {
  if (failure === undefined) return isOpen ? 'succeeded' : 'closed';
  const isBusy = (failure.wire & 0xff) === errorTable.busy.wire;
  return isBusy || failure.code === 'leadershipLost' ? 'refused' : 'failed';
}

function count(times: RequestTimes, { tally, use }: OpenDatabase, durationMs: number): void {
  if (tally.writes) {
    times.writes.add(durationMs);
    use.writes++;
  } else {
    times.reads.add(durationMs);
    use.reads++;
  }
  use.spentMs += durationMs;
}

const sqlKinds: ReadonlySet<Request['kind']> = new Set([
  ...(['exec', 'query', 'execSql', 'script', 'querySql', 'run', 'batch'] as const),
]);

function isSql(request: Request): request is SqlRequest {
  const { kind } = request;
  return sqlKinds.has(kind);
}

function rowsOf({ kind }: SqlRequest, open: OpenDatabase | undefined): number | undefined {
  if (open === undefined) return undefined;
  const reads = kind === 'query' || kind === 'querySql' || kind === 'run';
  return reads ? open.tally.rowsSent : Number(open.connection.changes());
}

function textOf(request: SqlRequest, open: OpenDatabase, maxBytes: number): string | undefined {
  const sql =
    'sql' in request ? request.sql : open.statements.prepared.find(request.statement)?.sql;
  return sql && shortened(sql, maxBytes);
}
