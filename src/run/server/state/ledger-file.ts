// The file format of the commit ledger: a ring of fixed-size records. Each leaf page holds one row,
// a blob that ends at the end of the page. See docs/reference/storage-format.md.

import { type Page, pageBytes } from '../../../protocol/commands.ts';
import { ledgerSchema } from '../../../protocol/internal-files.ts';
import {
  firstPage,
  leafCell,
  parentsOf,
  rootPage,
  withCells,
} from '../../../replica/table-file.ts';
import type { ReadPage } from '../../../vfs/table-reader.ts';

/** States that the following commits of raw pages to a database come from one writer. */
export interface LedgerRecord {
  /** The position of the record in the ledger, starting at 1. */
  readonly serial: number;
  /** A hash of the database's name. See `databaseKey`. */
  readonly database: bigint;
  readonly writer: bigint;
  /** The writer's sequence number for the first of these commits. */
  readonly sequence: number;
  /** The database's stored change counter before the first of these commits. */
  readonly counter: number;
}

const table = { name: 'page_writers', schema: ledgerSchema, formatVersion: 1 };

const recordBytes = 32;
const recordsPerLeaf = 125;
const blobBytes = recordBytes * recordsPerLeaf;
/** The root is always an interior page, which needs two children and has room for all of them. */
const leaves = { min: 2, max: 300 } as const;

/** The number of records after which the oldest one is overwritten. */
export const ledgerCapacity = leaves.max * recordsPerLeaf;

/** Returns the 64-bit FNV-1a hash of a database name, which is decoded as Latin-1. */
export function databaseKey(name: string): bigint {
  let hash = 0xcbf29ce484222325n;
  for (const byte of Buffer.from(name, 'latin1')) {
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  }
  return hash;
}

/** Returns the record at the place of `serial` in the ring, which may have another serial. */
export function readRecord(read: ReadPage, serial: number): LedgerRecord | undefined {
  const { leaf, offset } = recordPositionOf(serial);
  const page = read(rootPage + leaf);
  if (page === undefined) return undefined;
  const bytes = Buffer.from(page.buffer, page.byteOffset + offset, recordBytes);
  return {
    serial: bytes.readUIntBE(0, 6),
    database: bytes.readBigUInt64BE(6),
    writer: bytes.readBigUInt64BE(14),
    sequence: bytes.readUIntBE(22, 6),
    counter: bytes.readUInt32BE(28),
  };
}

/** Returns the serial of the newest record, or 0 if the ledger is empty. */
export function newestSerial(read: ReadPage): number {
  let newest = readRecord(read, 1)?.serial ?? 0;
  // Serials are consecutive from the start of the ring up to the newest record.
  for (let step = 2 ** Math.floor(Math.log2(ledgerCapacity)); step >= 1; step /= 2) {
    if (readRecord(read, newest + step)?.serial === newest + step) newest += step;
  }
  return newest;
}

/** Returns the pages that change when `record` is appended, and the new size of the file. */
export function pagesWithRecord(
  read: ReadPage,
  record: LedgerRecord,
): { readonly pages: readonly Page[]; readonly pageCount: number } {
  const { leaf, offset } = recordPositionOf(record.serial);
  const before = read(rootPage + leaf);
  const content = before === undefined ? emptyLeaf(leaf) : Buffer.from(before);
  content.writeUIntBE(record.serial, offset, 6);
  content.writeBigUInt64BE(record.database, offset + 6);
  content.writeBigUInt64BE(record.writer, offset + 14);
  content.writeUIntBE(record.sequence, offset + 22, 6);
  content.writeUInt32BE(record.counter, offset + 28);

  const leafCount = record.serial > ledgerCapacity ? leaves.max : Math.max(leaf, leaves.min);
  const pageCount = rootPage + leafCount;
  const pages: Page[] = [{ number: rootPage + leaf, content }];
  if (before !== undefined) return { pages, pageCount };

  const children = Array.from({ length: leafCount }, (_, at) => ({ lastRowid: at + 1 }));
  pages.push({ number: 1, content: firstPage(table, pageCount) });
  for (const { page } of parentsOf(children, rootPage + 1))
    pages.push({ number: rootPage, content: page });
  if (leaf < leafCount) pages.push({ number: pageCount, content: emptyLeaf(leafCount) });
  return { pages, pageCount };
}

/** Returns a record's leaf, counting from 1, and its offset in that page. */
function recordPositionOf(serial: number): { readonly leaf: number; readonly offset: number } {
  const at = (serial - 1) % ledgerCapacity;
  const offset = pageBytes - blobBytes + (at % recordsPerLeaf) * recordBytes;
  return { leaf: 1 + Math.floor(at / recordsPerLeaf), offset };
}

function emptyLeaf(rowid: number): Buffer {
  return withCells(Buffer.alloc(pageBytes), 0, [leafCell(rowid, [Buffer.alloc(blobBytes)])]);
}
