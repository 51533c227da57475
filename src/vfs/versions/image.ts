import { assert } from '../../base/assert.ts';
import { copyBytes } from '../../base/copy-bytes.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type { PageRun } from '../checkpoint/page-slice.ts';
import type { PageStore } from '../page-store.ts';
import { changedPages } from './changed-pages.ts';
import type { Version } from './version.ts';

/**
 * A point-in-time view of the committed state, unaffected by later writes. It holds memory, so it
 * must be released.
 */
export interface Image {
  readonly version: number;
  readonly pageCount: number;
  /**
   * Copies page `number` (starting at 1) to `target` at `offset`. A page that was never written is
   * all zeros.
   */
  copyPage(number: number, target: Uint8Array, offset: number): void;
  /**
   * Copies these pages contiguously to `target` at `offset`. Returns a promise if some have to be
   * read from a spill file first, or undefined if the copy is already complete.
   */
  copyPages(
    numbers: readonly number[],
    target: Uint8Array,
    offset: number,
  ): Promise<unknown> | undefined;
  /**
   * Returns the memory locations of these pages, so that another thread can copy them. That is only
   * safe if the pages cannot be evicted before `release`, so this returns undefined if they might
   * be.
   * @param areChanged true if the pages have changed since the last checkpoint. Unchanged pages can
   * be evicted at any time while there is a checkpoint
   */
  runsOf(numbers: readonly number[], areChanged: boolean): readonly PageRun[] | undefined;
  /** Returns the checksums that these pages got when they were committed, or 0 where unknown. */
  checksumsOf(numbers: readonly number[]): number[];
  /**
   * Returns the pages that differ from `version`, an earlier committed version of this database.
   */
  changedSince(version: number): Iterable<number>;
  /** Unpins the version. Safe to call more than once. */
  release(): void;
}

/** The part of `Database` that an image uses. */
interface PinnableDatabase {
  readonly store: PageStore;
  readonly closed: boolean;
  pin(version: Version): void;
  unpin(version: Version): void;
  slotOf(number: number, version: Version): number;
}

/** Pins a version and returns an image of it. */
export function imageOf(database: PinnableDatabase, version: Version): Image {
  const { memory } = database.store;
  database.pin(version);
  let released = false;
  const check = (): void =>
    assert(!released && !database.closed, 'an image is read before it is released');
  return {
    version: version.number,
    pageCount: version.pageCount,
    copyPage: (number, target, offset) => {
      check();
      const slot = database.slotOf(number, version);
      if (slot === 0) target.fill(0, offset, offset + pageBytes);
      else copyBytes(memory.readUncached(slot), target, offset);
    },
    copyPages: (numbers, target, offset) => {
      check();
      const slots = numbers.map((number) => database.slotOf(number, version));
      return memory.copyTo(target.subarray(offset), slots);
    },
    runsOf: (numbers, areChanged) => {
      check();
      if (!areChanged && memory.checkpoint !== undefined) return undefined;
      const slots = numbers.map((number) => database.slotOf(number, version));
      return slots.every((slot) => memory.isOnlyInMemory(slot)) ? memory.runsOf(slots) : undefined;
    },
    checksumsOf: (numbers) =>
      numbers.map((number) => {
        const slot = database.slotOf(number, version);
        return slot === 0 ? 0 : (memory.checksums?.of(slot) ?? 0);
      }),
    changedSince: (earlier) => changedPages(database.store, version, earlier),
    release: () => {
      if (!released) database.unpin(version);
      released = true;
    },
  };
}
