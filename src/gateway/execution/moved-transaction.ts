import { assertSession } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import { firstKeyword, transactionControlOf } from '../../base/sql-kinds.ts';
import { noParameters } from '../../protocol/parameters.ts';
import { outlastsTransaction } from '../../sql/connection-settings.ts';
import { type ConnectionState, isWrite } from '../../sql/engine.ts';
import type { BoundText, Done, Ended, Taken } from '../../sql/thread/messages.ts';
import type { LongStatement } from '../../sql/thread/sql-threads.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import { admitElsewhere } from './admission.ts';
import type { Answer, Stopped } from './attempt.ts';
import { sent } from './attempt.ts';
import type { ExecutionContext } from './context.ts';
import { sessionSurvives } from './context.ts';
import type { ThreadAnswer, ThreadCall, ThreadRun } from './thread-call.ts';
import { longStatement, startOnThread } from './thread-call.ts';
import type { TransactionThread } from './transaction.ts';

/** `stream`: the client wants the rows while they are made. `rows`: when the statement has ended. `details`: the statement does not run. */
export type Wanted = 'stream' | 'rows' | 'counts' | 'details';

/** An explicit transaction that has moved to an SQL thread. All its statements run there until it ends. */
export class MovedTransaction implements TransactionThread {
  /** See `Ended.differsIn`. */
  differsIn: string | undefined;
  isWriting = false;
  readonly #context: ExecutionContext;
  /** Undefined until the thread has got the transaction, and after its release. */
  #call: ThreadCall | undefined;
  /** The version that the transaction sees. Undefined: it has read nothing yet, and will see the head. */
  #version: Version | undefined;
  /** The transaction had chosen its version before it moved. */
  #hadVersion = false;

  constructor(context: ExecutionContext) {
    this.#context = context;
  }

  get hasSnapshot(): boolean {
    return this.#version !== undefined;
  }

  get isOpen(): boolean {
    const running = this.#call?.running;
    return running?.open === true && !running.unfinished;
  }

  /**
   * Moves the transaction: a thread repeats its statements, and describes the first one of `sql`. The client's INTERRUPT is meant for
   * that statement alone, so it does not stop the repetition.
   * @param chosen the version that the transaction sees, if it has chosen one
   * @throws DqliteError `notRepeated` when the transaction is lost on the way, or the failure of the compiler
   */
  *start(sql: Uint8Array, chosen: Version | undefined): Steps<Done> {
    const context = this.#context;
    const { conditions, connection, database, transaction, writeAccess } = context;
    let pinned: Version | undefined;
    try {
      // The main thread may have stopped a write before SQLite could compare the versions.
      if (writeAccess.holdsLock) writeAccess.checkUnchanged(chosen);
      const version = chosen ?? database.startVersion;
      conditions.dependOn(version.number);
      database.pin(version);
      pinned = version;
      transaction.moveTo(this);
      const job = (state: ConnectionState): LongStatement => ({
        ...longStatement(context, { sql, ...noParameters }, version, howFor('details')),
        state,
        transaction: transaction.replay.texts,
      });
      this.#call = yield* startOnThread(context, job, (end) => this.#ran(end));
      this.#version = version;
      this.#hadVersion = chosen !== undefined;
      transaction.replay.clear();
      const done = yield* this.#call.next(false);
      if (done.type !== 'done') throw DqliteError.of('engineRestarted');
      return done;
    } catch (error) {
      throw this.isOpen || !connection.autocommit ? error : this.#lostOnTheWay(error);
    } finally {
      if (pinned !== undefined) database.unpin(pinned);
    }
  }

  /** Runs the statement for which the transaction has moved. */
  resume(stopped: Stopped, wanted: Wanted): Steps<Answer> {
    return this.#finish(this.#next(stopped.text, howFor(wanted), stopped), wanted);
  }

  *query(text: BoundText): Steps<Answer> {
    const wanted = (yield* this.#admit(text)) === 'reads' ? 'stream' : 'rows';
    return yield* this.#finish(this.#next(text, howFor(wanted)), wanted);
  }

  /** With the write lock, the statements that follow in the text run too. */
  *execute(text: BoundText): Steps<Taken> {
    yield* this.#admit(text);
    // The session has to see how each statement ends that controls the transaction.
    const goesOn =
      this.#context.writeAccess.holdsLock && transactionControlOf(text.sql) === undefined;
    const how = { ...howFor('counts'), goesOn };
    return (yield* this.#answer(this.#next(text, how), 'counts')).done.taken;
  }

  *inspect(text: BoundText): Steps<Done> {
    yield* admitElsewhere(this.#context, false, this.#version);
    return (yield* this.#answer(this.#next(text, howFor('details')), 'details')).done;
  }

  release(): void {
    this.#call?.running.rollBack();
    this.#call = undefined;
  }

  *#admit(text: BoundText): Steps<Effect> {
    const effect = effects.get(firstKeyword(text.sql)) ?? effectOf(yield* this.inspect(text));
    yield* admitElsewhere(this.#context, effect === 'writes', this.#version);
    return effect;
  }

  #next(text: BoundText, how: ThreadRun, stopped?: Stopped): ThreadCall {
    const call = this.#call;
    assertSession(call !== undefined, 'a thread holds the transaction');
    this.#version ??= this.#context.database.startVersion;
    const job = longStatement(this.#context, text, this.#version, how, stopped);
    call.running.next({ ...job, transaction: [] });
    return call;
  }

  #ran({ differsIn, hasVersion, settings, writing }: Ended): void {
    const { connection } = this.#context;
    this.differsIn = differsIn;
    this.isWriting = writing;
    if (!hasVersion && !this.#hadVersion) this.#version = undefined;
    // The thread tells nothing when its transaction is rolled back, but the settings stay.
    if (settings !== undefined) connection.applySettings(settings.filter(outlastsTransaction));
  }

  #finish(call: ThreadCall, wanted: Wanted): Steps<Answer> {
    return wanted === 'stream'
      ? this.#guarded(call, this.#stream(call), true)
      : this.#answer(call, wanted);
  }

  #answer(call: ThreadCall, wanted: Wanted): Steps<ThreadAnswer> {
    return this.#guarded(call, call.answer(), wanted === 'details');
  }

  *#stream(call: ThreadCall): Steps<Answer> {
    const { running } = call;
    yield* call.sendRows();
    // After an INTERRUPT: the next statement can only begin when this one has ended.
    while (running.unfinished) {
      try {
        yield* call.next();
      } catch (error) {
        if (running.unfinished || !(error instanceof DqliteError)) throw error;
      }
    }
    return sent;
  }

  /** Waits for a statement, and notices when the transaction ends with it. */
  *#guarded<Result>(
    { running }: ThreadCall,
    steps: Steps<Result>,
    onlyReads: boolean,
  ): Steps<Result> {
    try {
      return yield* steps;
    } catch (error) {
      // When the session has stopped waiting, nobody knows what the statement has done to the transaction.
      if (running.unfinished || (error instanceof DqliteError && error.code === 'notRepeated')) {
        this.release();
        throw this.#lostOnTheWay(error);
      }
      // A read never ends a transaction in SQLite. Here it does when it ends with its thread, and the client has to hear of that.
      throw onlyReads && !running.open ? this.#lostOnTheWay(error) : error;
    }
  }

  /** The error for a client whose transaction is gone, although `cause` alone would let it think that only a statement has failed. */
  #lostOnTheWay(cause: unknown): unknown {
    if (!sessionSurvives(this.#context, cause)) return cause;
    if (cause.code !== 'notRepeated') return DqliteError.of('notRepeated', cause.message);
    this.#context.transaction.replayDiffered();
    return cause;
  }
}

function howFor(wanted: Wanted): ThreadRun {
  const kinds = { stream: 'read', rows: 'write', counts: 'write', details: 'inspect' } as const;
  return { kind: kinds[wanted], rows: wanted === 'stream' || wanted === 'rows' };
}

/** `reads`: the statement has rows, and changes nothing. `writes`: it needs the write lock. `controls`: neither. */
type Effect = 'reads' | 'writes' | 'controls';

/** The first keywords that leave no doubt. They save a question to the thread. */
const effects = new Map<string, Effect>([
  ['SELECT', 'reads'],
  ['VALUES', 'reads'],
  ['INSERT', 'writes'],
  ['REPLACE', 'writes'],
  ['UPDATE', 'writes'],
  ['DELETE', 'writes'],
  ['COMMIT', 'controls'],
  ['END', 'controls'],
  ['ROLLBACK', 'controls'],
  ['SAVEPOINT', 'controls'],
  ['RELEASE', 'controls'],
]);

function effectOf({ details }: Done): Effect {
  if (details === undefined) throw DqliteError.of('engineRestarted');
  // PRAGMA optimize decides only while it runs whether it writes.
  if (isWrite(details) || details.analyzes) return 'writes';
  return details.columns.length > 0 ? 'reads' : 'controls';
}
