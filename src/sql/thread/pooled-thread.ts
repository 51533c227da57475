import type { Timer } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';
import type { Spill } from '../../vfs/backing/transaction-source.ts';
import type { PageStore } from '../../vfs/page-store.ts';
import type { PageChanges } from '../../vfs/pool/shared-pages.ts';
import type { ToSqlThread } from './messages.ts';
import type { LongStatement } from './sql-threads.ts';
import type { ThreadJob } from './thread-job.ts';
import type { SlicedThread } from './time-slices.ts';

/** A handle on a running SQL thread. */
export interface SqlThread {
  post(message: ToSqlThread): void;
  /** Terminates the thread immediately, even in the middle of a statement. */
  terminate(): void;
  /** Returns the name of the JavaScript extension that the thread is calling, if it is. */
  runningExtension?(): string | undefined;
  /** Returns the user's C file that the latest statement called last, if it called any. */
  lastCFile?(): string | undefined;
}

/** A connection that stays on a thread while the thread runs other jobs. See `Job.lane`. */
export interface Lane {
  readonly number: number;
  readonly thread: PooledThread;
  /** The session or the job that the lane belongs to. */
  readonly owner: object;
  /** True during a transaction that has not moved for foreign code. See `LongStatement.isForeign`. */
  isPlain: boolean;
  /** True once users' C code has run on the lane's connection. */
  hasState: boolean;
  /** The open transaction, between its statements, and the spill file that it may have used. */
  parked?: { readonly job: ThreadJob; readonly spill: Spill | undefined } | undefined;
}

/** The pool's bookkeeping for one SQL thread. */
export class PooledThread {
  markExited: () => void = () => {};
  /** Resolves when the thread has ended, and its heaps are free. */
  readonly exited = new Promise<void>((resolve) => {
    this.markExited = resolve;
  });
  /** True once the thread has finished starting up. */
  ready = false;
  job: ThreadJob | undefined;
  readonly lanes = new Set<Lane>();
  /** The statement that the thread is running, or ran last. */
  statement: LongStatement | undefined;
  /** When the last statement finished. */
  endedAt = 0 as Instant;
  /** True if the thread must be retired rather than reused. See `Ended.spent`. */
  spent = false;
  /**
   * The temporary file for written pages that do not fit in the thread's memory. See `PageChanges`.
   */
  spill: Spill | undefined;
  /** Further files, which parked transactions have left. The thread may still be emptying them. */
  readonly spareSpills: Spill[] = [];
  /**
   * A shared word in which the thread announces the page frame that it is reading, so that the
   * frame is not reused in the meantime. See `Eviction.readers`.
   */
  readonly reader = new Int32Array(new SharedArrayBuffer(4));
  /**
   * The number of slabs (blocks of page memory) that the thread has handed over to the main thread
   * along with its written pages.
   */
  usedSlabs = 0;
  /** How many changes to page memory have been sent to the thread. */
  seenSlabs = 0;
  /** See `Job.stop`. */
  readonly stop = new Int32Array(new SharedArrayBuffer(4));
  idle: Timer | undefined;
  readonly handle: SqlThread;
  readonly slice: SlicedThread;
  #seenGroups = 0;
  #seenNodes = 0;
  #seenLogRuns: number | undefined;

  constructor(slice: SlicedThread, create: (thread: PooledThread) => SqlThread) {
    this.slice = slice;
    this.handle = create(this);
  }

  /**
   * Returns the changes to page memory since this thread's last statement. Nothing is sent twice,
   * because passing shared memory to a thread takes longer than running a small statement.
   */
  takeChanges({ memory, nodes }: PageStore): Omit<PageChanges, 'spill'> {
    const { frames, slots } = memory;
    const { shared } = memory.sources;
    const isFirst = this.#seenLogRuns === undefined;
    const changes: Omit<PageChanges, 'spill'> = {
      slabs: frames.changesSince(this.seenSlabs),
      groups: slots.groups.slice(this.#seenGroups).map((group) => group.shared),
      nodes: nodes.blocks.slice(this.#seenNodes).map(({ buffer }) => buffer as SharedArrayBuffer),
      spares: frames.takeSpares(this.usedSlabs),
      reader: isFirst ? this.reader : undefined,
      sources: shared.logRuns.length === this.#seenLogRuns ? undefined : shared,
    };
    this.#seenLogRuns = shared.logRuns.length;
    this.usedSlabs = 0;
    this.seenSlabs = frames.changeCount;
    this.#seenGroups = slots.groups.length;
    this.#seenNodes = nodes.blocks.length;
    return changes;
  }
}
