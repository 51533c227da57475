import { SessionBug } from '../../base/assert.ts';
import { DqliteError, type ErrorName, WireError } from '../../base/errors.ts';
import type { UsageTotals } from '../../protocol/database-usage.ts';
import { MessageTooLarge, type ProtocolVersion } from '../../protocol/framer.ts';
import { importTargetOf } from '../../protocol/internal-files.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { Request, RequestOf } from '../../protocol/requests.ts';
import type { Response } from '../../protocol/responses.ts';
import type { Writer } from '../../protocol/words.ts';
import type { Fork } from '../../replica/fork.ts';
import {
  accessFor,
  checkDatabase,
  checkRequest,
  concernsOpenDatabase,
  type DatabaseUser,
  type Identity,
  lacksPages,
  manages,
  readerOf,
  refusalToDrop,
  refusalToRead,
} from '../access/access.ts';
import type { Requester } from '../execution/context.ts';
import { newest } from '../ports/freshness.ts';
import type { Output } from '../ports/output.ts';
import type { Routing } from '../ports/relay.ts';
import type { Interruption } from '../ports/session-status.ts';
import { type Steps, Task } from '../waiting/task.ts';
import { resultOf, waitFor, waitForTurn } from '../waiting/waits.ts';
import { type MemoryHolder, MemoryShare, unsentPollMs } from './client-memory.ts';
import type { ConnectionPurpose } from './connection-limits.ts';
import { beforeDrop, dropScratchOf } from './drop-hook.ts';
import { Input } from './input.ts';
import type { NewContent } from './new-content.ts';
import { onlyEndsTransaction } from './only-ends-transaction.ts';
import { OpenDatabase } from './open-database.ts';
import type { OpenOptions } from './open-options.ts';
import { PhaseClock } from './phase-clock.ts';
import { errorOf, Replies } from './replies.ts';
import type { RequestTrace } from './request-trace.ts';
import { ResponseBuffer } from './response-buffer.ts';
import { SessionLogin } from './session-login.ts';
import type { Shared } from './shared.ts';
import { TransactionMonitor } from './transaction-monitor.ts';
import type { Upload } from './upload-queue.ts';

/** The callbacks through which a session reports to its owner. */
export interface SessionEvents {
  /** Called when a request that had to wait has completed, so that the next one can start. */
  requestEnded(): void;
  /** See `Session.admit`. */
  admit(session: Session, use: ConnectionPurpose): void;
  /** See `Session.park`. */
  setParked(session: Session, isParked: boolean): void;
  ended(session: Session): void;
}

/** A connected client's output channel and identity. */
export interface Client {
  readonly output: Output;
  readonly identity: Identity;
}

/** The server-side state of one client, and the interface that request handlers use. */
export class Session implements MemoryHolder, Requester {
  readonly shared: Shared;
  readonly input: Input;
  readonly output: Output;
  readonly responses: ResponseBuffer;
  readonly replies: Replies;
  readonly login: SessionLogin;
  readonly task: Task;
  readonly memory: MemoryShare;
  readonly phases: PhaseClock;
  readonly trace: RequestTrace | undefined;
  /** Interrupts this session's statement on an SQL thread. Undefined if there is none. */
  onInterrupt: (() => void) | undefined;
  /** The client's freshness requirement for reads while this server is a follower. */
  accepted = newest;
  /** The memory held by the current request, if it had to wait. */
  requestBytes = 0;
  /** The SQLite file that the client is uploading. */
  arriving: NewContent | undefined;
  /** The database that the request in flight is sending without having opened it. */
  streamed: string | undefined;
  /** The usage totals of the database that the client has dropped last. */
  finalTotals: UsageTotals | null = null;
  /** If the current request has dropped a database, the first `iat` that is valid for its name. */
  revokedBefore: number | undefined;
  routing: Routing = 'unknown';
  readonly #events: SessionEvents;
  readonly #transactionMonitor: TransactionMonitor;
  #database: OpenDatabase | undefined;
  #administers = false;
  #isParked = false;
  #awaitsNewClient = false;
  /** See `openFlag.adHoc`. */
  isAdHoc = false;
  /** True if the previous `enforceAccess` found a request that the client may no longer make. */
  #wasOverdue = false;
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
    this.output = output;
    const queueUpload = (sizeBytes: number, resume: () => void): Upload | undefined => {
      if (this.task.busy) return undefined;
      return shared.clientMemory.upload(sizeBytes, this.#database?.holdsLock === true, resume);
    };
    this.input = new Input(output, limits, shared.clientMemory.isPaced ? queueUpload : undefined);
    this.responses = new ResponseBuffer(output, clock, limits);
    this.replies = new Replies(this.responses, trace);
    this.phases = new PhaseClock(clock, trace);
    this.task = new Task(() => events.requestEnded(), this.phases);
    this.memory = new MemoryShare(shared.clientMemory);
    this.#transactionMonitor = new TransactionMonitor({
      clock,
      task: this.task,
      limits,
      expire: (open) =>
        open.fork ? this.closeDatabase() : this.#expire(open, DqliteError.of('transactionExpired')),
    });
  }

  get identity(): Identity {
    return this.login.identity;
  }

  get ended(): boolean {
    return this.#ended;
  }

  /** The protocol version that the client speaks. */
  get version(): ProtocolVersion {
    return this.input.version() ?? 'v1';
  }

  /** The client's open database, if any. */
  get open(): OpenDatabase | undefined {
    return this.#database;
  }

  /**
   * Checks that the client is allowed to send this request, and applies any change in its access to
   * the open database.
   * @throws DqliteError if access is denied
   */
  authorize(request: Request): void {
    const { identity, open } = this;
    checkRequest(identity, request);
    if (open === undefined || !concernsOpenDatabase(request)) return;
    const access = this.accessTo(open.name);
    const refusal = refusalToRead(identity, open.name, access);
    if (refusal === undefined) {
      open.restrict(readerOf(identity, open.name, access));
      return;
    }
    // The database stays open, because a suspension may end.
    if (refusal.code !== 'suspended') this.closeDatabase();
    else {
      if (open.inTransaction) this.#expire(open, refusal);
      if (onlyEndsTransaction(request, open.statements.prepared)) return;
    }
    throw refusal;
  }

  /** Returns a database's `access` setting as it applies to this client. */
  accessTo(database: string, administers = this.#administers): DatabaseUser['access'] {
    const access = this.shared.machine.settings.accessOf(database);
    if (access === 'read-write') return access;
    return accessFor(this.identity, { database, access, administers });
  }

  /** @throws DqliteError unless the client may write to the database at this moment */
  checkWriter(database: string): void {
    const { identity } = this;
    const access = this.accessTo(database);
    checkDatabase(identity, database, access);
    const reader = readerOf(identity, database, access);
    if (reader !== undefined)
      throw DqliteError.refusal('mayOnlyRead', reader, textOfName(database));
  }

  /**
   * Applies a loss of access without waiting for the client's next request. Must be called every
   * second. An idle transaction is rolled back. A request in flight has until the following call to
   * finish, and then the session ends.
   */
  enforceAccess(): void {
    const { identity, open, streamed, task } = this;
    const name = streamed ?? open?.name;
    const wasOverdue = this.#wasOverdue;
    this.#wasOverdue = false;
    if (name === undefined || !(task.busy || open?.inTransaction === true)) return;
    const access = this.accessTo(name, streamed !== undefined || this.#administers);
    let refusal = refusalToRead(identity, name, access);
    const reader = open?.holdsLock === true ? readerOf(identity, name, access) : undefined;
    if (reader !== undefined)
      refusal ??= DqliteError.refusal('mayOnlyRead', reader, textOfName(name));
    if (refusal === undefined) return;
    this.#wasOverdue = task.busy;
    if (task.busy && !wasOverdue) return;
    this.login.audit('refused', { reason: refusal.message });
    // Send no error, because the client would conclude that its request was not executed.
    if (task.busy) this.end();
    else if (open !== undefined) this.#expire(open, refusal);
  }

  /**
   * Returns the error if the client may not drop the database. Otherwise, has the other members send
   * their usage counts before the client can commit the drop, so that the final totals have them.
   */
  #announceDrop(name: string): DqliteError | undefined {
    const { machine, usageMeter } = this.shared;
    const open = this.#database;
    const refusal = refusalToDrop(this.identity, name);
    const isMetered = usageMeter !== undefined && importTargetOf(name) === undefined;
    const mayDrop = refusal === undefined && machine.leadingTerm !== undefined;
    if (isMetered && mayDrop && open?.holdsLock === true && open.fork === undefined)
      open.conditions.delayBy(resultOf(this.task, usageMeter.collect(name)));
    return refusal;
  }

  /**
   * Returns the database that a request refers to by id.
   * @throws DqliteError `noDatabase`
   */
  database(id: number | bigint): OpenDatabase {
    const open = this.#database;
    if (open === undefined || Number(id) !== 0) throw DqliteError.of('noDatabase');
    return open;
  }

  /**
   * Opens the session's database. A session can have only one.
   * @throws DqliteError
   */
  openDatabase(
    name: string,
    { follows, fork, format }: Pick<OpenOptions, 'follows' | 'fork' | 'format'>,
    administers = false,
  ): void {
    if (this.#database !== undefined) throw DqliteError.of('alreadyOpen');
    if (name === '' || name === ':memory:') throw DqliteError.of('badDatabaseName');
    if (this.shared.machine.settings.isReserved(name)) throw DqliteError.of('reservedDatabaseName');
    const access = this.accessTo(name, administers);
    checkDatabase(this.identity, name, access);
    const readOnlyFor = readerOf(this.identity, name, access);
    if (readOnlyFor !== undefined && !this.shared.machine.replicas.has(name)) {
      throw DqliteError.refusal('mayOnlyRead', readOnlyFor, textOfName(name));
    }
    this.admit(name, administers);
    this.replies.describes = format === 'described';
    this.#database = OpenDatabase.open(this.shared, {
      name,
      format,
      follows,
      fork,
      checkWriter: () => this.checkWriter(name),
      isMaintenance: () =>
        administers && !this.isAdHoc && manages(this.identity, importTargetOf(name) ?? name),
      refusalToDrop: () => this.#announceDrop(name),
      lacksPages: () => lacksPages(this.identity, name),
      onNamePassing: (isDrop) =>
        isDrop ? beforeDrop(this, name) : dropScratchOf(this.shared, name),
      requester: this,
      trace: this.trace,
      client: this.login.userOrHost,
      accepted: () => this.accepted,
      cancelled: () => this.input.cancelled(),
    });
    this.#administers = administers;
    this.#database.restrict(readOnlyFor);
  }

  /**
   * Counts the client toward the limits on connections, and protects it from eviction.
   * @param database undefined if the client is being relayed
   * @throws DqliteError `noDescriptors`, or the errors of `ConnectionLimits.check`
   */
  admit(database?: string, administers = false): void {
    this.#events.admit(this, { identity: this.identity, database, administers });
    this.input.admit();
  }

  /**
   * Marks the session as idle until its next request. It may end meanwhile: a remote one if a client
   * needs its place, and an in-process one if the pool of connections does not keep it.
   * @param continues false if that request will come from another client of a front end
   */
  park(continues: boolean): void {
    this.#isParked = true;
    this.#awaitsNewClient = !continues && this.#database?.inTransaction !== true;
    this.#events.setParked(this, true);
    if (this.output.isInProcess !== true) return;
    this.#database?.park(continues, () => {
      this.closeDatabase();
      this.end();
    });
  }

  /** Called before each request. */
  unpark(): void {
    if (!this.#isParked) return;
    this.#isParked = false;
    this.#events.setParked(this, false);
    this.#database?.unpark();
    if (this.#awaitsNewClient) this.#database?.beginClient();
  }

  /** Frees the idle connections that the session keeps, if its database has been dropped. */
  closeIfOutdated(): void {
    const open = this.#database;
    if (open?.isOutdated !== true) return;
    this.shared.databaseOf(open.replica).connections.release();
    // A request may already be on its way, and this error tells its sender that it was not executed.
    if (this.#isParked) this.end(DqliteError.of('notLeader'));
  }

  /** Starts afresh on a fork of the open database. If this throws, the session has no database. */
  reopenOn(fork: Fork): void {
    const { format, name } = this.database(0);
    this.closeDatabase();
    this.openDatabase(name, { follows: false, fork, format }, this.#administers);
  }

  /** Closes the session's database, if it has one, and rolls back its transaction. */
  closeDatabase(): void {
    this.#dropDatabase()?.close();
  }

  /** Like `closeDatabase`, for a client that moves on to another database between two requests. */
  leaveDatabase(): void {
    this.#dropDatabase()?.leave();
  }

  /**
   * True if this server can execute SQL for the session now, either as the leader or as a follower
   * with fresh enough data.
   */
  get ready(): boolean {
    if (this.shared.machine.leadingTerm !== undefined) return true;
    return this.#database?.follows === true && this.#database.conditions.proven;
  }

  /**
   * Waits until this server can execute SQL for the session.
   * @throws DqliteError `notLeader`, `diskFull`, `stateMachineStopped`
   */
  *untilReady(): Steps {
    const { leaderMonitor, machine, readyQueue } = this.shared;
    const open = this.#database;
    if (open?.follows === true) {
      yield* open.conditions.untilProven();
      // The entries that the follower has just applied may have changed the settings, revoked
      // the client's token, or passed the name on to another database.
      checkDatabase(this.identity, open.name, this.accessTo(open.name));
      open.followName();
      open.expireOldSchemas();
      return open.applyStatementSettings();
    }
    if (machine.leadershipPending) {
      yield* this.task.pause((waiter) => readyQueue.wait(waiter), undefined);
    }
    if (machine.leadingTerm !== undefined) return;
    const isFinal = machine.stopped !== undefined && leaderMonitor.remainsLeader;
    throw DqliteError.of(isFinal ? 'stateMachineStopped' : 'notLeader');
  }

  /** If a leadership change is in progress, waits for the new leader. */
  *untilLeaderKnown(): Steps {
    const { leaderMonitor } = this.shared;
    if (!leaderMonitor.pending) return;
    yield* this.task.pause((waiter) => leaderMonitor.wait(waiter), undefined);
  }

  get writer(): Writer {
    return this.responses.writer;
  }

  reply(response: Response): void {
    this.replies.write(response);
  }

  /**
   * Yields to other sessions. If leadership is lost in the meantime, the request fails with
   * `ifLost`.
   */
  yieldToOthers(ifLost: ErrorName): Steps {
    return this.task.pause((waiter) => waitForTurn(this.shared.clock, waiter), ifLost);
  }

  /**
   * Flushes the buffered part of a large response, yields to other sessions, and waits if the
   * client is applying backpressure.
   */
  *sendSlice(ifLost: 'interrupted' | undefined): Steps {
    this.responses.flush();
    this.input.endUpload();
    if (this.responses.full) this.updateMemory();
    yield* this.task.pause((waiter) => this.responses.waitForCapacity(waiter), ifLost);
  }

  /** See `Requester`. The holder of a write lock is exempt, as every writer would wait with it. */
  get lacksRoomForRows(): boolean {
    return this.shared.clientMemory.delaysRequest() && this.#database?.holdsLock !== true;
  }

  *untilRoomForRows(): Steps {
    const { clock } = this.shared;
    while (this.lacksRoomForRows) {
      yield* this.task.pause((waiter) => waitFor(clock, unsentPollMs, waiter), 'notLeader');
    }
  }

  /** Recomputes the memory held for this client. Call this after every change. */
  updateMemory(): void {
    if (this.#ended) return;
    const request = this.task.busy ? this.requestBytes : 0;
    const kept = this.#database?.statements.prepared.memoryBytes ?? 0;
    const { unreadBytes } = this.responses;
    this.memory.setUnsent(unreadBytes);
    this.memory.hold(this.input.bufferedBytes + request + kept + unreadBytes);
  }

  /** Called when total client memory is over the limit and this client holds the most. */
  freeMemory(): void {
    const { busy } = this.task;
    // Fail the pending request if possible, which lets the client stay connected.
    this.task.lose('clientMemoryFull');
    if (busy && !this.task.busy) return;
    // Send the error only to a client that is in the middle of sending a request. A client that is
    // waiting for the response to an earlier request would mistake the error for that response.
    const isSending = !busy && this.input.bufferedBytes > 0;
    this.end(isSending ? DqliteError.of('clientMemoryFull') : undefined);
  }

  /**
   * Handles a loss of leadership. The connection stays open, but the client must reopen its
   * database.
   */
  leadershipLost(): void {
    const open = this.#dropDatabase();
    this.task.lose();
    open?.close();
  }

  /**
   * Called when this server becomes the leader or its databases are replaced. A client that was
   * using follower reads must reopen its database.
   */
  followingEnded(): void {
    if (this.#database?.follows === true) this.leadershipLost();
  }

  /** Like `leadershipLost`, but for a failed engine, which must not be called again. */
  engineLost(): void {
    const open = this.#dropDatabase();
    this.task.lose('engineRestarted');
    open?.abandon();
  }

  /**
   * Interrupts the running statement on behalf of an operator, or rolls back the open transaction
   * if no statement is running.
   */
  interrupt(): Interruption {
    if (this.routing === 'relaying') {
      this.end();
      return 'relay';
    }
    if (this.task.busy) {
      if (this.onInterrupt === undefined) return this.task.interrupt() ? 'statement' : 'commit';
      this.onInterrupt();
      return 'statement';
    }
    const open = this.#database;
    if (open?.inTransaction !== true) return 'nothing';
    this.#expire(open, DqliteError.of('transactionKilled'));
    return 'transaction';
  }

  /** How long the client has been idle in its open transaction. */
  get idleMs(): number {
    return Math.round(this.#transactionMonitor.idleMs);
  }

  /** Called after each response. */
  responded(): void {
    this.input.endUpload();
    if (this.#database === undefined) return;
    this.#transactionMonitor.responded(this.#database);
    this.#database.responded();
  }

  /**
   * Ends the session and closes the connection. `reason` is first sent to the client as an error,
   * unless it is a malformed message, in which case nothing is sent. Without a reason, a client
   * that would repeat its write in flight is told that the outcome is unknown.
   */
  end(reason?: WireError | DqliteError): void {
    if (this.#ended) return;
    if (reason instanceof WireError) this.trace?.malformed(reason);
    const reported = reason instanceof MessageTooLarge ? this.input.refusalOf(reason) : reason;
    if (reported instanceof DqliteError) this.replies.fail(reported, this.#database);
    else if (this.task.busy && this.#database?.wouldRepeatWrite === true)
      this.replies.fail(DqliteError.of('outcomeUnknown', 'the session was closed'), this.#database);
    this.responses.flush();
    this.close();
    this.output.close();
  }

  /**
   * Ends the session after a session-level assertion has failed. The server can safely continue,
   * because closing the SQL connection releases all of the session's resources, and other sessions
   * never saw its uncommitted pages.
   */
  discard(bug: SessionBug): void {
    const { times, onSessionBug } = this.shared;
    const open = this.#dropDatabase();
    onSessionBug(bug, open && textOfName(open.name));
    times.failed('sessionFailed');
    // The outcome is unknown if the request has proposed a transaction, or if it is a script whose
    // completed statements are not all committed yet.
    const isInDoubt =
      open !== undefined &&
      this.task.busy &&
      (open.commits.hasProposed ||
        ((this.replies.ranBytes ?? 0) > 0 && !open.conditions.committed));
    const inDoubt = open?.wouldRepeatWrite === true ? 'outcomeUnknown' : 'leadershipLost';
    open?.close();
    const failure = DqliteError.of('sessionFailed');
    // Send no error if there is no request in flight, because the client would mistake it for the
    // response to its next request.
    if (!this.task.busy) this.end();
    else this.end(isInDoubt ? DqliteError.of(inDoubt, failure.message) : failure);
  }

  /** Hands the connection over to Raft, because the client is another server. */
  becomePeer(peer: RequestOf<'connect'>): void {
    const rest = this.input.takeRest();
    this.responses.flush();
    this.close();
    this.output.becomePeer(peer, rest);
  }

  /**
   * Cleans up after the client has disconnected, rolling back its open transaction and releasing
   * its write lock immediately.
   */
  close(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#transactionMonitor.stop();
    const { busy } = this.task;
    this.task.cancel();
    this.arriving?.release();
    if (busy) this.#database?.close();
    else this.#database?.leave();
    this.#database = undefined;
    this.input.close();
    this.memory.setUnsent(0);
    this.memory.hold(0);
    this.trace?.ended();
    this.#events.ended(this);
  }

  #dropDatabase(): OpenDatabase | undefined {
    const open = this.#database;
    this.#database = undefined;
    this.arriving?.release();
    this.arriving = undefined;
    this.#transactionMonitor.stop();
    this.updateMemory();
    return open;
  }

  #expire(open: OpenDatabase, cause: DqliteError): void {
    try {
      open.abort(cause);
    } catch (error) {
      if (error instanceof SessionBug) {
        this.discard(error);
        return;
      }
      // The rollback failed, so close the SQL connection, which also discards the transaction.
      errorOf(error, open, this.shared.engine);
      this.closeDatabase();
    }
  }
}
