import type { Clock } from '../../base/clock.ts';
import { nextTurn, TurnQuota } from '../../base/next-turn.ts';
import type { NewLocations } from '../../vfs/checkpoint/checkpoint-port.ts';
import { tablePages } from './format.ts';
import { blocksOf, type Generation, pagesOf, type Table } from './generation.ts';
import { locationArray } from './location-array.ts';

/**
 * The number of page tables compared per event loop turn, which takes about a tenth of a
 * millisecond.
 */
export const tablesPerTurn = 64;
/** The same for databases that are only glanced at. */
const databasesPerTurn = 2048;

/**
 * Compares two checkpoints in the same file. Returns the pages that are stored in a different block
 * in `after` than in `before`, and the blocks of `before` that `after` no longer uses. If `before`
 * is undefined, all pages are returned. The blocks of `before` must not have been overwritten.
 */
export async function changedLocations(
  before: Generation | undefined,
  after: Generation,
  clock: Clock,
): Promise<Pick<NewLocations, 'databases' | 'replaced'>> {
  const databases: { readonly name: string; readonly pages: Uint32Array }[] = [];
  const replaced: number[] = [];
  let compared = 0;
  const isTurnOver = (): boolean => ++compared % tablesPerTurn === 0;
  const glances = new TurnQuota(clock, databasesPerTurn);
  for (const [name, { tables }] of after.databases) {
    await glances.spend(1);
    const old = before?.databases.get(name)?.tables ?? [];
    if (old === tables) continue;
    const changed = Array.from(tables.keys()).filter((at) => tables[at] !== old[at]);
    // Count the changed pages first, to size the array exactly. Most page tables have only one
    // changed page, and allocating room for all their pages would trigger a garbage collection at
    // every checkpoint.
    let count = 0;
    for (const at of changed) {
      count += countChanged(tables[at] as Table, old[at]);
      if (isTurnOver()) await nextTurn(clock);
    }
    const pages = locationArray(3 * count);
    let length = 0;
    for (const at of changed) {
      length = comparePages(tables[at] as Table, old[at], at * tablePages, {
        pages,
        length,
        replaced,
      });
      if (isTurnOver()) await nextTurn(clock);
    }
    for (const { entries } of old.slice(tables.length)) replaced.push(...pagesOf(entries));
    if (length > 0) databases.push({ name, pages });
  }
  for (const [name, database] of before?.databases ?? []) {
    await glances.spend(1);
    if (after.databases.has(name)) continue;
    for (const block of blocksOf(database)) replaced.push(block);
  }
  return { databases, replaced: Uint32Array.from(replaced) };
}

/** Counts the pages in a page table that have moved to another block. */
function countChanged({ entries }: Table, old: Table | undefined): number {
  const oldEntries = old?.entries;
  let count = 0;
  for (let at = 0; at < entries.length; at += 2) {
    if (entries[at] !== 0 && entries[at] !== oldEntries?.[at]) count++;
  }
  return count;
}

interface Found {
  readonly pages: Uint32Array;
  readonly length: number;
  readonly replaced: number[];
}

/**
 * Compares one page table with its `old` version. For each page that is now in a different block,
 * appends its number, block and checksum to `pages`, and its old block to `replaced`. Returns the
 * number of elements of `pages` that are now filled.
 */
function comparePages(
  { entries }: Table,
  old: Table | undefined,
  pagesBefore: number,
  { length, pages, replaced }: Found,
): number {
  const oldEntries = old?.entries;
  const count = Math.max(entries.length, oldEntries?.length ?? 0);
  let end = length;
  for (let at = 0; at < count; at += 2) {
    const block = entries[at] ?? 0;
    const oldBlock = oldEntries?.[at] ?? 0;
    if (block === oldBlock) continue;
    if (oldBlock !== 0) replaced.push(oldBlock);
    if (block === 0) continue;
    pages[end++] = pagesBefore + at / 2 + 1;
    pages[end++] = block;
    pages[end++] = entries[at + 1] ?? 0;
  }
  return end;
}
