import type { Clock, Timer } from '../../base/clock.ts';
import type { ErrorName } from '../../base/errors.ts';
import type { Spill } from '../../vfs/backing/transaction-source.ts';
import type { PageStore } from '../../vfs/page-store.ts';
import type { Database } from '../../vfs/versions/database.ts';
import { KnownTexts, type Text } from './known-texts.ts';
import { type FromSqlThread, failure } from './messages.ts';
import type { SqlThread } from './pooled-thread.ts';
import { PooledThread } from './pooled-thread.ts';
import type { LongStatement, SqlThreads, ThreadStatement } from './sql-threads.ts';
import { ThreadJob } from './thread-job.ts';
import { SlicedThread, TimeSlices } from './time-slices.ts';

/** What an SQL thread tells its pool. */
export interface SqlThreadEvents {
  /** The thread can run statements. It gets none before. */
  ready(): void;
  heard(message: FromSqlThread): void;
  /** The thread cannot read the page of a slot: see `BufferPool.tryAgain`. */
  cannotRead(slot: number): void;
  /** The thread has ended, also after `terminate`. */
  ended(): void;
}

/** Makes an SQL thread. It runs statements only while `slice` says so: see `sliceWord`. */
export type CreateSqlThread = (events: SqlThreadEvents, slice: Int32Array) => SqlThread;

/** The dependencies of `ThreadPool`. */
export interface ThreadPoolDependencies {
  readonly createThread: CreateSqlThread;
  readonly clock: Clock;
  readonly store: PageStore;
  /** When all of these threads are busy, the next statement waits. */
  readonly maxThreads: number;
  /** So many statements run at a time: see `TimeSlices`. Undefined: all. */
  readonly processors?: number;
  /** Whether the main thread has had requests since the last call. */
  readonly hasRequests?: () => boolean;
  /** How many threads without a statement wait a minute for the next one. Default: one */
  readonly waitingThreads?: number;
  /** Whether there is memory for another thread beside `size` others. Default: always */
  readonly hasMemory?: (size: number) => boolean;
  /** While this is true, a statement begins only if no other one is running. Default: never */
  readonly isMemoryShort?: () => boolean;
}

/**
 * A statement that does not stop by itself in this time ends with its thread. The end of the thread also ends a transaction, which
 * would outlast an interrupted read. So such a read gets as long as a busy machine may leave its thread without a processor.
 */
const stopWithinMs = { usual: 50, readInTransaction: 5000 } as const;

/**
 * Threads without a statement end after this time. Some stay for longer, because long statements often come again, and a thread that starts
 * slows small requests down. One stays for ever.
 */
const idleMs = { many: 10_000, some: 60_000 } as const;
/** An idle thread also ends when it keeps more free memory than this: 32 MiB. */
const mostKeptSlabs = 32;

/** How soon the pool checks again whether there is memory for another thread. */
const memoryRetryMs = 100;

/** The part of all threads that only clients without a thread can get. */
const reservedShare = 1 / 4;

/**
 * The SQL threads of a server. Each runs one statement, or one explicit transaction, at a time.
 *
 * Threads start and end one after another: each takes processor time from the main thread. One thread more than needed is kept,
 * so that the next long statement need not wait for a thread to start.
 */
export class ThreadPool implements SqlThreads {
  readonly #deps: ThreadPoolDependencies;
  readonly #threads = new Set<PooledThread>();
  /** Statements that wait for a thread, the oldest first. */
  readonly #queue = new Set<ThreadJob>();
  readonly #numbers = new WeakMap<Database, number>();
  /** Threads that have no work any more, and still have to end. The first one is ending. */
  readonly #retired = new Set<PooledThread>();
  /** The thread that is not ready yet. */
  #starting: PooledThread | undefined;
  readonly #texts = new KnownTexts();
  /** Closes spill files whose pages were never published, because the client has gone. */
  readonly #unused = new FinalizationRegistry<Spill>((spill) => spill.close());
  readonly #slices: TimeSlices;
  /** Tries again to start a thread for which there was no memory. */
  #retry: Timer | undefined;
  #newestIsNext = true;
  #lastDatabase = 0;
  #lastId = 0;

  constructor(deps: ThreadPoolDependencies) {
    this.#deps = deps;
    const { clock, hasRequests = () => false, processors = Number.POSITIVE_INFINITY } = deps;
    this.#slices = new TimeSlices(clock, processors, hasRequests);
    deps.store.memory.isReadElsewhere = () =>
      [...this.#threads].some(({ job }) => job !== undefined);
  }

  /** Threads that run. */
  get size(): number {
    return this.#threads.size;
  }

  run(statement: LongStatement): ThreadStatement {
    const job: ThreadJob = new ThreadJob(++this.#lastId, statement, {
      starts: () => this.#starting !== undefined,
      run: (next) => this.#post(job, next),
      more: () => void this.#threadOf(job)?.handle.post({ type: 'more', id: job.id }),
      stop: () => this.#stop(job),
      rollBack: () => this.#rollBack(job),
    });
    job.isShort = this.#texts.wasShort(statement);
    this.#queue.add(job);
    this.#dispatch(job);
    return job;
  }

  wasLong(statement: Text): boolean {
    return this.#texts.wasLong(statement);
  }

  /** Ends the threads that have run statements and have none now, and so frees their memory. */
  retireIdle(): void {
    for (const thread of [...this.#threads]) {
      if (thread.job === undefined && thread.statement !== undefined) this.#retire(thread);
    }
    this.#dispatch();
  }

  close(): void {
    this.#retry?.cancel();
    this.#slices.close();
    for (const thread of [...this.#threads, ...this.#retired]) {
      // The process ends only when no timer is left.
      thread.idle?.cancel();
      thread.handle.terminate();
    }
    this.#threads.clear();
    this.#retired.clear();
  }

  /** @param arrived a statement that has just come */
  #dispatch(arrived?: ThreadJob): void {
    const free = [...this.#threads].filter(({ job, ready }) => ready && job === undefined);
    for (let [thread] = free; thread !== undefined; [thread] = free) {
      if (this.#mustWaitForMemory()) {
        this.#dispatchLater();
        break;
      }
      // What waits gets the thread that is starting. The last free one is for a statement that may be short.
      const isKept = free.length === 1 && this.#starting !== undefined;
      const job = this.#takeNext((one) => !isKept || one.isShort || one === arrived);
      if (job === undefined) break;
      free.shift();
      thread.idle?.cancel();
      thread.job = job;
      this.#post(job, job.begins());
    }
    const isWanted = free.length === 0 && (this.#threads.size > 0 || this.#queue.size > 0);
    const mayStart = this.#starting === undefined && this.#threads.size < this.#deps.maxThreads;
    if (!isWanted || !mayStart) return;
    if (this.#deps.hasMemory?.(this.#threads.size) ?? true) this.#start();
    else if (this.#queue.size > 0) this.#dispatchLater();
  }

  #mustWaitForMemory(): boolean {
    if (this.#queue.size === 0 || this.#deps.isMemoryShort?.() !== true) return false;
    return [...this.#threads].some(({ job }) => job?.running === true);
  }

  #dispatchLater(): void {
    this.#retry?.cancel();
    this.#retry = this.#deps.clock.after(memoryRetryMs, () => this.#dispatch());
  }

  /**
   * Takes a statement of the client that has the fewest threads out of the queue. Undefined: nobody may have another thread.
   *
   * Statements that were short the last time come first, so that they do not wait until each of a burst of long ones has a thread. Of
   * the others the oldest is next when all threads run. While more threads start, it is alternately the newest and the oldest: what is
   * between them may be such a burst.
   */
  #takeNext(mayHave: (job: ThreadJob) => boolean): ThreadJob | undefined {
    if (this.#queue.size === 0) return undefined;
    const { maxThreads } = this.#deps;
    const counts = new Map<string, number>();
    let free = maxThreads;
    for (const { job } of this.#threads) {
      if (job === undefined) continue;
      free--;
      const { client } = job.first;
      counts.set(client, (counts.get(client) ?? 0) + 1);
    }
    const grows = this.#threads.size < maxThreads;
    let next: ThreadJob | undefined;
    let fewest = Number.POSITIVE_INFINITY;
    for (const job of this.#queue) {
      const count = counts.get(job.first.client) ?? 0;
      if (count > fewest || !mayHave(job)) continue;
      if (count === fewest && !(grows && this.#isBefore(job, next))) continue;
      next = job;
      fewest = count;
    }
    const isReserved = free <= Math.floor(maxThreads * reservedShare);
    if (next === undefined || (fewest > 0 && isReserved)) return undefined;
    this.#newestIsNext = !this.#newestIsNext;
    this.#queue.delete(next);
    return next;
  }

  /** Whether a statement gets a thread before an older one. */
  #isBefore(job: ThreadJob, older: ThreadJob | undefined): boolean {
    return job.isShort === older?.isShort ? this.#newestIsNext : job.isShort;
  }

  #post(job: ThreadJob, next: LongStatement): void {
    const { client, database, version, ...statement } = next;
    const thread = this.#threadOf(job);
    if (thread === undefined) return;
    thread.statement = next;
    job.beganAt = this.#deps.clock.now();
    const { id, stop } = job;
    const named = { number: this.#numberOf(database), name: database.name };
    const mayWrite = next.kind === 'write' || next.transaction !== undefined;
    const wasShort = this.#texts.wasShort(next);
    const spill = mayWrite ? this.#spillFor(thread)?.file.descriptor : undefined;
    const changes = { ...thread.takeChanges(this.#deps.store), spill };
    const shared = database.shared(version);
    const whole = { ...statement, id, stop, changes, database: named, version: shared };
    this.#slices.begin(thread.slice, { client, locks: mayWrite, wasShort });
    thread.handle.post({ type: 'run', job: whole });
  }

  #threadOf(job: ThreadJob): PooledThread | undefined {
    for (const thread of this.#threads) if (thread.job === job) return thread;
    return undefined;
  }

  #numberOf(database: Database): number {
    let number = this.#numbers.get(database);
    if (number === undefined) {
      number = ++this.#lastDatabase;
      this.#numbers.set(database, number);
    }
    return number;
  }

  /** The file for the pages that a thread writes. It has one until it has used it. */
  #spillFor(thread: PooledThread): Spill | undefined {
    thread.spill ??= this.#deps.store.memory.openSpill();
    return thread.spill;
  }

  /** The pages that a thread has written come with the file in which some of them are. */
  #withSpill(thread: PooledThread, message: FromSqlThread): FromSqlThread {
    const { spill } = thread;
    if (message.type !== 'done' || message.written?.spills !== true) return message;
    const written = { ...message.written, spill };
    thread.spill = undefined;
    if (spill !== undefined) this.#unused.register(written, spill);
    return { ...message, written };
  }

  #start(): void {
    const thread = new PooledThread(new SlicedThread(), (created) =>
      this.#deps.createThread(
        {
          ready: () => this.#started(created),
          heard: (message) => this.#heard(created, message),
          cannotRead: (slot) => this.#deps.store.memory.tryAgain(slot),
          ended: () => this.#ended(created),
        },
        created.slice.words,
      ),
    );
    this.#deps.store.memory.eviction.readers.add(thread.reader);
    this.#threads.add(thread);
    this.#starting = thread;
  }

  #started(thread: PooledThread): void {
    if (this.#starting !== thread) return;
    this.#starting = undefined;
    thread.ready = true;
    this.#dispatch();
  }

  #heard(thread: PooledThread, message: FromSqlThread): void {
    const { job } = thread;
    if (job?.id !== message.id) return;
    const whole = this.#withSpill(thread, message);
    if (message.type === 'done') thread.usedSlabs += message.written?.slabs.length ?? 0;
    if (message.type !== 'rows') {
      this.#slices.end(thread.slice);
      thread.spent = message.spent;
      this.#remember(thread, job);
      if (!message.open) {
        this.#free(thread);
        job.release();
      }
    }
    job.heard(whole);
    this.#dispatch();
  }

  /** Remembers how long a statement has taken. */
  #remember({ statement }: PooledThread, { beganAt }: ThreadJob): void {
    if (statement === undefined || beganAt === undefined || statement.kind === 'inspect') return;
    this.#texts.ran(statement, this.#deps.clock.now() - beganAt);
  }

  /** The thread has no statement any more. */
  #free(thread: PooledThread): void {
    thread.job = undefined;
    thread.endedAt = this.#deps.clock.now();
    if (thread.spent) this.#retire(thread);
    else this.#retireLater(thread);
  }

  #retireLater(thread: PooledThread): void {
    thread.idle = this.#deps.clock.after(idleMs.many, () => this.#retireIfSpare(thread));
  }

  #retireIfSpare(thread: PooledThread): void {
    if (thread.job !== undefined) return;
    const { clock, waitingThreads = 1 } = this.#deps;
    const idle = [...this.#threads].filter(({ job }) => job === undefined).length;
    const mayStay = clock.now() - thread.endedAt < idleMs.some ? waitingThreads : 1;
    if (idle > mayStay || this.#keptSlabs(thread) > mostKeptSlabs) this.#retire(thread);
    else this.#retireLater(thread);
  }

  /** The thread hears only with its next statement which slabs were given back. Until then their memory is not free. */
  #keptSlabs(thread: PooledThread): number {
    const { frames } = this.#deps.store.memory;
    return frames.changesSince(thread.seenSlabs).filter(({ slab }) => slab === undefined).length;
  }

  /** The thread ends when all those before it have ended. */
  #retire(thread: PooledThread): void {
    if (!this.#threads.delete(thread)) return;
    thread.idle?.cancel();
    this.#retired.add(thread);
    if (this.#retired.size === 1) thread.handle.terminate();
  }

  #ended(thread: PooledThread): void {
    const { memory } = this.#deps.store;
    memory.eviction.readers.delete(thread.reader);
    thread.spill?.close();
    if (this.#retired.delete(thread)) {
      const [next] = this.#retired;
      next?.handle.terminate();
    } else if (this.#threads.has(thread)) {
      // Without this, a server that can start no threads would try it for ever.
      if (!thread.ready) thread.job = this.#takeNext(() => true);
      this.#lost(thread, 'engineRestarted');
    }
    this.#started(thread);
  }

  /** `job.stop` is set. */
  #stop(job: ThreadJob): void {
    if (this.#queue.delete(job)) {
      job.release();
      job.heard(failure(job.id, 'interrupted'));
      return;
    }
    const thread = this.#threadOf(job);
    if (thread !== undefined) this.#slices.release(thread.slice);
    // A statement that runs notices `job.stop`. A read that waits for its client has to be told.
    thread?.handle.post({ type: 'more', id: job.id });
    const statement = thread?.statement;
    const keepsTransaction = job.open && !job.abandoned && statement?.kind === 'read';
    this.#deps.clock.after(
      keepsTransaction ? stopWithinMs.readInTransaction : stopWithinMs.usual,
      () => {
        // The next statement of the transaction may run by now.
        const goesOn = thread?.job === job && thread.statement === statement && job.running;
        if (goesOn) this.#lost(thread, 'interrupted');
      },
    );
  }

  #rollBack(job: ThreadJob): void {
    const thread = this.#threadOf(job);
    if (thread === undefined) return;
    thread.handle.post({ type: 'rollBack' });
    this.#free(thread);
    job.release();
    this.#dispatch();
  }

  /** The thread has ended, or its statement does not stop. */
  #lost(thread: PooledThread, why: ErrorName): void {
    const { job } = thread;
    this.#slices.end(thread.slice);
    this.#threads.delete(thread);
    thread.idle?.cancel();
    thread.handle.terminate();
    thread.job = undefined;
    if (job === undefined) return;
    job.release();
    job.heard(failure(job.id, why));
    this.#dispatch();
  }
}
