// The table sqlite_schema is a b-tree whose root is page 1: https://www.sqlite.org/fileformat2.html#b_tree_pages
const interiorPage = 0x05;
const leafPage = 0x0d;
const databaseHeaderBytes = 100;

/**
 * The number of tables in a database, without SQLite's own. An SQL connection would parse the whole schema first, which is too slow for a list
 * of many databases. A damaged schema gives a wrong number, and no error.
 * @param read returns a page, which stays valid until the next call. Undefined: it was never written
 */
export function countTables(read: (page: number) => Uint8Array | undefined): number {
  let count = 0;
  // The loop also visits the pages that it adds, and each of them once.
  const numbers = new Set([1]);
  for (const number of numbers) {
    const bytes = read(number);
    if (bytes === undefined) continue;
    const page = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    const start = number === 1 ? databaseHeaderBytes : 0;
    if (page[start] === leafPage) {
      count += cellsOf(page, start, 8).filter((cell) => isTable(page, cell)).length;
    } else if (page[start] === interiorPage) {
      for (const cell of cellsOf(page, start, 12)) numbers.add(page.readUInt32BE(cell));
      numbers.add(page.readUInt32BE(start + 8));
    }
  }
  return count;
}

/** Where the cells of a page begin. */
function cellsOf(page: Buffer, start: number, headerBytes: number): number[] {
  const first = start + headerBytes;
  const length = Math.min(page.readUInt16BE(start + 3), (page.length - first) >> 1);
  const cells = Array.from({ length }, (_, i) => page.readUInt16BE(first + 2 * i));
  return cells.filter((cell) => cell + 4 <= page.length);
}

/** A cell has its size, its rowid, the header of the record, and then the columns `type` and `name`. */
function isTable(page: Buffer, cell: number): boolean {
  const record = afterVarint(page, afterVarint(page, cell));
  // The header of five columns is shorter than 128 bytes, so its first byte is its size.
  const columns = record + (page[record] ?? 0);
  const text = page.toString('latin1', columns, columns + 'tablesqlite_'.length);
  if (!text.startsWith('table')) return false;
  // The column `tbl_name` follows, so a name such as "sq" does not continue as "sqlite_".
  return text.toLowerCase() !== 'tablesqlite_';
}

function afterVarint(page: Buffer, at: number): number {
  let last = at;
  while (last < at + 8 && (page[last] ?? 0) >= 0x80) last++;
  return last + 1;
}
