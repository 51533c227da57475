import { SessionBug } from '../../base/assert.ts';
import { DqliteError, type ErrorName, WireError } from '../../base/errors.ts';
import { MessageTooLarge, type ProtocolVersion } from '../../protocol/framer.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { Request, RequestOf } from '../../protocol/requests.ts';
import type { Response } from '../../protocol/responses.ts';
import type { Writer } from '../../protocol/words.ts';
import type { Requester } from '../execution/context.ts';
import {
  checkDatabase,
  checkRequest,
  concernsOpenDatabase,
  type Identity,
  readerOf,
} from '../ports/access.ts';
import { newest } from '../ports/freshness.ts';
import type { Output } from '../ports/output.ts';
import type { Interruption } from '../ports/session-status.ts';
import { type Steps, Task } from '../waiting/task.ts';
import { waitForTurn } from '../waiting/waits.ts';
import { Answers } from './answers.ts';
import { type MemoryHolder, MemoryShare } from './client-memory.ts';
import { Input } from './input.ts';
import type { NewContent } from './new-content.ts';
import { OpenDatabase } from './open-database.ts';
import type { OpenOptions } from './open-options.ts';
import { PhaseClock } from './phase-clock.ts';
import { errorOf, Replies } from './replies.ts';
import type { RequestTrace } from './request-trace.ts';
import { SessionLogin } from './session-login.ts';
import type { Shared } from './shared.ts';
import { TransactionWatch } from './transaction-watch.ts';

/** Whom a session tells about itself. */
export interface SessionEvents {
  /** A request that had to wait has ended: the next one may begin. */
  requestEnded(): void;
  /** The client wants to open its first database. @throws DqliteError `tooManyConnections` */
  admit(session: Session): void;
  ended(session: Session): void;
}

/** A client that has connected: the way back to it, and who it is. */
export interface Client {
  readonly output: Output;
  readonly identity: Identity;
}

/** What this server keeps for one client, and what request handlers use of it. */
export class Session implements MemoryHolder, Requester {
  readonly shared: Shared;
  readonly input: Input;
  readonly answers: Answers;
  readonly replies: Replies;
  readonly login: SessionLogin;
  readonly task: Task;
  readonly memory: MemoryShare;
  readonly phases: PhaseClock;
  readonly trace: RequestTrace | undefined;
  /** Stops the statement that runs on an SQL thread for this session. Undefined: none does. */
  onInterrupt: (() => void) | undefined;
  /** How new the data must be that the client reads here while this server follows. */
  accepted = newest;
  /** Memory of the request under way, when it had to wait. */
  requestBytes = 0;
  /** The SQLite file that the client is sending. */
  arriving: NewContent | undefined;
  readonly #events: SessionEvents;
  readonly #output: Output;
  readonly #transactionWatch: TransactionWatch;
  #database: OpenDatabase | undefined;
  #ended = false;

  constructor(
    shared: Shared,
    { output, identity }: Client,
    events: SessionEvents,
    trace: RequestTrace | undefined,
  ) {
    const { clock, limits } = shared;
    this.shared = shared;
    this.login = new SessionLogin(shared, output, identity);
    this.trace = trace;
    this.#events = events;
    this.#output = output;
    this.input = new Input(output, limits);
    this.answers = new Answers(output, clock, limits);
    this.replies = new Replies(this.answers, trace);
    this.phases = new PhaseClock(clock, trace);
    this.task = new Task(() => events.requestEnded(), this.phases);
    this.memory = new MemoryShare(shared.clientMemory);
    this.#transactionWatch = new TransactionWatch({
      clock,
      task: this.task,
      limits,
      expire: (open) => this.#expire(open, 'transactionExpired'),
    });
  }

  /** Who the client is. */
  get identity(): Identity {
    return this.login.identity;
  }

  get ended(): boolean {
    return this.#ended;
  }

  /** The version of the protocol that the client speaks. */
  get version(): ProtocolVersion {
    return this.input.version() ?? 'v1';
  }

  /** The open database. Undefined: the client has none. */
  get open(): OpenDatabase | undefined {
    return this.#database;
  }

  /**
   * Checks whether the client may send this request now, and applies what has changed in its rights to the open database.
   * @throws DqliteError the refusal
   */
  authorize(request: Request): void {
    const { identity, open } = this;
    checkRequest(identity, request);
    if (open === undefined || !concernsOpenDatabase(request)) return;
    try {
      checkDatabase(identity, open.name);
    } catch (error) {
      this.#dropDatabase()?.close();
      throw error;
    }
    open.restrict(readerOf(identity, open.name));
  }

  /** The database that a request names. @throws DqliteError `noDatabase` */
  database(id: number | bigint): OpenDatabase {
    const open = this.#database;
    if (open === undefined || Number(id) !== 0) throw DqliteError.of('noDatabase');
    return open;
  }

  /** Opens the only database of this session. @throws DqliteError */
  openDatabase(name: string, { follows, format }: Pick<OpenOptions, 'follows' | 'format'>): void {
    if (this.#database !== undefined) throw DqliteError.of('alreadyOpen');
    if (name === '' || name === ':memory:') throw DqliteError.of('badDatabaseName');
    if (this.shared.machine.settings.isReserved(name)) throw DqliteError.of('reservedDatabaseName');
    const readOnlyFor = readerOf(this.identity, name);
    if (readOnlyFor !== undefined && !this.shared.machine.replicas.has(name)) {
      throw DqliteError.refusal('mayOnlyRead', readOnlyFor, textOfName(name));
    }
    this.#events.admit(this);
    this.input.admit();
    this.replies.describes = format === 'described';
    this.#database = OpenDatabase.open(this.shared, {
      name,
      format,
      follows,
      readOnlyFor,
      requester: this,
      trace: this.trace,
      client: this.login.userOrHost,
      accepted: () => this.accepted,
      cancelled: () => this.input.cancelled(),
    });
  }

  /** This server may execute SQL for this session now: it leads, or it follows and its data is new enough. */
  get ready(): boolean {
    if (this.shared.machine.leadingTerm !== undefined) return true;
    return this.#database?.follows === true && this.#database.conditions.proven;
  }

  /** Waits until this server may execute SQL for this session. @throws DqliteError `notLeader`, `diskFull`, `stateMachineStopped` */
  *untilReady(): Steps {
    const { leaderWatch, machine, readyQueue } = this.shared;
    if (this.#database?.follows === true) return yield* this.#database.conditions.untilProven();
    if (machine.leadershipPending) {
      yield* this.task.pause((waiter) => readyQueue.wait(waiter), undefined);
    }
    if (machine.leadingTerm !== undefined) return;
    const isFinal = machine.stopped !== undefined && leaderWatch.leadsOn;
    throw DqliteError.of(isFinal ? 'stateMachineStopped' : 'notLeader');
  }

  /** Waits until the cluster has a new leader, if it is about to get one. */
  *untilLeaderKnown(): Steps {
    const { leaderWatch } = this.shared;
    if (!leaderWatch.pending) return;
    yield* this.task.pause((waiter) => leaderWatch.wait(waiter), undefined);
  }

  get writer(): Writer {
    return this.answers.writer;
  }

  reply(response: Response): void {
    this.replies.write(response);
  }

  /** Lets other sessions run. When leadership is lost meanwhile, the request fails with `ifLost`. */
  letOthersRun(ifLost: ErrorName): Steps {
    return this.task.pause((waiter) => waitForTurn(this.shared.clock, waiter), ifLost);
  }

  /** Sends as much of a long answer as is written, lets other sessions run, and waits for a client that reads slowly. */
  *sendSlice(ifLost: 'interrupted' | undefined): Steps {
    this.answers.flush();
    if (this.answers.full) this.updateMemory();
    yield* this.task.pause((waiter) => this.answers.waitForCapacity(waiter), ifLost);
  }

  /** Counts the memory that the server holds for this client. Call it after every change. */
  updateMemory(): void {
    if (this.#ended) return;
    const request = this.task.busy ? this.requestBytes : 0;
    const kept = this.#database?.statements.prepared.memoryBytes ?? 0;
    this.memory.hold(this.input.bufferedBytes + request + kept + this.answers.unreadBytes);
  }

  /** Called when all clients together hold too much memory and this one holds the most. */
  giveWay(): void {
    const { busy } = this.task;
    // A waiting request fails, and the client may go on.
    this.task.lose('clientMemoryFull');
    if (busy && !this.task.busy) return;
    // A client that waits for an answer would take this error for it.
    const isSending = !busy && this.input.bufferedBytes > 0;
    this.end(isSending ? DqliteError.of('clientMemoryFull') : undefined);
  }

  /** Leadership is lost: the client must open its database again. The connection stays. */
  leadershipLost(): void {
    const open = this.#dropDatabase();
    this.task.lose();
    open?.close();
  }

  /** This server leads now, or its databases are replaced: a client that has read here as from a follower must open its database again. */
  followingEnded(): void {
    if (this.#database?.follows === true) this.leadershipLost();
  }

  /** The same when the engine has failed and must not be called any more. */
  engineLost(): void {
    const open = this.#dropDatabase();
    this.task.lose('engineRestarted');
    open?.abandon();
  }

  /** For an operator: ends the running statement, or else the open transaction. */
  interrupt(): Interruption {
    if (this.task.busy) {
      if (this.onInterrupt === undefined) return this.task.interrupt() ? 'statement' : 'commit';
      this.onInterrupt();
      return 'statement';
    }
    const open = this.#database;
    if (open?.transaction.isOpen !== true) return 'nothing';
    this.#expire(open, 'transactionKilled');
    return 'transaction';
  }

  /** How long the client has sent nothing while a transaction is open, in milliseconds. */
  get idleMs(): number {
    return Math.round(this.#transactionWatch.idleMs);
  }

  /** A request was answered. */
  answered(): void {
    if (this.#database !== undefined) this.#transactionWatch.answered(this.#database);
  }

  /**
   * Ends the session and closes the connection. The client is told the reason, except for bytes that are no message of the
   * protocol.
   */
  end(reason?: WireError | DqliteError): void {
    if (this.#ended) return;
    if (reason instanceof WireError) this.trace?.malformed(reason);
    const told = reason instanceof MessageTooLarge ? this.input.refusalOf(reason) : reason;
    if (told instanceof DqliteError) this.replies.fail(told, this.#database);
    this.answers.flush();
    this.close();
    this.#output.close();
  }

  /**
   * Ends the session after an assertion about its own state has failed. Closing its SQL connection
   * releases all that it holds, and the other sessions never saw its uncommitted pages.
   */
  discard(bug: SessionBug): void {
    const { times, onSessionBug } = this.shared;
    const open = this.#dropDatabase();
    onSessionBug(bug, open && textOfName(open.name));
    times.failed('sessionFailed');
    // The answer to a script reports how many of its statements have run, which must be certain.
    const isInDoubt =
      open !== undefined &&
      this.task.busy &&
      (open.commits.hasProposed ||
        ((this.replies.ranBytes ?? 0) > 0 && !open.conditions.committed));
    open?.close();
    const failure = DqliteError.of('sessionFailed');
    // A client without a request would take the error for the answer to its next one.
    if (!this.task.busy) this.end();
    else this.end(isInDoubt ? DqliteError.of('leadershipLost', failure.message) : failure);
  }

  /** Gives the connection away, because the client is another server: it carries Raft from now on. */
  becomePeer(peer: RequestOf<'connect'>): void {
    const rest = this.input.takeRest();
    this.answers.flush();
    this.close();
    this.#output.becomePeer(peer, rest);
  }

  /** The client is gone: its open transaction is rolled back, and its write lock is free at once. */
  close(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#transactionWatch.stop();
    this.task.cancel();
    this.arriving?.release();
    this.#database?.close();
    this.#database = undefined;
    this.input.close();
    this.memory.hold(0);
    this.trace?.ended();
    this.#events.ended(this);
  }

  #dropDatabase(): OpenDatabase | undefined {
    const open = this.#database;
    this.#database = undefined;
    this.arriving?.release();
    this.arriving = undefined;
    this.#transactionWatch.stop();
    this.updateMemory();
    return open;
  }

  #expire(open: OpenDatabase, reason: 'transactionExpired' | 'transactionKilled'): void {
    try {
      open.transaction.abort(DqliteError.of(reason));
    } catch (error) {
      if (error instanceof SessionBug) {
        this.discard(error);
        return;
      }
      // SQLite could not roll back. Closing the SQL connection does it, too.
      errorOf(error, open, this.shared.engine);
      this.#dropDatabase()?.close();
    }
  }
}
