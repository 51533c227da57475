import { AttachedMap } from '../../base/attached-map.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { ErrorName } from '../../base/errors.ts';
import type { Spill } from '../../vfs/backing/transaction-source.ts';
import type { PageStore } from '../../vfs/page-store.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { WrittenPages } from '../../vfs/versions/database-view.ts';
import { KnownTexts, type Text } from './known-texts.ts';
import { type Assignment, failure, type ThreadMessage } from './messages.ts';
import type { PooledLane, SqlThread } from './pooled-thread.ts';
import { PooledThread } from './pooled-thread.ts';
import type { ForeignCodeKind, LongStatement, SqlThreads, ThreadStatement } from './sql-threads.ts';
import { chooseJob, mayGrowFor, mayOpenLane, type PoolView } from './thread-choice.ts';
import { type JobCalls, ThreadJob } from './thread-job.ts';
import { SlicedThread, TimeSlices } from './time-slices.ts';

/** The events that an SQL thread reports to its pool. */
export interface SqlThreadEvents {
  /**
   * Called when the thread is ready to run statements. No statements are sent to it before then.
   */
  ready(): void;
  heard(message: ThreadMessage): void;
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
   * The maximum number of threads. When all are busy, statements are queued. With foreign code,
   * there may be twice as many (see `thread-choice.ts`).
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
  /** Defaults to `none`. */
  readonly foreignCode?: ForeignCodeKind | undefined;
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

/**
 * The pool of SQL threads. Each thread runs one job at a time, in that job's `Lane`. An explicit
 * transaction stays on its thread until it ends. If there can be no further thread, that one serves
 * other lanes between the transaction's statements.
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
  readonly foreignCode: ForeignCodeKind;
  readonly #deps: ThreadPoolDependencies;
  readonly #view: PoolView;
  readonly #threads = new Set<PooledThread>();
  /** The statements waiting for a thread, oldest first. */
  readonly #queue = new Set<ThreadJob>();
  readonly #lanes = new Map<object, PooledLane>();
  /** The sessions that have ended while their last job was still running. */
  readonly #endedSessions = new WeakSet<object>();
  /** The sessions that have yet to learn that their C extensions' state was lost with a thread. */
  readonly #resetSessions = new WeakSet<object>();
  readonly #numbers = new AttachedMap<Database, number>();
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
  /** The sessions whose current request has used a thread. */
  readonly #servedSessions = new WeakSet<object>();
  /** The timer for retrying to start a thread after there was not enough memory. */
  #retry: Timer | undefined;
  #newestIsNext = true;
  #lastDatabase = 0;
  #lastId = 0;
  #lastLane = 0;
  readonly #calls: JobCalls = {
    starts: () => this.#starting !== undefined,
    continue: (job) => this.#continue(job),
    more: (job) => this.#threadOf(job)?.handle.post({ type: 'more', id: job.id }),
    stop: (job) => this.#stop(job),
    rollBack: (job) => this.#rollBack(job),
  };

  constructor(deps: ThreadPoolDependencies) {
    this.#deps = deps;
    this.foreignCode = deps.foreignCode ?? 'none';
    const hasMemory = (): boolean => deps.hasMemory?.(this.#threads.size) ?? true;
    const hasGroups = this.foreignCode !== 'none';
    this.#view = { threads: this.#threads, maxThreads: deps.maxThreads, hasGroups, hasMemory };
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
    const keepsSession = this.foreignCode === 'stateful';
    const job = new ThreadJob(++this.#lastId, statement, this.#calls, keepsSession);
    const lane = this.#lanes.get(job.owner);
    // Nothing ties a session without state to its thread.
    if (lane?.hasState === false && job.isPlain && isIdle(lane)) this.#closeLane(lane);
    job.history = this.#texts.of(statement.job);
    this.#queue.add(job);
    this.#reportReset(job);
    this.#dispatch(job);
    return job;
  }

  wasLong(statement: Text, minMs?: number): boolean {
    return this.#texts.wasLong(statement, minMs);
  }

  endRequest(session: object): void {
    if (!this.#servedSessions.delete(session)) this.#slices.noteSmallRequest();
  }

  endSession(session: object): void {
    if (this.foreignCode !== 'stateful') return;
    this.#endedSessions.add(session);
    const lane = this.#lanes.get(session);
    if (lane === undefined || lane.thread.job?.owner === session) return;
    this.#closeLane(lane);
    this.#dispatch();
  }

  closeIdle(name?: string): void {
    for (const { handle, statement } of this.#threads)
      if (statement !== undefined) handle.post({ type: 'closeIdle', name });
  }

  /** Frees memory by terminating the idle threads that have run a statement, and waits for them. */
  async retireIdle(): Promise<void> {
    for (const thread of [...this.#threads]) {
      if (thread.isVacant && thread.statement !== undefined) this.#retire(thread);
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
    if (this.#queue.size > 0) this.#assignQueued(arrived);
    if (this.#starting !== undefined || this.#threads.size + this.#queue.size === 0) return;
    for (const { isVacant, ready } of this.#threads) if (ready && isVacant) return;
    if (!this.#hasRoom()) return;
    if (this.#view.hasMemory()) this.#start();
    else if (this.#queue.size > 0) this.#dispatchLater();
  }

  #assignQueued(arrived: ThreadJob | undefined): void {
    const free = [...this.#threads].filter(({ job, ready }) => ready && job === undefined);
    if (this.#lanes.size > 0) free.sort((one, other) => one.lanes.size - other.lanes.size);
    for (const thread of free) {
      if (this.#queue.size === 0) return;
      if (this.#resumesOn(thread)) continue;
      if (this.#mustWaitForMemory()) {
        this.#dispatchLater();
        return;
      }
      // If only one thread is free and another is starting up, use the free one only for a
      // statement that may be short: one that was short last time, or the one just submitted. The
      // other queued statements wait for the new thread.
      const isKept = thread === free.at(-1) && this.#starting !== undefined;
      const job = this.#takeNext((one) => {
        const home = this.#lanes.get(one.owner)?.thread;
        const fits =
          home === undefined
            ? (!isKept || one.isShort || one === arrived) && mayOpenLane(this.#view, thread, one)
            : home === thread;
        return fits && !this.#isDelayed(one);
      });
      if (job !== undefined) this.#assign(job, thread);
    }
  }

  /** A plain transaction that has lent out its thread gets it back before any other job. */
  #resumesOn(thread: PooledThread): boolean {
    for (const { parked } of thread.lanes) {
      if (parked?.isPlain !== true || !this.#queue.delete(parked)) continue;
      this.#assign(parked, thread);
      return true;
    }
    return false;
  }

  #takeNext(fits: (job: ThreadJob) => boolean): ThreadJob | undefined {
    const job = chooseJob(this.#view, this.#queue, fits, this.#newestIsNext);
    if (job === undefined) return undefined;
    this.#newestIsNext = !this.#newestIsNext;
    this.#queue.delete(job);
    return job;
  }

  #hasRoom(): boolean {
    if (this.#threads.size < this.#deps.maxThreads) return true;
    if (this.foreignCode === 'none') return false;
    return [...this.#queue].some(
      (job) => !this.#lanes.has(job.owner) && mayGrowFor(this.#view, job),
    );
  }

  #mustWaitForMemory(): boolean {
    if (this.hasBacklog()) return true;
    if (this.#deps.isMemoryShort?.() !== true) return false;
    return [...this.#threads].some(({ job }) => job?.running === true);
  }

  /** Writes and their transactions are never delayed, because they hold a lock. */
  #isDelayed({ statement: { holdsLock, job } }: ThreadJob): boolean {
    const isDelayed = job.kind === 'read' && !job.transaction && !holdsLock && this.delaysRead();
    if (isDelayed) this.#dispatchLater();
    return isDelayed;
  }

  #dispatchLater(): void {
    this.#retry?.cancel();
    this.#retry = this.#deps.clock.after(memoryRetryMs, () => this.#dispatch());
  }

  /** Fails a queued job if it is its session's first since the loss of its extensions' state. */
  #reportReset(job: ThreadJob): void {
    if (!this.#resetSessions.delete(job.owner)) return;
    this.#queue.delete(job);
    job.release();
    job.onMessage(failure(job.id, 'engineRestarted', 'its C extensions have lost their state'));
  }

  /** Runs the next statement of a transaction. */
  #continue(job: ThreadJob): void {
    const thread = this.#lanes.get(job.owner)?.thread;
    job.history = this.#texts.of(job.statement.job);
    if (job.isPlain && thread !== undefined && thread.job === undefined) this.#assign(job, thread);
    else {
      this.#queue.add(job);
      this.#dispatch();
    }
  }

  #assign(job: ThreadJob, thread: PooledThread): void {
    const { id, isPlain, isShort, owner, statement } = job;
    const { client, database, holdsLock } = statement;
    let lane = this.#lanes.get(owner);
    if (lane === undefined) {
      lane = { number: ++this.#lastLane, thread, owner, isPlain, hasState: false };
      this.#lanes.set(owner, lane);
      thread.lanes.add(lane);
    }
    lane.parked = undefined;
    const isFirst = thread.statement === undefined;
    thread.job = job;
    thread.statement = statement;
    job.begin(this.#deps.clock.now());
    const assignment: Assignment = {
      type: 'run',
      id,
      job: statement.job,
      lane: lane.number,
      keepsConnection: owner !== job,
      database: this.#numberOf(database),
      name: database.name,
      version: database.shared(job.version),
      changes: thread.takeChanges(this.#deps.store),
    };
    if (isFirst) assignment.stop = thread.stop;
    const mayWrite = statement.job.kind === 'write' || statement.job.transaction !== undefined;
    if (mayWrite) lane.spill ??= thread.spareSpills.pop() ?? this.#deps.store.memory.openSpill();
    if (mayWrite && lane.spill) assignment.changes.spill = lane.spill.file.descriptor;
    Atomics.store(thread.stop, 0, 0);
    this.#servedSessions.add(statement.session);
    this.#slices.begin(thread.slice, {
      client,
      locks: mayWrite || holdsLock,
      wasShort: isShort,
      account: job,
    });
    thread.handle.post(assignment);
  }

  /** Frees what a lane holds for its job or transaction. */
  #vacate(lane: PooledLane): void {
    if (lane.spill !== undefined) lane.thread.spareSpills.push(lane.spill);
    lane.spill = undefined;
    lane.parked?.release();
    lane.parked = undefined;
  }

  #closeLane(lane: PooledLane): void {
    const { number, owner, thread } = lane;
    this.#vacate(lane);
    this.#lanes.delete(owner);
    thread.lanes.delete(lane);
    // The thread closes any other lane by itself.
    if (this.foreignCode === 'stateful') thread.handle.post({ type: 'close', lane: number });
    if (thread.job === undefined) this.#free(thread);
  }

  /** Called when a job has no transaction left. Closes its lane, unless a session needs that. */
  #leave(lane: PooledLane, job: ThreadJob): void {
    const isUnused = lane.isPlain && !lane.hasState;
    lane.isPlain = false;
    this.#vacate(lane);
    if (isUnused || lane.owner === job || this.#endedSessions.has(lane.owner))
      this.#closeLane(lane);
  }

  /** Returns the thread that the job occupies, if any. */
  #threadOf(job: ThreadJob): PooledThread | undefined {
    const thread = this.#lanes.get(job.owner)?.thread;
    return thread?.job === job ? thread : undefined;
  }

  #numberOf(database: Database): number {
    let number = this.#numbers.get(database);
    if (number === undefined) {
      number = ++this.#lastDatabase;
      this.#numbers.set(database, number);
    }
    return number;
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

  #onMessage(thread: PooledThread, message: ThreadMessage): void {
    const { job } = thread;
    const lane = job && this.#lanes.get(job.owner);
    if (job?.id !== message.id || lane === undefined) return;
    if (message.type === 'rows' || message.type === 'replayed') {
      job.onMessage(message);
      return;
    }
    const hasCalledC = thread.handle.lastCFile?.() !== undefined;
    lane.hasState ||= hasCalledC;
    if (message.type === 'done' && message.written !== undefined) {
      thread.usedSlabs += message.written.slabs.length;
      if (message.written.spills) message.written = this.#withSpill(message.written, lane);
    }
    this.#slices.end(thread.slice);
    thread.spent = message.spent === true;
    if (job.statement.job.kind !== 'inspect') {
      job.history.totalMs = this.#deps.clock.now() - (job.beganAt ?? 0);
      job.history.runMs = message.executions?.runMs ?? job.history.totalMs;
    }
    if (message.transaction === undefined) {
      this.#leave(lane, job);
      if (message.broken === true) this.#loseLanes(thread);
      this.#free(thread);
      job.release();
    } else {
      lane.parked = job;
      this.#free(thread);
    }
    const hasTrapped =
      hasCalledC && message.type === 'failed' && message.code === 'engineRestarted';
    job.onMessage(hasTrapped ? failure(job.id, 'engineRestarted', thread.culprit) : message);
    this.#dispatch();
  }

  /** Hands a lane's spill file over to the written pages that are partly in that file. */
  #withSpill(pages: WrittenPages, lane: PooledLane): WrittenPages {
    const { spill } = lane;
    const written = { ...pages, spill };
    lane.spill = undefined;
    if (spill !== undefined) this.#unused.register(written, spill);
    return written;
  }

  /** Marks a thread as idle. */
  #free(thread: PooledThread): void {
    thread.job = undefined;
    thread.endedAt = this.#deps.clock.now();
    if (thread.lanes.size > 0) return;
    if (thread.spent) this.#retire(thread);
    else thread.idle ??= this.#checkLater(thread, idleMs.many);
  }

  #checkLater(thread: PooledThread, afterMs: number): Timer {
    return this.#deps.clock.after(afterMs, () => this.#retireIfSpare(thread));
  }

  #retireIfSpare(thread: PooledThread): void {
    const { clock, waitingThreads = 1 } = this.#deps;
    thread.idle = undefined;
    if (!thread.isVacant) return;
    const idleForMs = clock.now() - thread.endedAt;
    const idle = [...this.#threads].filter(({ isVacant }) => isVacant).length;
    const mayStay = idleForMs < idleMs.some ? waitingThreads : 1;
    if (idleForMs < idleMs.many) thread.idle = this.#checkLater(thread, idleMs.many - idleForMs);
    else if (idle > mayStay || this.#keptSlabs(thread) > maxKeptSlabs) this.#retire(thread);
    else thread.idle = this.#checkLater(thread, idleMs.many);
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
      if (!thread.ready) thread.job = this.#takeNext(({ owner }) => !this.#lanes.has(owner));
      this.#lost(thread, 'engineRestarted');
    }
    for (const spill of thread.spareSpills) spill.close();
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
    // A running statement polls `thread.stop`, but a read that is waiting for its client has to be
    // woken up.
    thread?.handle.post({ type: 'more', id: job.id });
    const statement = thread?.statement;
    const keepsTransaction = job.open && !job.abandoned && statement?.job.kind === 'read';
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
    const lane = this.#lanes.get(job.owner);
    if (lane?.parked !== job) return;
    const { number, thread } = lane;
    thread.handle.post({ type: 'rollBack', lane: number });
    this.#leave(lane, job);
    this.#dispatch();
  }

  /** Removes a thread that has died, or whose statement will not stop, and fails its jobs. */
  #lost(thread: PooledThread, why: ErrorName): void {
    const { culprit, job } = thread;
    const running = job?.running === true ? job : undefined;
    this.#slices.end(thread.slice);
    this.#threads.delete(thread);
    thread.idle?.cancel();
    thread.handle.terminate();
    thread.job = undefined;
    this.#loseLanes(thread);
    running?.release();
    running?.onMessage(failure(running.id, why, culprit));
    this.#dispatch();
  }

  /** Fails the transactions that are parked on a thread that is lost. */
  #loseLanes(thread: PooledThread): void {
    const lanes = [...thread.lanes];
    const jobs = lanes.flatMap(({ parked }) => parked ?? []);
    thread.lanes.clear();
    for (const lane of lanes) {
      this.#lanes.delete(lane.owner);
      if (lane.hasState) this.#resetSessions.add(lane.owner);
      this.#vacate(lane);
    }
    for (const job of jobs) this.#queue.delete(job);
    for (const job of jobs) job.onMessage(failure(job.id, 'engineRestarted'));
    for (const job of [...this.#queue]) this.#reportReset(job);
  }
}

/** Returns true if a session's lane has neither a transaction nor a running statement. */
function isIdle({ owner, parked, thread }: PooledLane): boolean {
  return parked === undefined && thread.job?.owner !== owner;
}
