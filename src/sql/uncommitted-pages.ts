import { pageBytes } from '../protocol/commands.ts';
import { claimedPageCount } from '../vfs/page-one.ts';
import type { UncommittedPages } from '../vfs/versions/database-view.ts';
import type { CoreConnection } from './engines/core.ts';
import { offsets, sizes } from './engines/private-structs.ts';

const { BtShared, Btree, Db, PCache, PgHdr, sqlite3 } = offsets;

/** See `Connection.uncommittedPages`. */
export function uncommittedPages(
  connection: CoreConnection,
  maxPages: number,
): UncommittedPages | undefined {
  const { transaction } = connection.file;
  if (transaction === undefined) return { pageCount: 0, pages: new Map() };
  const dirty = dirtyPagesOf(connection);
  if (dirty === undefined || dirty.size + transaction.writtenCount > maxPages) return undefined;
  const numbers = new Set([...transaction.writtenPages(), ...dirty.keys()]);
  const copies = new Uint8Array(numbers.size * pageBytes);
  const pages = new Map<number, Uint8Array>();
  for (const number of numbers) {
    const copy = copies.subarray(pages.size * pageBytes, (pages.size + 1) * pageBytes);
    copy.set(dirty.get(number) ?? transaction.page(number) ?? []);
    pages.set(number, copy);
  }
  const pageOne = pages.get(1);
  const pageCount = Math.max(transaction.pageCount, pageOne ? claimedPageCount(pageOne) : 0);
  return { pageCount, pages };
}

/**
 * Returns the changed pages that SQLite has not written to the VFS yet. No API can make it write
 * them all. Returns undefined if the build's page cache has an unknown layout.
 */
function dirtyPagesOf({ core, pointer }: CoreConnection): Map<number, Uint8Array> | undefined {
  const { memory } = core.build;
  const field = (struct: number, offset: number): number => memory.readUint32(struct + offset);
  const btree = field(field(pointer, sqlite3.aDb), Db.pBt);
  const pageOne = field(field(btree, Btree.pBt), BtShared.pPage1);
  // The b-tree's record of a page directly follows that of the page cache.
  const first = pageOne - sizes.PgHdr;
  if (first < 0 || field(first, PgHdr.pExtra) !== pageOne || field(first, PgHdr.pgno) !== 1)
    return undefined;
  const dirty = new Map<number, Uint8Array>();
  let page = field(field(first, PgHdr.pCache), PCache.pDirty);
  for (; page !== 0; page = field(page, PgHdr.pDirtyNext)) {
    const data = field(page, PgHdr.pData);
    dirty.set(field(page, PgHdr.pgno), memory.bytes.subarray(data, data + pageBytes));
  }
  return dirty;
}
