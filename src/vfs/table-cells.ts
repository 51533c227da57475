// The page types of a table b-tree: https://www.sqlite.org/fileformat2.html#b_tree_pages
export const interiorPage = 0x05;
export const leafPage = 0x0d;
export const databaseHeaderBytes = 100;

/** Returns a page, which is valid until the next call, or undefined if it was never written. */
export type ReadPage = (page: number) => Uint8Array | undefined;

/**
 * Calls `visit` for each row of a table, in rowid order, with its page and the offset of
 * its record. Overflow pages are not followed, so a long record is incomplete. A corrupt table
 * produces wrong rows rather than an error.
 */
export function visitRecords(
  read: ReadPage,
  root: number,
  visit: (page: Buffer, record: number) => void,
): void {
  // Visit each page once, and remember only pages that exist, so that the file's size bounds the work.
  const visited = new Set<number>();
  const pending = [root];
  for (let number = pending.pop(); number !== undefined; number = pending.pop()) {
    const bytes = number === 0 || visited.has(number) ? undefined : read(number);
    if (bytes === undefined) continue;
    visited.add(number);
    const page = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    const start = number === 1 ? databaseHeaderBytes : 0;
    if (page[start] === leafPage) {
      // A cell consists of its payload size, its rowid, and then the record.
      for (const cell of cellsOf(page, start, 8)) {
        visit(page, afterVarint(page, afterVarint(page, cell)));
      }
    } else if (page[start] === interiorPage) {
      pending.push(page.readUInt32BE(start + 8));
      for (const cell of cellsOf(page, start, 12).reverse()) pending.push(page.readUInt32BE(cell));
    }
  }
}

/** Returns the offsets of a page's cells. */
function cellsOf(page: Buffer, start: number, headerBytes: number): number[] {
  const first = start + headerBytes;
  const length = Math.min(page.readUInt16BE(start + 3), (page.length - first) >> 1);
  const cells = Array.from({ length }, (_, i) => page.readUInt16BE(first + 2 * i));
  return cells.filter((cell) => cell + 4 <= page.length);
}

/** Returns the offset just past the varint at `at`. */
export function afterVarint(page: Buffer, at: number): number {
  let last = at;
  while (last < at + 8 && (page[last] ?? 0) >= 0x80) last++;
  return last + 1;
}
