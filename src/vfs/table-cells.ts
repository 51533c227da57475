// The b-tree of a table: https://www.sqlite.org/fileformat2.html#b_tree_pages
export const interiorPage = 0x05;
export const leafPage = 0x0d;
export const databaseHeaderBytes = 100;

/** Returns a page, which stays valid until the next call. Undefined: it was never written. */
export type ReadPage = (page: number) => Uint8Array | undefined;

/**
 * Calls `visit` for each row of a table, with its page and the offset of its record. A record that goes on in overflow pages is not whole there.
 * A damaged table gives wrong rows, and no error.
 */
export function visitRecords(
  read: ReadPage,
  root: number,
  visit: (page: Buffer, record: number) => void,
): void {
  // The loop also visits the pages that it adds, and each of them once.
  const numbers = new Set([root]);
  for (const number of numbers) {
    const bytes = read(number);
    if (bytes === undefined) continue;
    const page = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    const start = number === 1 ? databaseHeaderBytes : 0;
    if (page[start] === leafPage) {
      // A cell has its size, its rowid, and then the record.
      for (const cell of cellsOf(page, start, 8)) {
        visit(page, afterVarint(page, afterVarint(page, cell)));
      }
    } else if (page[start] === interiorPage) {
      for (const cell of cellsOf(page, start, 12)) numbers.add(page.readUInt32BE(cell));
      numbers.add(page.readUInt32BE(start + 8));
    }
  }
}

/** Where the cells of a page begin. */
function cellsOf(page: Buffer, start: number, headerBytes: number): number[] {
  const first = start + headerBytes;
  const length = Math.min(page.readUInt16BE(start + 3), (page.length - first) >> 1);
  const cells = Array.from({ length }, (_, i) => page.readUInt16BE(first + 2 * i));
  return cells.filter((cell) => cell + 4 <= page.length);
}

/** The offset behind the variable-length integer at `at`. */
export function afterVarint(page: Buffer, at: number): number {
  let last = at;
  while (last < at + 8 && (page[last] ?? 0) >= 0x80) last++;
  return last + 1;
}
