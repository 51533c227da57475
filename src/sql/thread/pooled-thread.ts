import type { Timer } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';
import type { Spill } from '../../vfs/backing/transaction-source.ts';
import type { PageStore } from '../../vfs/page-store.ts';
import type { PageChanges } from '../../vfs/pool/shared-pages.ts';
import type { ToSqlThread } from './messages.ts';
import type { LongStatement } from './sql-threads.ts';
import type { ThreadJob } from './thread-job.ts';
import type { SlicedThread } from './time-slices.ts';

/** An SQL thread that runs. */
export interface SqlThread {
  post(message: ToSqlThread): void;
  /** Ends the thread at once, also in the middle of a statement. */
  terminate(): void;
}

/** An SQL thread, as the pool knows it. */
export class PooledThread {
  /** The thread has started. */
  ready = false;
  job: ThreadJob | undefined;
  /** The statement that the thread runs, or has run last. */
  statement: LongStatement | undefined;
  /** When the last statement has ended. */
  endedAt = 0 as Instant;
  /** See FromSqlThread. */
  spent = false;
  /** See `PageChanges`. */
  spill: Spill | undefined;
  /** See `Eviction.readers`. */
  readonly reader = new Int32Array(new SharedArrayBuffer(4));
  /** How much memory the thread has given away with its pages. */
  usedSlabs = 0;
  /** What the thread knows of the page memory. */
  seenSlabs = 0;
  idle: Timer | undefined;
  readonly handle: SqlThread;
  readonly slice: SlicedThread;
  #seenGroups = 0;
  #seenNodes = 0;

  constructor(slice: SlicedThread, create: (thread: PooledThread) => SqlThread) {
    this.slice = slice;
    this.handle = create(this);
  }

  /** The changes in the memory of pages since the last statement of this thread. */
  takeChanges({ memory, nodes }: PageStore): Omit<PageChanges, 'spill'> {
    const { frames, slots } = memory;
    const changes: Omit<PageChanges, 'spill'> = {
      slabs: frames.changesSince(this.seenSlabs),
      groups: slots.groups.slice(this.#seenGroups).map((group) => group.shared),
      nodes: nodes.blocks.slice(this.#seenNodes).map(({ buffer }) => buffer as SharedArrayBuffer),
      spares: frames.takeSpares(this.usedSlabs),
      reader: this.reader,
      sources: memory.sources.shared,
    };
    this.usedSlabs = 0;
    this.seenSlabs = frames.changeCount;
    this.#seenGroups = slots.groups.length;
    this.#seenNodes = nodes.blocks.length;
    return changes;
  }
}
