// Reads rowids straight from the pages of a version, which needs no SQL connection and works for
// any version. See https://www.sqlite.org/fileformat2.html#b_tree_pages

import { afterVarint, interiorPage, leafPage, type ReadPage, visitRecords } from './table-cells.ts';

export const maxRowid = 2n ** 63n - 1n;

/** SQLite treats a deeper b-tree as corrupt. */
const maxDepth = 20;

/** The size of an integer in a record, indexed by its serial type. */
const integerBytes = [0, 1, 2, 3, 4, 6, 8];

/**
 * Returns the largest rowid in a table, or undefined if it is empty.
 * @throws RangeError if the table is corrupt
 */
export function largestRowid(read: ReadPage, root: number, depth = 0): bigint | undefined {
  const bytes = read(root) ?? new Uint8Array(0);
  const page = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const isLeaf = page[0] === leafPage;
  if (depth > maxDepth || !(isLeaf || page[0] === interiorPage)) {
    throw new RangeError(`page ${root} is not part of a table`);
  }
  if (!isLeaf) return largestRowid(read, page.readUInt32BE(8), depth + 1);
  const cellCount = page.readUInt16BE(3);
  if (cellCount === 0) return undefined;
  return varintAt(page, afterVarint(page, page.readUInt16BE(8 + 2 * (cellCount - 1))));
}

/**
 * Returns the largest id that `sqlite_sequence` records for a table, or 0 if it has no entry.
 * @param root the root page of `sqlite_sequence`
 * @param name the table's name, which must be short enough not to need an overflow page
 * @throws RangeError if the entry is not an integer
 */
export function sequenceOf(read: ReadPage, root: number, name: Uint8Array): bigint {
  let largest = 0n;
  visitRecords(read, root, (page, record) => {
    if (varintAt(page, record + 1) !== BigInt(13 + 2 * name.length)) return;
    const nameAt = record + page.readUInt8(record);
    const valueAt = nameAt + name.length;
    if (page.compare(name, 0, name.length, nameAt, valueAt) !== 0) return;
    const value = integerAt(page, valueAt, page.readUInt8(afterVarint(page, record + 1)));
    if (value > largest) largest = value;
  });
  return largest;
}

function integerAt(page: Buffer, at: number, serialType: number): bigint {
  if (serialType === 8 || serialType === 9) return BigInt(serialType - 8);
  const length = integerBytes[serialType];
  if (!length) throw new RangeError(`serial type ${serialType} is not an integer`);
  return length === 8 ? page.readBigInt64BE(at) : BigInt(page.readIntBE(at, length));
}

/** Reads a signed 64-bit varint. */
function varintAt(page: Buffer, at: number): bigint {
  let value = 0n;
  for (let i = 0; i < 8; i++) {
    const byte = page.readUInt8(at + i);
    value = (value << 7n) | BigInt(byte & 0x7f);
    if (byte < 0x80) return value;
  }
  return BigInt.asIntN(64, (value << 8n) | BigInt(page.readUInt8(at + 8)));
}
