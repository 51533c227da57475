import { SessionBug } from '../base/assert.ts';
import { DqliteError, WireError } from '../base/errors.ts';
import type { Frame } from '../protocol/framer.ts';
import { textOfName } from '../protocol/kinds.ts';
import { openFlag } from '../protocol/open-flags.ts';
import { decodeRequest } from '../protocol/requests.ts';
import { accessErrors, hasNoAccess } from './access/access.ts';
import type { Output } from './ports/output.ts';
import type { RunningStatement, SessionStatus } from './ports/session-status.ts';
import { type Handlers, handle } from './requests/handlers.ts';
import type { ClientStage } from './sessions/input.ts';
import type { OpenDatabase } from './sessions/open-database.ts';
import { errorOf } from './sessions/replies.ts';
import { RequestMonitor } from './sessions/request-monitor.ts';
import type { RequestTrace } from './sessions/request-trace.ts';
import { type Client, Session, type SessionEvents } from './sessions/session.ts';
import type { Shared } from './sessions/shared.ts';
import { untilIssuedFrom } from './waiting/revocation-time.ts';
import type { Steps } from './waiting/task.ts';

/** The maximum number of requests served for one client in a single event loop turn. */
const requestsPerTurn = 128;

/** Buffered responses are flushed before the next request once they exceed this size. */
const flushBytes = 16 * 1024;

/**
 * Serves one client by splitting its byte stream into requests and handling them one at a time, in
 * order. The transport calls `receive`, `drained` and `close`.
 */
export class RequestLoop {
  readonly session: Session;
  readonly #handlers: Partial<Handlers>;
  readonly #output: Output;
  readonly #watch: RequestMonitor;
  /**
   * The database that the current request uses. The loop keeps its own reference because the
   * session drops its reference when leadership is lost.
   */
  #open: OpenDatabase | undefined;
  #requestNumber = 0;
  /** The last request that arrived outside a transaction, and so began the one that is open. */
  #transactionNumber = 0;
  /** When the first pages of the latest import arrived. */
  #importSince = 0;
  /** The last request that brought pages of an import. */
  #importNumber = 0;
  #working = false;
  /**
   * While true, no new request starts until the next event loop turn, or until the client has read
   * its responses.
   */
  #paused = false;
  #holdsResponse = false;

  constructor(
    shared: Shared,
    handlers: Partial<Handlers>,
    client: Client,
    events: Omit<SessionEvents, 'requestEnded'>,
    trace: RequestTrace | undefined,
  ) {
    const requestEnded = (): void => this.#work();
    const { admit, setParked } = events;
    const ended = (session: Session): void => {
      this.#watch.abandon();
      events.ended(session);
    };
    this.session = new Session(shared, client, { requestEnded, admit, setParked, ended }, trace);
    this.#handlers = handlers;
    this.#output = client.output;
    this.#watch = new RequestMonitor(this.session);
  }

  /** The SQL request in flight, if any. */
  get statement(): Omit<RunningStatement, 'id'> | undefined {
    const { task } = this.session;
    const statement = task.busy ? this.#watch.statement : undefined;
    return statement && { client: this.#output.client, waitsFor: task.awaited, ...statement };
  }

  /** The client's identity and current activity. */
  get status(): Omit<SessionStatus, 'id'> {
    const { identity, idleMs, open, shared, task } = this.session;
    const { statement } = this;
    const doing = statement === undefined ? this.#activityBetweenStatements() : 'statement';
    const importMs =
      doing === 'import' ? Math.round(shared.clock.now() - this.#importSince) : undefined;
    return {
      client: this.#output.client,
      user: identity.name,
      database: open && textOfName(open.name),
      ...(open?.isOutdated && { isOutdated: true }),
      doing,
      work: `${doing}-${doing === 'transaction' ? this.#transactionNumber : this.#requestNumber}`,
      forMs: statement?.forMs ?? (doing === 'transaction' ? idleMs : importMs),
      waitsFor: statement?.waitsFor ?? (doing === 'import' ? task.awaited : undefined),
      isRunning: statement !== undefined && task.isRunning,
      holdsWriteLock: open?.holdsLock === true,
      sql: statement?.sql,
    };
  }

  #activityBetweenStatements(): SessionStatus['doing'] {
    const { arriving, open, routing, task } = this.session;
    // An import's last request stays in flight until the commit, for which other writers wait too.
    const isLoading = task.busy && this.#requestNumber === this.#importNumber;
    if (arriving !== undefined || isLoading) return 'import';
    if (open?.inTransaction === true || open?.holdsLock === true) return 'transaction';
    return routing === 'relaying' ? 'relay' : 'nothing';
  }

  /**
   * How far the client has progressed since it connected: no request yet, sending requests, or with
   * an open database (see `ClientStage`). A closed session is reported as `silent`, like one that
   * has sent no request.
   */
  get stage(): ClientStage {
    return this.session.ended ? 'silent' : this.session.input.stage;
  }

  /**
   * Accepts bytes from the client, in chunks of any size. The caller must not modify them
   * afterwards.
   */
  receive(bytes: Buffer): void {
    if (this.session.ended) return;
    this.session.input.push(bytes);
    const { onInterrupt } = this.session;
    if (onInterrupt !== undefined && this.session.input.interrupted) onInterrupt();
    if (this.#paused) this.#waitForMore();
    else this.#work();
  }

  /** Called when the network has accepted everything that was written. */
  drained(): void {
    this.session.updateMemory();
    this.session.responses.drained();
    if (!this.#paused) return;
    this.#paused = false;
    this.#work();
  }

  /** Called when the client has disconnected. */
  close(): void {
    this.session.close();
  }

  #work(): void {
    const { session } = this;
    if (this.#working || this.#paused || session.ended) return;
    this.#working = true;
    try {
      if (session.input.version() !== undefined) this.#serveWaiting();
      if (!session.ended) {
        if (!this.#holdsResponse) session.responses.flush();
        this.#waitForMore();
      }
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      session.end(error);
    } finally {
      this.#working = false;
    }
  }

  #serveWaiting(): void {
    const { responses, input, task, trace } = this.session;
    for (let served = 0; !this.session.ended && !task.busy; served++) {
      if (responses.writer.length > flushBytes) responses.flush();
      if (responses.full) {
        this.#paused = true;
        trace?.pausedForClient(responses.unreadBytes);
        return;
      }
      if (served === requestsPerTurn) return void this.#restForTurn();
      const frame = input.next();
      if (frame === undefined) return;
      this.#serve(frame);
    }
  }

  #restForTurn(): void {
    this.#paused = true;
    this.session.shared.clock.nextTurn(() => {
      this.#paused = false;
      this.#work();
    });
  }

  #waitForMore(): void {
    this.session.input.applyBackpressure();
    this.session.updateMemory();
  }

  #serve(frame: Frame): void {
    const { session } = this;
    session.unpark();
    this.#open = session.open;
    this.#requestNumber++;
    if (this.#open?.inTransaction !== true) this.#transactionNumber = this.#requestNumber;
    this.#open?.startRequest(session.replies.toldState !== undefined);
    this.#watch.arrive();
    let steps: Steps | undefined;
    let failed = false;
    try {
      const request = decodeRequest(frame);
      if (request.kind === 'load') {
        this.#importNumber = this.#requestNumber;
        if (request.first === 1) this.#importSince = session.shared.clock.now();
      }
      if (request.kind === 'unrecognized') throw DqliteError.of(request.error);
      // Close first, so that a request behind a refused OPEN cannot reach the previous database.
      if (request.kind === 'open' && (request.flags & openFlag.replaces) !== 0n)
        session.leaveDatabase();
      if (session.identity.rights !== undefined || this.#open?.isRestricted === true)
        session.authorize(request);
      this.#watch.begin(request, session.open);
      steps = handle(this.#handlers, session, request);
    } catch (error) {
      if (error instanceof WireError) {
        session.end(error);
        return;
      }
      failed = true;
      steps = this.#fail(error);
    }
    if (steps === undefined) {
      this.#responded(false);
      return;
    }
    session.requestBytes = frame.body.length;
    session.task.start(this.#finish(steps, failed));
    if (session.task.busy) this.#watch.wait();
  }

  /** Runs the remaining steps of a handler or of an error response. */
  *#finish(steps: Steps, isFailure: boolean): Steps {
    let failed = isFailure;
    try {
      yield* steps;
    } catch (error) {
      if (error instanceof WireError) return this.session.end(error);
      failed = true;
      yield* this.#fail(error);
    }
    this.#responded(failed);
    if (this.session.revokedBefore !== undefined)
      yield* this.#holdUntil(this.session.revokedBefore);
  }

  /**
   * Delays the response to a drop until new tokens work. The response is complete by now, so a change
   * of leader cannot take it back.
   */
  *#holdUntil(second: number): Steps {
    const { session } = this;
    session.revokedBefore = undefined;
    this.#holdsResponse = true;
    yield* untilIssuedFrom(second, session.shared.clock, session.task);
    this.#holdsResponse = false;
  }

  #responded(failed: boolean): void {
    const { session } = this;
    this.#open = undefined;
    if (session.ended) return;
    session.responded();
    this.#watch.end(session.open, failed);
  }

  /**
   * Sends an error response. An error can reveal data, so this first waits until that data is
   * committed and known to be fresh.
   */
  *#fail(error: unknown): Steps {
    const { session } = this;
    if (error instanceof SessionBug) return session.discard(error);
    let failure = errorOf(error, session.open, session.shared.engine);
    const { open } = session;
    if (open !== undefined && !open.lost) {
      try {
        if (!revealsData(failure)) yield* open.conditions.untilCommitted();
        else if (!open.conditions.mayRespond) yield* open.conditions.untilMet();
      } catch (unsettled) {
        failure = errorOf(unsettled, session.open, session.shared.engine);
      }
    }
    if (this.#open?.commits.hasProposed === true) failure = afterProposal(failure);
    if (failure.code === 'leadershipLost' && this.#open?.wouldRepeatWrite === true)
      failure = DqliteError.of('outcomeUnknown', failure.message);
    // A client that receives `notLeader` will next ask who the leader is, so delay the error until
    // a leader is known.
    if (failure.code === 'notLeader') yield* session.untilLeaderKnown();
    session.shared.times.failed(failure.code);
    this.#watch.fail(failure);
    session.replies.fail(failure, session.open);
    if (!accessErrors.has(failure.code)) return;
    session.login.audit('refused', { reason: failure.message });
    // Close the connection, since none of the client's later requests can work without the
    // permission that was denied.
    const endsToken = failure.code === 'tokenRevoked' && hasNoAccess(session.identity);
    if (
      endsToken ||
      ['mayNotEnter', 'passwordEnded', 'tokenEnded', 'mayNotSpeakRaft'].includes(failure.code)
    )
      session.end();
  }
}

/**
 * Adjusts the error of a request that has already proposed a transaction. That transaction may
 * still commit, so the error must report an unknown outcome. An error that said the request was not
 * executed would lead the client to run it a second time.
 */
function afterProposal(failure: DqliteError): DqliteError {
  const { code, message } = failure;
  if (code === 'notLeader') return DqliteError.of('leadershipLost');
  const isInDoubt = code === 'engineRestarted' || code === 'pageLost';
  return isInDoubt ? DqliteError.of('leadershipLost', message) : failure;
}

/**
 * Returns true if the error reveals something about the data, in which case it needs the same
 * consistency guarantees as a query result.
 */
function revealsData({ code }: DqliteError): boolean {
  return code === 'sqlite' || code === 'rowsYielded';
}
