// Reads tables straight from the pages of a version, which needs no SQL connection and works for
// any version.

import {
  cellPointersAt,
  pageField,
  pageHeaderAt,
  pageType,
  RecordReader,
  readRowid,
  readVarint,
  varintBytes,
} from '../base/btree-format.ts';
import { pageBytes } from '../protocol/commands.ts';

export const maxRowid = 2n ** 63n - 1n;

/** SQLite treats a deeper b-tree as corrupt. */
const maxDepth = 20;

/** The byte of the file's header that says how many bytes at the end of each page are unused. */
const reservedBytesAt = 20;

/** Returns a page, which is valid until the next call, or undefined if it was never written. */
export type ReadPage = (page: number) => Uint8Array | undefined;

/**
 * Calls `visit` for each row of a table, in rowid order, with a reader of its record. Overflow pages
 * are not followed, so a long record is incomplete. A corrupt table produces wrong rows rather than
 * an error. `visit` also receives the offset of the row's cell.
 * @returns the pages of the table's b-tree
 */
export function visitRecords(
  read: ReadPage,
  root: number,
  visit: (record: RecordReader, cell: number) => void,
): Set<number> {
  // Visit each page once, and remember only pages that exist, so that the file's size bounds the work.
  const visited = new Set<number>();
  const pending = [root];
  for (let number = pending.pop(); number !== undefined; number = pending.pop()) {
    const bytes = number === 0 || visited.has(number) ? undefined : read(number);
    if (bytes === undefined) continue;
    visited.add(number);
    const page = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    const start = pageHeaderAt(number);
    if (page[start] === pageType.leafTable) {
      // A cell consists of its payload size, its rowid, and then the record.
      for (const cell of cellsOf(page, start, true)) {
        const rowidAt = cell + varintBytes(page, cell);
        visit(new RecordReader(page, rowidAt + varintBytes(page, rowidAt)), cell);
      }
    } else if (page[start] === pageType.interiorTable) {
      pending.push(page.readUInt32BE(start + pageField.lastChild));
      for (const cell of cellsOf(page, start, false).reverse())
        pending.push(page.readUInt32BE(cell));
    }
  }
  return visited;
}

/**
 * Like `visitRecords`, but returns the table's overflow pages too.
 * @throws RangeError if the table is corrupt
 */
export function visitPages(
  read: ReadPage,
  root: number,
  visit?: (record: RecordReader) => void,
): number[] {
  const usableBytes = pageBytes - (read(1)?.[reservedBytesAt] ?? 0);
  const chains: number[] = [];
  const pages = visitRecords(read, root, (record, cell) => {
    chains.push(firstOverflowPage(record.bytes, cell, usableBytes));
    visit?.(record);
  });
  for (let number = chains.pop(); number !== undefined; number = chains.pop()) {
    const bytes = number === 0 || pages.has(number) ? undefined : read(number);
    if (bytes === undefined) continue;
    pages.add(number);
    chains.push(new DataView(bytes.buffer, bytes.byteOffset).getUint32(0));
  }
  return [...pages];
}

/** Returns 0 if a leaf's cell holds its whole record. The formulas are those of SQLite's file format. */
function firstOverflowPage(page: Buffer, cell: number, usableBytes: number): number {
  const sizeBytes = varintBytes(page, cell);
  const size = readVarint(page, cell, sizeBytes);
  const maxLocal = usableBytes - 35;
  if (size <= maxLocal) return 0;
  const minLocal = Math.floor(((usableBytes - 12) * 32) / 255) - 23;
  const local = minLocal + ((size - minLocal) % (usableBytes - 4));
  const recordAt = cell + sizeBytes + varintBytes(page, cell + sizeBytes);
  return page.readUInt32BE(recordAt + (local <= maxLocal ? local : minLocal));
}

/**
 * Returns the largest rowid in a table, or undefined if it is empty.
 * @throws RangeError if the table is corrupt
 */
export function largestRowid(read: ReadPage, root: number, depth = 0): bigint | undefined {
  const bytes = read(root) ?? new Uint8Array(0);
  const page = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const isLeaf = page[0] === pageType.leafTable;
  if (depth > maxDepth || !(isLeaf || page[0] === pageType.interiorTable)) {
    throw new RangeError(`page ${root} is not part of a table`);
  }
  if (!isLeaf) return largestRowid(read, page.readUInt32BE(pageField.lastChild), depth + 1);
  const cellCount = page.readUInt16BE(pageField.cellCount);
  if (cellCount === 0) return undefined;
  const cell = page.readUInt16BE(cellPointersAt(0, true) + 2 * (cellCount - 1));
  const rowidAt = cell + varintBytes(page, cell);
  const length = varintBytes(page, rowidAt);
  if (rowidAt + length > page.length) throw new RangeError(`page ${root} has a damaged cell`);
  return BigInt(readRowid(page, rowidAt, length));
}

/**
 * Returns the largest id that `sqlite_sequence` records for a table, or 0 if it has no entry.
 * @param root the root page of `sqlite_sequence`
 * @param name the table's name, which must be short enough not to need an overflow page
 * @throws RangeError if the entry is not an integer
 */
export function sequenceOf(read: ReadPage, root: number, name: Uint8Array): bigint {
  let largest = 0n;
  visitRecords(read, root, (record) => {
    if (!record.next() || !record.isText || record.end - record.start !== name.length) return;
    if (record.bytes.compare(name, 0, name.length, record.start, record.end) !== 0) return;
    const value = record.next() ? record.integer() : undefined;
    if (value === undefined) throw new RangeError('an entry of sqlite_sequence is not an integer');
    if (value > largest) largest = value;
  });
  return largest;
}

/** Returns the offsets of a page's cells. */
function cellsOf(page: Buffer, start: number, isLeaf: boolean): number[] {
  const first = cellPointersAt(start, isLeaf);
  const length = Math.min(
    page.readUInt16BE(start + pageField.cellCount),
    (page.length - first) >> 1,
  );
  const cells = Array.from({ length }, (_, i) => page.readUInt16BE(first + 2 * i));
  return cells.filter((cell) => cell + 4 <= page.length);
}
