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

/** The pool's record of a `Lane`. */
export interface PooledLane {
  readonly number: number;
  readonly thread: PooledThread;
  /** The session or the job that the lane belongs to. */
  readonly owner: object;
  /** True during a transaction that `ThreadJob.isPlain` describes. */
  isPlain: boolean;
  /** True once users' C code has run on the lane's connection. */
  hasState: boolean;
  /** The open transaction, between its statements. */
  parked?: ThreadJob | undefined;
  /** The file for written pages that do not fit in the thread's memory. See `PageChanges`. */
  spill?: Spill | undefined;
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
  readonly lanes = new Set<PooledLane>();
  /** The statement that the thread is running, or ran last. */
  statement: LongStatement | undefined;
  /** When the last statement finished. */
  endedAt = 0 as Instant;
  /** True if the thread must be retired rather than reused. See `Ended.spent`. */
  spent = false;
  /** The spill files that lanes have left. The thread may still be emptying them. */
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
  /** See `Assignment.stop`. */
  readonly stop = new Int32Array(new SharedArrayBuffer(4));
  /** Checks now and then whether the thread is still needed. */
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
  takeChanges({ memory, nodes }: PageStore): PageChanges {
    const { frames, slots } = memory;
    const { shared } = memory.sources;
    const changes: PageChanges = {};
    if (frames.changeCount > this.seenSlabs) changes.slabs = frames.changesSince(this.seenSlabs);
    if (slots.groups.length > this.#seenGroups)
      changes.groups = slots.groups.slice(this.#seenGroups).map((group) => group.shared);
    if (nodes.blocks.length > this.#seenNodes)
      changes.nodes = nodes.blocks.slice(this.#seenNodes).map(sharedBufferOf);
    if (this.usedSlabs > 0) changes.spares = frames.takeSpares(this.usedSlabs);
    if (this.#seenLogRuns === undefined) changes.reader = this.reader;
    if (shared.logRuns.length !== this.#seenLogRuns) changes.sources = shared;
    this.#seenLogRuns = shared.logRuns.length;
    this.usedSlabs = 0;
    this.seenSlabs = frames.changeCount;
    this.#seenGroups = slots.groups.length;
    this.#seenNodes = nodes.blocks.length;
    return changes;
  }

  /** True if no session would notice the end of this thread. */
  get isVacant(): boolean {
    return this.job === undefined && this.lanes.size === 0;
  }

  /** Names the extension that has probably stalled or broken this thread. */
  get culprit(): string | undefined {
    const [module, cFile] = [this.handle.runningExtension?.(), this.handle.lastCFile?.()];
    if (module !== undefined) return `a call to the extension ${module} did not return`;
    return cFile && `the statement's last call to a C extension was to ${cFile}`;
  }
}

function sharedBufferOf({ buffer }: Int32Array): SharedArrayBuffer {
  return buffer as SharedArrayBuffer;
}
