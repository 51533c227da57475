import { assert } from '../../base/assert.ts';
import type { PageRun } from '../../pages/page-slice.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type { PageStore } from '../page-store.ts';
import { changedPages } from './changed-pages.ts';
import type { Version } from './version.ts';

/** The committed state at one moment: it stays while others write. It holds memory: release it. */
export interface Image {
  readonly version: number;
  readonly pageCount: number;
  /** Copies page `number` (from 1 on) to `target` at `offset`; zeros where nothing was ever written. */
  copyPage(number: number, target: Uint8Array, offset: number): void;
  /**
   * Copies these pages to `target`, one behind the other from `offset` on. Undefined: it is done. Otherwise some of them are read from a spill
   * file first.
   */
  copyPages(
    numbers: readonly number[],
    target: Uint8Array,
    offset: number,
  ): Promise<unknown> | undefined;
  /**
   * Where these pages are, if they stay in memory until `release`. Then another thread can copy them.
   * @param areChanged they have changed since the last checkpoint. Others may leave the memory at any time when there is a checkpoint
   */
  runsOf(numbers: readonly number[], areChanged: boolean): readonly PageRun[] | undefined;
  /** The pages that are not the same as in `version`, an earlier committed version of this database. */
  changedSince(version: number): Iterable<number>;
  /** Ends the pin. May be called more than once. */
  release(): void;
}

/** A `Database`, as an image reads it. */
interface PinnableDatabase {
  readonly store: PageStore;
  readonly closed: boolean;
  pin(version: Version): void;
  unpin(version: Version): void;
  slotOf(number: number, version: Version): number;
}

/** Pins a version. */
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
      else target.set(memory.readUncached(slot), offset);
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
    changedSince: (earlier) => changedPages(database.store, version, earlier),
    release: () => {
      if (!released) database.unpin(version);
      released = true;
    },
  };
}
