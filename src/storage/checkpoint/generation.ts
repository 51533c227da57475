import type { SnapshotMeta } from '../../raft/types.ts';
import { type BlockLocation, type TableEntries, tablePages } from './format.ts';

/** An immutable page table, which holds the locations of 512 pages of a database. */
export interface Table extends BlockLocation {
  /** May end early, in which case the remaining entries are 0. See `trimmed`. */
  readonly entries: TableEntries;
}

/** Leaves out the unused end of a table, which is nearly all of it in a small database. */
export function trimmed({ block, checksum, entries }: Table): Table {
  let { length } = entries;
  while (length > 0 && entries[length - 2] === 0 && entries[length - 1] === 0) length -= 2;
  return { block, checksum, entries: length < entries.length ? entries.slice(0, length) : entries };
}

/** Returns a copy of a table's entries as they are stored, at their full length. */
export function fullEntriesOf(table: Table | undefined): TableEntries {
  const entries = new Uint32Array(2 * tablePages);
  if (table !== undefined) entries.set(table.entries);
  return entries;
}

/** A database in a checkpoint. Immutable. */
export interface StoredDatabase {
  readonly name: string;
  readonly pageCount: number;
  readonly tables: readonly Table[];
  /**
   * The entries of all page tables as one contiguous array in shared memory, or undefined if they
   * are stored separately.
   */
  readonly locations?: Uint32Array | undefined;
}

/** One checkpoint: the state of all databases as of log entry `meta.index`. Immutable. */
export interface Generation {
  readonly number: number;
  /**
   * Identifies the last log entry that the checkpoint includes. Undefined in a new file that holds
   * no checkpoint yet.
   */
  readonly meta: SnapshotMeta | undefined;
  readonly databases: ReadonlyMap<string, StoredDatabase>;
  readonly directoryBlocks: readonly number[];
}

/** Yields all blocks of a database, including those of its page tables. */
export function* blocksOf({ tables }: StoredDatabase): Generator<number> {
  for (const table of tables) {
    yield table.block;
    yield* pagesOf(table.entries);
  }
}

/** Yields the block numbers of a table's pages, without the checksums. */
export function* pagesOf(entries: TableEntries): Generator<number> {
  for (let at = 0; at < entries.length; at += 2) {
    const block = entries[at] ?? 0;
    if (block !== 0) yield block;
  }
}

/** Returns a page's location. The block is 0 if the page was never written. */
export function pageLocationOf({ tables }: StoredDatabase, page: number): BlockLocation {
  const entries = tables[Math.floor((page - 1) / tablePages)]?.entries;
  const at = 2 * ((page - 1) % tablePages);
  return { block: entries?.[at] ?? 0, checksum: entries?.[at + 1] ?? 0 };
}
