import { type Page, pageBytes } from '../protocol/commands.ts';

// The first 100 bytes of page 1 are the database header (https://www.sqlite.org/fileformat2.html#the_database_header).
//
// C dqlite uses databases in WAL mode, so pages in the log and in snapshots have a header that says so. SQLite in this server
// uses a rollback journal, so the VFS changes the header for it.

const writeVersionAt = 18;
const readVersionAt = 19;
export const changeCounterAt = 24;
const pageCountAt = 28;
const firstTrunkAt = 32;
const freeCountAt = 36;
const schemaCookieAt = 40;
const encodingAt = 56;
const versionValidForAt = 92;
const libraryVersionAt = 96;
const headerBytes = 100;

/** The format version of a database in WAL mode. */
const walFormat = 2;
/** The format version of a database with a rollback journal. */
const rollbackFormat = 1;

/** The text encoding. An empty database may have 0. */
const utf8 = 1;

/** Page 1 of an empty database: the same bytes as `PRAGMA journal_mode=WAL` writes to a new file. */
export function emptyDatabasePage(): Buffer {
  const page = Buffer.alloc(pageBytes);
  page.write('SQLite format 3\0', 0, 'latin1');
  page.writeUInt16BE(pageBytes, 16);
  page[writeVersionAt] = walFormat;
  page[readVersionAt] = walFormat;
  // Payload fractions: the file format allows only these values.
  page.set([64, 32, 32], 21);
  page.writeUInt32BE(1, changeCounterAt);
  page.writeUInt32BE(1, pageCountAt);
  page.writeUInt32BE(1, versionValidForAt);
  page.writeUInt32BE(3_040_001, libraryVersionAt);
  // The page is an empty leaf of a table's b-tree. The area of its cells starts at the end of the page.
  page[headerBytes] = 0x0d;
  page.writeUInt16BE(pageBytes, headerBytes + 5);
  return page;
}

/** The only page of a transaction that deletes a database: an empty database whose header says 0 pages. */
export function deletedDatabasePage(): Buffer {
  const page = emptyDatabasePage();
  page.writeUInt32BE(0, pageCountAt);
  return page;
}

/** Whether a transaction deletes the database. It then consists of one page 1, whose header says 0 pages. */
export function isDeletion(pages: readonly Page[]): boolean {
  const [page] = pages;
  return page?.number === 1 && pages.length === 1 && claimedPageCount(page.content) === 0;
}

/** The number of pages in the database, as the header says. */
export function claimedPageCount(pageOne: Uint8Array): number {
  return word(pageOne, pageCountAt);
}

/** The schema cookie: SQLite changes this number with every change of the schema. */
export function schemaCookieOf(pageOne: Uint8Array): number {
  return word(pageOne, schemaCookieAt);
}

/** Whether two versions of page 1 differ in more than the size of the database, its list of free pages, and counters of writes. */
export function differBeyondSize(one: Uint8Array, other: Uint8Array): boolean {
  const differ = (start: number, end: number): boolean =>
    Buffer.compare(one.subarray(start, end), other.subarray(start, end)) !== 0;
  return differ(schemaCookieAt, versionValidForAt) || differ(headerBytes, pageBytes);
}

/** Marks a page 1 that SQLite has written as that of a database in WAL mode. */
export function stampWalFormat(pageOne: Uint8Array): void {
  pageOne[writeVersionAt] = walFormat;
  pageOne[readVersionAt] = walFormat;
}

/**
 * Whether a file begins here that can be a database of this server: its pages have 4096 bytes, and its texts are in UTF-8. SQLite
 * cannot open one with UTF-16 on a connection that has begun with UTF-8.
 */
export function isPageOne(bytes: Uint8Array): boolean {
  const start = emptyDatabasePage().subarray(0, writeVersionAt);
  return start.every((byte, at) => byte === bytes[at]) && word(bytes, encodingAt) <= utf8;
}

/**
 * Changes a page 1 that comes from another file, so that it can follow `previous`. SQLite must see that the schema is another one,
 * and other servers learn from this page how many pages the database has.
 */
export function replacePageOne(
  pageOne: Uint8Array,
  previous: Uint8Array | undefined,
  pageCount: number,
): void {
  stampWalFormat(pageOne);
  freezeCounters(pageOne, previous ?? emptyDatabasePage());
  const cookie = Math.max(schemaCookieOf(pageOne), previous ? schemaCookieOf(previous) : 0) + 1;
  putWord(pageOne, schemaCookieAt, cookie);
  putWord(pageOne, pageCountAt, pageCount);
}

/**
 * Copies the fields that SQLite changes in every transaction from the previous page 1. Then page 1 differs from the previous
 * one only when the transaction has changed something else in it, and need not be replicated otherwise.
 */
export function freezeCounters(pageOne: Uint8Array, previous: Uint8Array): void {
  for (let at = changeCounterAt; at < pageCountAt; at++) pageOne[at] = previous[at] ?? 0;
  for (let at = versionValidForAt; at < headerBytes; at++) pageOne[at] = previous[at] ?? 0;
}

/**
 * Changes the header that SQLite reads: to a database with a rollback journal and with this change counter. `target` holds
 * the bytes `from` to `from + length` of page 1, at `pointer`.
 *
 * `counter` is undefined when the transaction that reads has written page 1 itself: then the page has the right counter.
 */
export function presentToSqlite(
  target: Uint8Array,
  pointer: number,
  from: number,
  length: number,
  counter: number | undefined,
): void {
  const base = pointer - from;
  const end = from + length;
  if (from <= writeVersionAt && end > readVersionAt) {
    target[base + writeVersionAt] = rollbackFormat;
    target[base + readVersionAt] = rollbackFormat;
  }
  if (counter === undefined) return;
  if (from <= changeCounterAt && end >= changeCounterAt + 4) {
    putWord(target, base + changeCounterAt, counter);
  }
  if (from <= versionValidForAt && end >= versionValidForAt + 4) {
    putWord(target, base + versionValidForAt, counter);
  }
}

function word(bytes: Uint8Array, at: number): number {
  let value = 0;
  for (let i = at; i < at + 4; i++) value = value * 256 + (bytes[i] ?? 0);
  return value;
}

function putWord(target: Uint8Array, at: number, value: number): void {
  target[at] = value >>> 24;
  target[at + 1] = value >>> 16;
  target[at + 2] = value >>> 8;
  target[at + 3] = value;
}

/** How many pages are free: SQLite keeps them for new content. */
export function freePageCount(pageOne: Uint8Array): number {
  return word(pageOne, freeCountAt);
}

/**
 * The free pages whose content nobody needs, some at a time. Others ("trunks") list them, and stay.
 * @param read returns a page of the database. Undefined: it was never written
 */
export function* freePages(
  read: (page: number) => Uint8Array | undefined,
): Generator<readonly number[]> {
  const pageOne = read(1);
  if (pageOne === undefined) return;
  let next = word(pageOne, firstTrunkAt);
  // A damaged list could lead in a circle.
  for (let left = freePageCount(pageOne); next !== 0 && left > 0; left--) {
    const trunk = read(next);
    if (trunk === undefined) return;
    const count = Math.min(word(trunk, 4), pageBytes / 4 - 2);
    const listed = Array.from({ length: count }, (_, at) => word(trunk, 8 + 4 * at));
    next = word(trunk, 0);
    left -= count;
    yield listed;
  }
}

/** The offsets of the schema cookie, `user_version` and `application_id`. */
const ownFieldsAt = [schemaCookieAt, 60, 68];

/** Whether this page 1 is as SQLite makes it for a new database, before any statement writes. */
export function isUntouched(pageOne: Uint8Array): boolean {
  return ownFieldsAt.every((at) => word(pageOne, at) === 0);
}
