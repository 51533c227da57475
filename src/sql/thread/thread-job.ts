import { assertSession } from '../../base/assert.ts';
import type { ErrorName } from '../../base/errors.ts';
import type { Instant } from '../../base/ids.ts';
import type { Version } from '../../vfs/versions/version.ts';
import { PendingWait, type Wait, type Waiter } from '../waiter.ts';
import { Durations } from './known-texts.ts';
import type { FromSqlThread, ThreadMessage } from './messages.ts';
import type { LongStatement, ThreadStatement } from './sql-threads.ts';

/** The operations that a job requests from its pool. */
export interface JobCalls {
  /** Returns true if a thread is starting up. */
  starts(): boolean;
  continue(job: ThreadJob): void;
  more(job: ThreadJob): void;
  stop(job: ThreadJob): void;
  rollBack(job: ThreadJob): void;
}

/** The pool's record of a statement, or of all statements of an explicit transaction. */
export class ThreadJob implements ThreadStatement {
  readonly id: number;
  /** What the job's lane belongs to: the job itself, or its session. */
  readonly owner: object;
  /** True for a transaction that has moved for its length, and not for foreign code. */
  readonly isPlain: boolean;
  statement: LongStatement;
  version: Version;
  /** When a thread started the current statement. Set by the pool. */
  beganAt: Instant | undefined;
  pausedMs = 0;
  stoppedBy: ErrorName | undefined;
  /** How long the current statement's SQL took the last time. Set by the pool. */
  history = new Durations();
  #isInterrupted = false;
  readonly #pool: JobCalls;
  readonly #messages: FromSqlThread[] = [];
  #wait: PendingWait | undefined;
  #running = true;
  #open = false;
  #isPinned = false;
  #abandoned = false;

  constructor(id: number, first: LongStatement, pool: JobCalls, keepsSession: boolean) {
    this.id = id;
    this.owner = keepsSession ? first.session : this;
    this.isPlain = first.job.transaction !== undefined && !first.isForeign;
    this.statement = first;
    this.#pool = pool;
    this.version = this.#pin();
  }

  get isShort(): boolean {
    return this.history.wasShort;
  }

  get open(): boolean {
    return this.#open;
  }

  /** True if the session has abandoned its transaction. */
  get abandoned(): boolean {
    return this.#abandoned;
  }

  get running(): boolean {
    return this.#running;
  }

  get unfinished(): boolean {
    return this.#running || this.#messages.length > 0;
  }

  /**
   * Called by the pool when a thread picks up the statement. Other sessions may have written since it
   * was queued.
   */
  begin(now: Instant): void {
    this.beganAt = now;
    if (this.statement.version === 'head') this.version = this.#pin();
  }

  get threadStarts(): boolean {
    return this.#pool.starts();
  }

  take(): FromSqlThread | undefined {
    return this.#messages.shift();
  }

  wait(waiter: Waiter): Wait {
    this.#wait = new PendingWait(waiter, 'an SQL thread', 'running');
    return this.#wait;
  }

  more(): void {
    this.#pool.more(this);
  }

  interrupt(reason?: ErrorName): void {
    if (!this.#running || this.#isInterrupted) return;
    this.stoppedBy = reason;
    this.#isInterrupted = true;
    this.#pool.stop(this);
  }

  next(statement: LongStatement): void {
    assertSession(!this.unfinished, 'a statement never gets the messages of the one before');
    this.statement = statement;
    this.version = this.#pin();
    this.#isInterrupted = false;
    this.stoppedBy = undefined;
    this.beganAt = undefined;
    this.#running = true;
    this.#pool.continue(this);
  }

  rollBack(): void {
    this.#abandoned = true;
    if (this.#running) this.interrupt();
    else this.#pool.rollBack(this);
  }

  /** Called by the pool to unpin the version once no thread is reading it. */
  release(): void {
    if (this.#isPinned) this.statement.database.unpin(this.version);
    this.#isPinned = false;
  }

  /** Called by the pool when a message arrives from the thread. */
  onMessage(message: ThreadMessage): void {
    if (message.type === 'done' || message.type === 'failed') {
      this.#running = false;
      this.#open = message.transaction !== undefined;
      if (this.#abandoned && this.#open) this.#pool.rollBack(this);
    }
    if (message.type !== 'replayed') this.#messages.push(message);
    const wait = this.#wait;
    this.#wait = undefined;
    wait?.resume();
  }

  /** Pins the current statement's version in place of the previous one, and returns it. */
  #pin(): Version {
    const { database, version } = this.statement;
    const next = version === 'head' ? database.head : version;
    database.pin(next);
    this.release();
    this.#isPinned = true;
    return next;
  }
}
