import type { Clock } from '../../base/clock.ts';
import { nextTurn } from '../../base/next-turn.ts';
import type { NewPlaces } from '../../pages/checkpoint-port.ts';
import { tablePages } from './format.ts';
import { blocksOf, type Generation, pagesOf, type Table } from './generation.ts';

/** Tables that are compared between two turns of the event loop: a tenth of a millisecond. */
const tablesPerTurn = 64;

/**
 * The pages that have another place in `after` than in `before`, and the blocks of `before` that `after` does not need. Undefined: all
 * pages of `after`. Nobody may have written over the blocks of `before`.
 */
export async function changedPlaces(
  before: Generation | undefined,
  after: Generation,
  clock: Clock,
): Promise<Pick<NewPlaces, 'databases' | 'replaced'>> {
  const databases: NewPlaces['databases'][number][] = [];
  const replaced: number[] = [];
  let compared = 0;
  const isTurnOver = (): boolean => ++compared % tablesPerTurn === 0;
  for (const [name, { tables }] of after.databases) {
    const old = before?.databases.get(name)?.tables ?? [];
    const changed = Array.from(tables.keys()).filter((at) => tables[at] !== old[at]);
    // Most tables have one changed page. Capacity for all their pages would make V8 collect garbage at each checkpoint.
    let count = 0;
    for (const at of changed) {
      count += countChanged(tables[at] as Table, old[at]);
      if (isTurnOver()) await nextTurn(clock);
    }
    const pages = new Uint32Array(new SharedArrayBuffer(12 * count));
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
    if (after.databases.has(name)) continue;
    for (const block of blocksOf(database)) replaced.push(block);
  }
  return { databases, replaced: Uint32Array.from(replaced) };
}

/** How many pages of a table have a new place. */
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

/** Returns the new length of what was found. */
function comparePages(
  { entries }: Table,
  old: Table | undefined,
  pagesBefore: number,
  { length, pages, replaced }: Found,
): number {
  const oldEntries = old?.entries;
  let end = length;
  for (let at = 0; at < entries.length; at += 2) {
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
