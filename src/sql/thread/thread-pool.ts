import type { Clock, Timer } from '../../base/clock.ts';
import type { ErrorName } from '../../base/errors.ts';
import type { Spill } from '../../vfs/backing/transaction-source.ts';
import type { PageStore } from '../../vfs/page-store.ts';
import type { Database } from '../../vfs/versions/database.ts';
import { KnownTexts, type Text } from './known-texts.ts';
import { type Ended, type FromSqlThread, failure } from './messages.ts';
import type { Lane, SqlThread } from './pooled-thread.ts';
import { PooledThread } from './pooled-thread.ts';
import type { LongStatement, SqlThreads, ThreadStatement } from './sql-threads.ts';
import { ThreadJob } from './thread-job.ts';
import { SlicedThread, TimeSlices } from './time-slices.ts';

/** The events that an SQL thread reports to its pool. */
export interface SqlThreadEvents {
  /**
   * Called when the thread is ready to run statements. No statements are sent to it before then.
   */
  ready(): void;
  heard(message: FromSqlThread): void;
  /**
   * Called when the thread cannot read a page from disk, so that the main thread can try to load
   * it. `slot` identifies the page. See `BufferPool.tryAgain`.
   */
  cannotRead(slot: number): void;
  /** Called when the thread has exited, including after `terminate`. */
  ended(): void;
}

/**
 * Creates an SQL thread. `slice` is the shared memory through which the scheduler pauses and
 * resumes the thread's statements. See `sliceWord`.
 */
export type CreateSqlThread = (events: SqlThreadEvents, slice: Int32Array) => SqlThread;

export interface ThreadPoolDependencies {
  readonly createThread: CreateSqlThread;
  readonly clock: Clock;
  readonly store: PageStore;
  /**
   * The maximum number of threads. When all are busy, statements are queued. With `lanes`, plain
   * transactions may have as many again, so that they need not share one with foreign code.
   */
  readonly maxThreads: number;
  /** The number of statements that may run at once (see `TimeSlices`). Unlimited by default. */
  readonly processors?: number;
  /** See `TimeSlices`. */
  readonly hasRequests?: (handovers: number) => boolean;
  /**
   * How many idle threads get the longer idle timeout of one minute before they exit. Defaults to
   * one.
   */
  readonly waitingThreads?: number;
  /**
   * Returns whether there is memory for one more thread in addition to `size` existing ones. By
   * default there always is.
   */
  readonly hasMemory?: (size: number) => boolean;
  /**
   * While this returns true, only one statement runs at a time. By default it always returns false.
   */
  readonly isMemoryShort?: () => boolean;
  /**
   * What gets a `Lane`. With foreign code, even short transactions are on threads, so there may be
   * many more of them than threads. The state of C extensions needs a lane for the whole session.
   */
  readonly lanes?: 'transactions' | 'sessions' | undefined;
}

/**
 * If an interrupted statement does not stop within this time, its thread is terminated. Termination
 * also destroys any open transaction, which would otherwise survive an interrupted read. A read
 * inside a transaction is therefore given a much longer timeout, in case its thread is merely
 * starved of CPU on a busy machine. So is a thread with lanes that would outlive the statement.
 */
const stopWithinMs = { usual: 50, withLanes: 1000, readInTransaction: 5000 } as const;

/**
 * How long an idle thread is kept before it exits. Most threads get the `many` timeout. A few get
 * the longer `some` timeout, because long statements tend to recur and starting a thread slows down
 * small requests. One thread is kept indefinitely.
 */
const idleMs = { many: 10_000, some: 60_000 } as const;
/**
 * An idle thread exits early if it still references more than this many slabs (1 MiB blocks of page
 * memory) that the main thread has freed. Their memory cannot be released while the thread
 * references them.
 */
const maxKeptSlabs = 32;

/** How long the pool waits before rechecking whether there is memory for another thread. */
const memoryRetryMs = 100;

/** The fraction of threads reserved for clients that do not have a thread yet. */
const reservedShare = 1 / 4;

/**
 * The pool of SQL threads. Each thread runs one statement at a time. An explicit transaction
 * occupies its thread until it ends, unless it is parked in a `Lane` between its statements.
 *
 * Threads are started and stopped one at a time, because doing so takes CPU time from the main
 * thread. One spare thread is kept, so that the next long statement does not have to wait for one
 * to start.
 */
export class ThreadPool implements SqlThreads {
  /**
   * Returns true while earlier results are waiting for memory. No statement starts meanwhile,
   * because threads can produce large rows faster than the main thread consumes them.
   */
  hasBacklog: () => boolean = () => false;
  /** Returns true if a read must wait until clients have taken the rows of earlier ones. */
  delaysRead: () => boolean = () => false;
  readonly #deps: ThreadPoolDependencies;
  readonly #threads = new Set<PooledThread>();
  /** The statements waiting for a thread, oldest first. */
  readonly #queue = new Set<ThreadJob>();
  readonly #lanes = new Map<object, Lane>();
  /** The sessions that have ended while their last job was still running. */
  readonly #endedSessions = new WeakSet<object>();
  /** The sessions that have yet to learn that their C extensions' state was lost with a thread. */
  readonly #resetSessions = new WeakSet<object>();
  readonly #numbers = new WeakMap<Database, number>();
  /**
   * The retired threads that have yet to exit. They are terminated one at a time, starting with the
   * first.
   */
  readonly #retired = new Set<PooledThread>();
  /** The thread that is currently starting up, if any. */
  #starting: PooledThread | undefined;
  readonly #texts = new KnownTexts();
  /** Closes spill files whose pages were never published because the client went away. */
  readonly #unused = new FinalizationRegistry<Spill>((spill) => spill.close());
  readonly #slices: TimeSlices;
  /** The timer for retrying to start a thread after there was not enough memory. */
  #retry: Timer | undefined;
  #newestIsNext = true;
  #lastDatabase = 0;
  #lastId = 0;
  #lastLane = 0;

  constructor(deps: ThreadPoolDependencies) {
    this.#deps = deps;
    const { clock, hasRequests = () => false, processors = Number.POSITIVE_INFINITY } = deps;
    this.#slices = new TimeSlices(clock, processors, hasRequests);
    deps.store.memory.isReadElsewhere = () => this.isBusy;
  }

  /** Whether any thread has a statement. */
  get isBusy(): boolean {
    return [...this.#threads].some(({ job }) => job !== undefined);
  }

  /** The number of live threads. */
  get size(): number {
    return this.#threads.size;
  }

  run(statement: LongStatement): ThreadStatement {
    const job: ThreadJob = new ThreadJob(++this.#lastId, statement, {
      starts: () => this.#starting !== undefined,
      run: (next) => this.#continue(job, next),
      more: () => void this.#threadOf(job)?.handle.post({ type: 'more', id: job.id }),
      stop: () => this.#stop(job),
      rollBack: () => this.#rollBack(job),
    });
    job.isShort = this.#texts.wasShort(statement);
    const lane = this.#laneOf(job);
    // Nothing ties a session without state to its thread.
    if (lane?.hasState === false && isPlain(job) && isIdle(lane)) this.#closeLane(lane);
    this.#queue.add(job);
    this.#reportReset(job);
    this.#dispatch(job);
    return job;
  }

  wasLong(statement: Text, minMs?: number): boolean {
    return this.#texts.wasLong(statement, minMs);
  }

  get hasForeignCode(): boolean {
    return this.#deps.lanes !== undefined;
  }

  get keepsSessions(): boolean {
    return this.#deps.lanes === 'sessions';
  }

  endSession(session: object): void {
    if (this.keepsSessions) this.#endedSessions.add(session);
    const lane = this.#lanes.get(session);
    if (lane === undefined || lane.thread.job?.first.session === session) return;
    this.#closeLane(lane);
    this.#dispatch();
  }

  /** Frees memory by terminating the idle threads that have run a statement, and waits for them. */
  async retireIdle(): Promise<void> {
    for (const thread of [...this.#threads]) {
      if (isVacant(thread) && thread.statement !== undefined) this.#retire(thread);
    }
    this.#dispatch();
    await Promise.all([...this.#retired].map(({ exited }) => exited));
  }

  close(): void {
    this.#retry?.cancel();
    this.#slices.close();
    for (const thread of [...this.#threads, ...this.#retired]) {
      // Cancel the idle timer, which would otherwise keep the process alive.
      thread.idle?.cancel();
      thread.handle.terminate();
    }
    this.#threads.clear();
    this.#retired.clear();
  }

  /**
   * Assigns queued statements to free threads, and starts another thread if necessary.
   * @param arrived the statement that was just submitted, if any
   */
  #dispatch(arrived?: ThreadJob): void {
    const free = [...this.#threads].filter(({ job, ready }) => ready && job === undefined);
    if (this.#lanes.size > 0) free.sort((one, other) => one.lanes.size - other.lanes.size);
    let isSpare = false;
    for (let [thread] = free; thread !== undefined; [thread] = free) {
      if (this.#mustWaitForMemory()) {
        this.#dispatchLater();
        break;
      }
      // If only one thread is free and another is starting up, use the free one only for a
      // statement that may be short: one that was short last time, or the one just submitted. The
      // other queued statements wait for the new thread.
      const isKept = free.length === 1 && this.#starting !== undefined;
      const candidate = thread;
      const job = this.#takeNext((one) => {
        const home = this.#laneOf(one)?.thread;
        const fits =
          home === undefined
            ? (!isKept || one.isShort || one === arrived) && this.#takesNewcomer(candidate, one)
            : home === candidate;
        return fits && !this.#isDelayed(one);
      });
      if (job === undefined && this.#lanes.size === 0) break;
      free.shift();
      if (job === undefined) isSpare ||= isVacant(thread);
      else this.#assign(job, thread);
    }
    isSpare ||= free.some(isVacant);
    const isWanted = !isSpare && (this.#threads.size > 0 || this.#queue.size > 0);
    if (!isWanted || this.#starting !== undefined || !this.#hasRoom()) return;
    if (this.#hasMemory()) this.#start();
    else if (this.#queue.size > 0) this.#dispatchLater();
  }

  #hasMemory(): boolean {
    return this.#deps.hasMemory?.(this.#threads.size) ?? true;
  }

  #hasRoom(): boolean {
    const { lanes, maxThreads } = this.#deps;
    const { size } = this.#threads;
    if (size < maxThreads) return true;
    if (lanes === undefined || size >= 2 * maxThreads) return false;
    return [...this.#queue].some(
      (job) => this.#laneOf(job) === undefined && this.#threadsLike(job) < maxThreads,
    );
  }

  /**
   * Lanes delay each other, so they share a thread only if there can be no further one. Foreign code
   * may end its thread, so plain transactions are kept apart from all else for as long as possible.
   */
  #takesNewcomer(thread: PooledThread, job: ThreadJob): boolean {
    const { maxThreads } = this.#deps;
    const { size } = this.#threads;
    if (thread.lanes.size === 0) return size <= maxThreads || this.#threadsLike(job) < maxThreads;
    const count = this.#threadsLike(job);
    const isFull = count >= maxThreads || size >= 2 * maxThreads || !this.#hasMemory();
    return isFull && (holdsPlain(thread) === isPlain(job) || count === 0);
  }

  /** Counts the threads that are in use for plain transactions, or for all else, as `job` is. */
  #threadsLike(job: ThreadJob): number {
    let count = 0;
    for (const one of this.#threads)
      if (!isVacant(one) && holdsPlain(one) === isPlain(job)) count++;
    return count;
  }

  /** Fails a queued job if it is its session's first since the loss of its extensions' state. */
  #reportReset(job: ThreadJob): void {
    const { session } = job.first;
    if (session === undefined || !this.#resetSessions.delete(session)) return;
    this.#queue.delete(job);
    job.release();
    job.onMessage(failure(job.id, 'engineRestarted', 'its C extensions have lost their state'));
  }

  /** Returns the session or the job itself, if the job runs in a lane. */
  #ownerOf(job: ThreadJob): object | undefined {
    const { lanes } = this.#deps;
    const { session, transaction } = job.first;
    if (lanes === 'sessions' && session !== undefined) return session;
    return lanes === undefined || transaction === undefined ? undefined : job;
  }

  #laneOf(job: ThreadJob): Lane | undefined {
    const owner = this.#ownerOf(job);
    return owner && this.#lanes.get(owner);
  }

  #assign(job: ThreadJob, thread: PooledThread): void {
    const owner = this.#ownerOf(job);
    if (owner !== undefined) {
      const lane = this.#lanes.get(owner) ?? {
        number: ++this.#lastLane,
        thread,
        owner,
        isPlain: isPlain(job),
        hasState: false,
      };
      this.#lanes.set(owner, lane);
      thread.lanes.add(lane);
      if (lane.parked !== undefined) {
        if (thread.spill !== undefined) thread.spareSpills.push(thread.spill);
        thread.spill = lane.parked.spill;
        lane.parked = undefined;
      }
    }
    thread.idle?.cancel();
    thread.job = job;
    this.#post(job, job.begins());
  }

  /** Runs the next statement of a transaction. */
  #continue(job: ThreadJob, next: LongStatement): void {
    if (this.#laneOf(job) === undefined) {
      this.#post(job, next);
      return;
    }
    job.waiting = next;
    job.beganAt = undefined;
    this.#queue.add(job);
    this.#dispatch();
  }

  /** Forgets the transaction that is parked in a lane, if there is one. */
  #unpark(lane: Lane): void {
    const { parked, thread } = lane;
    lane.parked = undefined;
    if (parked?.spill !== undefined) thread.spareSpills.push(parked.spill);
    parked?.job.release();
  }

  #closeLane(lane: Lane): void {
    const { number, owner, thread } = lane;
    this.#unpark(lane);
    this.#lanes.delete(owner);
    thread.lanes.delete(lane);
    thread.handle.post({ type: 'close', lane: number });
    if (thread.job === undefined) this.#free(thread);
  }

  /** Called when a job in a lane has no transaction left. Closes the lane, unless it is a session's. */
  #leave(lane: Lane, job: ThreadJob): void {
    const isUnused = lane.isPlain && !lane.hasState;
    lane.isPlain = false;
    if (isUnused || lane.owner === job || this.#endedSessions.has(lane.owner))
      this.#closeLane(lane);
  }

  #mustWaitForMemory(): boolean {
    if (this.#queue.size === 0) return false;
    if (this.hasBacklog()) return true;
    if (this.#deps.isMemoryShort?.() !== true) return false;
    return [...this.#threads].some(({ job }) => job?.running === true);
  }

  /** Writes and their transactions are never delayed, because they hold a lock. */
  #isDelayed({ first }: ThreadJob): boolean {
    const isDelayed =
      first.kind === 'read' &&
      first.transaction === undefined &&
      !first.holdsLock &&
      this.delaysRead();
    if (isDelayed) this.#dispatchLater();
    return isDelayed;
  }

  #dispatchLater(): void {
    this.#retry?.cancel();
    this.#retry = this.#deps.clock.after(memoryRetryMs, () => this.#dispatch());
  }

  /**
   * Dequeues a statement from the client that has the fewest threads. Returns undefined if no
   * client is allowed another thread.
   *
   * Statements that were short last time go first, so that they do not wait behind a burst of long
   * ones. Among the rest, the oldest goes first if the pool is at its maximum size. While the pool
   * is still growing, it alternates between the newest and the oldest statement, so that a new
   * arrival does not have to wait for a whole burst.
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

  /** Returns whether `job` should be given a thread ahead of an older statement. */
  #isBefore(job: ThreadJob, older: ThreadJob | undefined): boolean {
    return job.isShort === older?.isShort ? this.#newestIsNext : job.isShort;
  }

  #post(job: ThreadJob, next: LongStatement): void {
    const {
      client,
      database,
      holdsLock = false,
      isForeign: _,
      session,
      version,
      ...statement
    } = next;
    const thread = this.#threadOf(job);
    if (thread === undefined) return;
    const stop = thread.statement === undefined ? thread.stop : undefined;
    Atomics.store(thread.stop, 0, 0);
    thread.statement = next;
    job.beganAt = this.#deps.clock.now();
    const { id } = job;
    const named = { number: this.#numberOf(database), name: database.name };
    const mayWrite = next.kind === 'write' || next.transaction !== undefined;
    const wasShort = this.#texts.wasShort(next);
    const spill = mayWrite ? this.#spillFor(thread)?.file.descriptor : undefined;
    const changes = { ...thread.takeChanges(this.#deps.store), spill };
    const shared = database.shared(version);
    const lane = this.#laneOf(job);
    const place = lane && { lane: lane.number, keepsConnection: lane.owner === session };
    const whole = { ...statement, ...place, id, changes, database: named, version: shared };
    this.#slices.begin(thread.slice, { client, locks: mayWrite || holdsLock, wasShort });
    thread.handle.post({ type: 'run', job: whole, stop });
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

  /**
   * Returns the spill file for the pages that a thread writes. The thread keeps the same file until
   * it has used it.
   */
  #spillFor(thread: PooledThread): Spill | undefined {
    thread.spill ??= thread.spareSpills.pop() ?? this.#deps.store.memory.openSpill();
    return thread.spill;
  }

  /** Attaches the thread's spill file to a message whose written pages are partly in that file. */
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
          heard: (message) => this.#onMessage(created, message),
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

  #onMessage(thread: PooledThread, message: FromSqlThread): void {
    const { job } = thread;
    if (job?.id !== message.id) return;
    const cFile = message.type === 'rows' ? undefined : thread.handle.lastCFile?.();
    const hasTrapped = cFile && message.type === 'failed' && message.code === 'engineRestarted';
    const whole = hasTrapped
      ? failure(job.id, 'engineRestarted', culpritOn(thread))
      : this.#withSpill(thread, message);
    if (message.type === 'done') thread.usedSlabs += message.written?.slabs.length ?? 0;
    if (message.type !== 'rows') {
      this.#slices.end(thread.slice);
      thread.spent = message.spent;
      this.#remember(thread, job, message);
      const lane = this.#laneOf(job);
      if (lane !== undefined && cFile !== undefined) lane.hasState = true;
      if (!message.open) {
        if (lane !== undefined) this.#leave(lane, job);
        if (message.broken === true) this.#loseLanes(thread);
        this.#free(thread);
        job.release();
      } else if (lane !== undefined) {
        lane.parked = { job, spill: thread.spill };
        thread.spill = undefined;
        this.#free(thread);
      }
    }
    job.onMessage(whole);
    this.#dispatch();
  }

  /** Records how long a statement took. */
  #remember({ statement }: PooledThread, { beganAt }: ThreadJob, { executions }: Ended): void {
    if (statement === undefined || beganAt === undefined || statement.kind === 'inspect') return;
    const totalMs = this.#deps.clock.now() - beganAt;
    this.#texts.ran(statement, { totalMs, runMs: executions?.runMs ?? totalMs });
  }

  /** Marks a thread as idle. */
  #free(thread: PooledThread): void {
    thread.job = undefined;
    thread.endedAt = this.#deps.clock.now();
    thread.idle?.cancel();
    if (thread.lanes.size > 0) return;
    if (thread.spent) this.#retire(thread);
    else this.#retireLater(thread);
  }

  #retireLater(thread: PooledThread): void {
    thread.idle = this.#deps.clock.after(idleMs.many, () => this.#retireIfSpare(thread));
  }

  #retireIfSpare(thread: PooledThread): void {
    if (!isVacant(thread)) return;
    const { clock, waitingThreads = 1 } = this.#deps;
    const idle = [...this.#threads].filter(isVacant).length;
    const mayStay = clock.now() - thread.endedAt < idleMs.some ? waitingThreads : 1;
    if (idle > mayStay || this.#keptSlabs(thread) > maxKeptSlabs) this.#retire(thread);
    else this.#retireLater(thread);
  }

  /**
   * Counts the freed slabs of page memory that a thread still references. The thread only learns
   * that they were freed when it receives its next statement, and their memory is not released
   * until then.
   */
  #keptSlabs(thread: PooledThread): number {
    const { frames } = this.#deps.store.memory;
    return frames.changesSince(thread.seenSlabs).filter(({ slab }) => slab === undefined).length;
  }

  /** Queues a thread for termination, after those that were retired earlier. */
  #retire(thread: PooledThread): void {
    if (!this.#threads.delete(thread)) return;
    thread.idle?.cancel();
    this.#retired.add(thread);
    if (this.#retired.size === 1) thread.handle.terminate();
  }

  #ended(thread: PooledThread): void {
    const { memory } = this.#deps.store;
    memory.eviction.readers.delete(thread.reader);
    thread.markExited();
    if (this.#retired.delete(thread)) {
      const [next] = this.#retired;
      next?.handle.terminate();
    } else if (this.#threads.has(thread)) {
      // If the thread failed to start, fail one queued statement. Otherwise a server that cannot
      // start threads would retry forever.
      if (!thread.ready) thread.job = this.#takeNext((one) => this.#laneOf(one) === undefined);
      this.#lost(thread, 'engineRestarted');
    }
    for (const spill of [thread.spill, ...thread.spareSpills]) spill?.close();
    this.#started(thread);
  }

  #stop(job: ThreadJob): void {
    if (this.#queue.delete(job)) {
      this.#rollBack(job);
      job.release();
      job.onMessage(failure(job.id, 'interrupted'));
      return;
    }
    const thread = this.#threadOf(job);
    if (thread !== undefined) {
      Atomics.store(thread.stop, 0, 1);
      this.#slices.release(thread.slice);
    }
    // A running statement polls `job.stop`, but a read that is waiting for its client has to be
    // woken up.
    thread?.handle.post({ type: 'more', id: job.id });
    const statement = thread?.statement;
    const keepsTransaction = job.open && !job.abandoned && statement?.kind === 'read';
    const hasLanes = [...(thread?.lanes ?? [])].some(({ owner }) => owner !== job);
    const usualMs = hasLanes ? stopWithinMs.withLanes : stopWithinMs.usual;
    this.#deps.clock.after(keepsTransaction ? stopWithinMs.readInTransaction : usualMs, () => {
      // Terminate the thread only if it is still running the same statement. By now it may have
      // moved on to the transaction's next one.
      const continues = thread?.job === job && thread.statement === statement && job.running;
      if (continues) this.#lost(thread, 'interrupted');
    });
  }

  #rollBack(job: ThreadJob): void {
    const lane = this.#laneOf(job);
    if (lane?.parked?.job === job) {
      lane.thread.handle.post({ type: 'rollBack', lane: lane.number });
      this.#unpark(lane);
      this.#leave(lane, job);
      this.#dispatch();
    }
    const thread = this.#threadOf(job);
    if (thread === undefined) return;
    thread.handle.post({ type: 'rollBack' });
    this.#free(thread);
    job.release();
    this.#dispatch();
  }

  /** Removes a thread that has died, or whose statement will not stop, and fails its job. */
  #lost(thread: PooledThread, why: ErrorName): void {
    const { job } = thread;
    this.#slices.end(thread.slice);
    this.#threads.delete(thread);
    thread.idle?.cancel();
    const culprit = culpritOn(thread);
    thread.handle.terminate();
    thread.job = undefined;
    this.#loseLanes(thread);
    job?.release();
    job?.onMessage(failure(job.id, why, culprit));
    this.#dispatch();
  }

  /** Fails the transactions that are parked on a thread that is lost. */
  #loseLanes(thread: PooledThread): void {
    const lanes = [...thread.lanes];
    const jobs = lanes.flatMap(({ parked }) => parked?.job ?? []);
    thread.lanes.clear();
    for (const lane of lanes) {
      this.#lanes.delete(lane.owner);
      if (lane.hasState) this.#resetSessions.add(lane.owner);
      this.#unpark(lane);
    }
    for (const job of jobs) this.#queue.delete(job);
    for (const job of jobs) job.onMessage(failure(job.id, 'engineRestarted'));
    for (const job of [...this.#queue]) this.#reportReset(job);
  }
}

function isPlain({ first }: ThreadJob): boolean {
  return first.transaction !== undefined && first.isForeign !== true;
}

function holdsPlain({ lanes }: PooledThread): boolean {
  for (const lane of lanes) if (lane.isPlain) return true;
  return false;
}

/** Returns true if a session's lane has neither a transaction nor a running statement. */
function isIdle({ owner, parked, thread }: Lane): boolean {
  return parked === undefined && thread.job?.first.session !== owner;
}

/** Names the extension that has probably stalled or broken a thread. */
function culpritOn({ handle }: PooledThread): string | undefined {
  const [module, cFile] = [handle.runningExtension?.(), handle.lastCFile?.()];
  if (module !== undefined) return `a call to the extension ${module} did not return`;
  return cFile && `the statement's last call to a C extension was to ${cFile}`;
}

/** Returns true if no session would notice the end of a thread. */
function isVacant({ job, lanes }: PooledThread): boolean {
  return job === undefined && lanes.size === 0;
}
