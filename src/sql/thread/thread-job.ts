import { assertSession } from '../../base/assert.ts';
import type { ErrorName } from '../../base/errors.ts';
import type { Instant } from '../../base/ids.ts';
import type { Version } from '../../vfs/versions/version.ts';
import { PendingWait, type Wait, type Waiter } from '../waiter.ts';
import type { FromSqlThread } from './messages.ts';
import type { LongStatement, ThreadStatement } from './sql-threads.ts';

/** The operations that a job requests from its pool. */
export interface JobCalls {
  /** Returns true if a thread is starting up. */
  starts(): boolean;
  run(statement: LongStatement): void;
  more(): void;
  stop(): void;
  rollBack(): void;
}

/** The pool's record of a statement, or of all statements of an explicit transaction. */
export class ThreadJob implements ThreadStatement {
  readonly id: number;
  first: LongStatement;
  /** The next statement of a parked transaction, while it waits for its thread. Set by the pool. */
  waiting: LongStatement | undefined;
  /** When a thread started the current statement. Set by the pool. */
  beganAt: Instant | undefined;
  stoppedBy: ErrorName | undefined;
  /** Set by the pool if the statement was short the last time it ran. */
  isShort = false;
  #isInterrupted = false;
  readonly #pool: JobCalls;
  readonly #messages: FromSqlThread[] = [];
  #wait: PendingWait | undefined;
  #running = true;
  #open = false;
  #pinned: LongStatement | undefined;
  #abandoned = false;

  constructor(id: number, first: LongStatement, pool: JobCalls) {
    this.id = id;
    this.first = first;
    this.#pool = pool;
    this.#pin(first);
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

  get version(): Version {
    return this.first.version;
  }

  /**
   * Called by the pool when a thread picks up the job. Other sessions may have written since it was
   * queued.
   */
  begins(): LongStatement {
    const { waiting } = this;
    this.waiting = undefined;
    if (waiting !== undefined) return waiting;
    const { database, isOptimistic } = this.first;
    if (isOptimistic === true) this.first = { ...this.first, version: database.head };
    this.#pin(this.first);
    return this.first;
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
    this.#pool.more();
  }

  interrupt(reason?: ErrorName): void {
    if (!this.#running || this.#isInterrupted) return;
    this.stoppedBy = reason;
    this.#isInterrupted = true;
    this.#pool.stop();
  }

  next(statement: LongStatement): void {
    assertSession(!this.unfinished, 'a statement never gets the messages of the one before');
    this.#pin(statement);
    this.#isInterrupted = false;
    this.stoppedBy = undefined;
    this.#running = true;
    this.#pool.run(statement);
  }

  rollBack(): void {
    this.#abandoned = true;
    if (this.#running) this.interrupt();
    else this.#pool.rollBack();
  }

  /** Called by the pool to unpin the version once no thread is reading it. */
  release(): void {
    this.#pin(undefined);
  }

  /** Called by the pool when a message arrives from the thread. */
  onMessage(message: FromSqlThread): void {
    if (message.type !== 'rows') {
      this.#running = false;
      this.#open = message.open;
      if (this.#abandoned && message.open) this.#pool.rollBack();
    }
    this.#messages.push(message);
    const wait = this.#wait;
    this.#wait = undefined;
    wait?.resume();
  }

  /** Pins the version of `next`, and unpins the previous one. */
  #pin(next: LongStatement | undefined): void {
    const before = this.#pinned;
    if (next?.version === before?.version) return;
    next?.database.pin(next.version);
    before?.database.unpin(before.version);
    this.#pinned = next;
  }
}
