import { SessionBug } from '../base/assert.ts';
import { DqliteError, WireError } from '../base/errors.ts';
import type { Frame } from '../protocol/framer.ts';
import { textOfName } from '../protocol/kinds.ts';
import { decodeRequest } from '../protocol/requests.ts';
import { accessErrors } from './ports/access.ts';
import type { Output } from './ports/output.ts';
import type { RunningStatement, SessionStatus } from './ports/session-status.ts';
import { handle } from './requests/handlers.ts';
import type { ClientStage } from './sessions/input.ts';
import type { OpenDatabase } from './sessions/open-database.ts';
import { errorOf } from './sessions/replies.ts';
import type { RequestTrace } from './sessions/request-trace.ts';
import { RequestWatch } from './sessions/request-watch.ts';
import { type Client, Session, type SessionEvents } from './sessions/session.ts';
import type { Shared } from './sessions/shared.ts';
import type { Steps } from './waiting/task.ts';

/** Requests that one client gets answered in one turn of the event loop. */
const requestsPerTurn = 128;

/** Answers that are longer leave before the next request begins. */
const flushBytes = 16 * 1024;

/**
 * Serves one client: cuts requests out of its bytes, and has them answered one at a time and in order. The transport calls
 * `receive`, `drained` and `close`.
 */
export class RequestLoop {
  readonly session: Session;
  readonly #output: Output;
  readonly #watch: RequestWatch;
  /** The database of the request under way. The session drops it when leadership is lost. */
  #open: OpenDatabase | undefined;
  #working = false;
  /** No request begins until the next turn of the event loop, or until the client has read its answers. */
  #resting = false;

  constructor(
    shared: Shared,
    client: Client,
    events: Pick<SessionEvents, 'admit' | 'ended'>,
    trace: RequestTrace | undefined,
  ) {
    const requestEnded = (): void => this.#work();
    const admit = (session: Session): void => events.admit(session);
    const ended = (session: Session): void => events.ended(session);
    this.session = new Session(shared, client, { requestEnded, admit, ended }, trace);
    this.#output = client.output;
    this.#watch = new RequestWatch(shared, this.session.phases, trace);
  }

  /** The request for SQL that is not answered yet, if there is one. */
  get statement(): Omit<RunningStatement, 'id'> | undefined {
    const { task } = this.session;
    const statement = task.busy ? this.#watch.statement : undefined;
    return statement && { client: this.#output.client, waitsFor: task.awaited, ...statement };
  }

  /** The client, and what it does. */
  get status(): Omit<SessionStatus, 'id'> {
    const { identity, idleMs, open } = this.session;
    const { statement } = this;
    const isOpen = open?.transaction.isOpen === true;
    return {
      client: this.#output.client,
      user: identity.name,
      database: open && textOfName(open.name),
      doing: statement !== undefined ? 'statement' : isOpen ? 'transaction' : 'nothing',
      forMs: statement?.forMs ?? (isOpen ? idleMs : undefined),
      waitsFor: statement?.waitsFor,
      holdsWriteLock: open?.holdsLock === true,
      sql: statement?.sql,
    };
  }

  /** How far the client has come. A session that has ended counts as silent. */
  get stage(): ClientStage {
    return this.session.ended ? 'silent' : this.session.input.stage;
  }

  /** Takes bytes from the client, in pieces of any size. They must not change afterwards. */
  receive(bytes: Buffer): void {
    if (this.session.ended) return;
    this.session.input.push(bytes);
    const { onInterrupt } = this.session;
    if (onInterrupt !== undefined && this.session.input.interrupted) onInterrupt();
    if (this.#resting) this.#waitForMore();
    else this.#work();
  }

  /** The network has taken everything that was written. */
  drained(): void {
    this.session.updateMemory();
    this.session.answers.drained();
    if (!this.#resting) return;
    this.#resting = false;
    this.#work();
  }

  /** The client is gone. */
  close(): void {
    this.session.close();
  }

  #work(): void {
    const { session } = this;
    if (this.#working || this.#resting || session.ended) return;
    this.#working = true;
    try {
      if (session.input.version() !== undefined) this.#answerWaiting();
      if (!session.ended) {
        session.answers.flush();
        this.#waitForMore();
      }
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      session.end(error);
    } finally {
      this.#working = false;
    }
  }

  #answerWaiting(): void {
    const { answers, input, task, trace } = this.session;
    for (let answered = 0; !this.session.ended && !task.busy; answered++) {
      if (answers.writer.length > flushBytes) answers.flush();
      if (answers.full) {
        this.#resting = true;
        trace?.rests(answers.unreadBytes);
        return;
      }
      if (answered === requestsPerTurn) return void this.#restForTurn();
      const frame = input.next();
      if (frame === undefined) return;
      this.#serve(frame);
    }
  }

  #restForTurn(): void {
    this.#resting = true;
    this.session.shared.clock.nextTurn(() => {
      this.#resting = false;
      this.#work();
    });
  }

  #waitForMore(): void {
    this.session.input.rest();
    this.session.updateMemory();
  }

  #serve(frame: Frame): void {
    const { session } = this;
    this.#open = session.open;
    this.#open?.startRequest();
    this.#watch.arrive();
    let steps: Steps | undefined;
    let failed = false;
    try {
      const request = decodeRequest(frame);
      if (request.kind === 'unrecognized') throw DqliteError.of(request.error);
      if (session.identity.rights !== undefined) session.authorize(request);
      this.#watch.begin(request, session.open);
      steps = handle(session, request);
    } catch (error) {
      if (error instanceof WireError) {
        session.end(error);
        return;
      }
      failed = true;
      steps = this.#fail(error);
    }
    if (steps === undefined) {
      this.#answered(false);
      return;
    }
    session.requestBytes = frame.body.length;
    session.task.start(this.#finish(steps, failed));
    if (session.task.busy) this.#watch.wait();
  }

  /** Carries out the steps of a handler, or of a failure. */
  *#finish(steps: Steps, isFailure: boolean): Steps {
    let failed = isFailure;
    try {
      yield* steps;
    } catch (error) {
      if (error instanceof WireError) return this.session.end(error);
      failed = true;
      yield* this.#fail(error);
    }
    this.#answered(failed);
  }

  #answered(failed: boolean): void {
    const { session } = this;
    this.#open = undefined;
    if (session.ended) return;
    session.answered();
    this.#watch.end(session.open, failed);
  }

  /** Answers with a failure, as soon as what it says is certain. */
  *#fail(error: unknown): Steps {
    const { session } = this;
    if (error instanceof SessionBug) return session.discard(error);
    let failure = errorOf(error, session.open, session.shared.engine);
    const { open } = session;
    if (open !== undefined && !open.lost) {
      try {
        if (!tellsOfData(failure)) yield* open.conditions.untilCommitted();
        else if (!open.conditions.mayAnswer) yield* open.conditions.untilMet();
      } catch (unsettled) {
        failure = errorOf(unsettled, session.open, session.shared.engine);
      }
    }
    if (this.#open?.commits.hasProposed === true) failure = afterProposal(failure);
    // The client looks for the leader next: let it find one.
    if (failure.code === 'notLeader') yield* session.untilLeaderKnown();
    session.shared.times.failed(failure.code);
    session.replies.fail(failure, session.open);
    if (!accessErrors.has(failure.code)) return;
    session.login.audit('refused', { reason: failure.message });
    // What this client sends next makes no sense without the refused right.
    if (['mayNotEnter', 'passwordEnded', 'tokenEnded', 'mayNotSpeakRaft'].includes(failure.code))
      session.end();
  }
}

/** Clients send a request again that was not executed. So a request that has committed something, or may have, ends in doubt. */
function afterProposal(failure: DqliteError): DqliteError {
  const { code, message } = failure;
  if (code === 'notLeader') return DqliteError.of('leadershipLost');
  return code === 'engineRestarted' ? DqliteError.of('leadershipLost', message) : failure;
}

/** The failure shows something of the data: it has to be as certain as a row. */
function tellsOfData({ code }: DqliteError): boolean {
  return code === 'sqlite' || code === 'rowsYielded';
}
