import { type Page, pageBytes } from '../protocol/commands.ts';
import { initialLibraryVersion, pageCommitLibraryVersion } from '../protocol/library-version.ts';

// The first 100 bytes of page 1 are the database header
// (https://www.sqlite.org/fileformat2.html#the_database_header).
//
// C dqlite runs its databases in WAL mode, so the headers stored in the Raft log and in snapshots
// are marked as WAL. This server runs SQLite with a rollback journal, so the VFS rewrites the
// header that SQLite sees.

const writeVersionAt = 18;
const readVersionAt = 19;
const reservedBytesAt = 20;
export const changeCounterAt = 24;
const pageCountAt = 28;
const firstTrunkAt = 32;
const freeCountAt = 36;
const schemaCookieAt = 40;
const largestRootAt = 52;
const encodingAt = 56;
const versionValidForAt = 92;
const libraryVersionAt = 96;
const headerBytes = 100;

/** The format version of a database in WAL mode. */
const walFormat = 2;
/** The format version of a database with a rollback journal. */
const rollbackFormat = 1;

/** The text encoding value for UTF-8. An empty database may have 0 instead. */
const utf8 = 1;

/**
 * Returns page 1 of an empty database, identical to what `PRAGMA journal_mode=WAL` writes to a new
 * file.
 */
export function emptyDatabasePage(): Buffer {
  const page = Buffer.alloc(pageBytes);
  page.write('SQLite format 3\0', 0, 'latin1');
  page.writeUInt16BE(pageBytes, 16);
  page[writeVersionAt] = walFormat;
  page[readVersionAt] = walFormat;
  // Set the header's three b-tree payload fractions. The file format requires exactly these values.
  page.set([64, 32, 32], 21);
  page.writeUInt32BE(1, changeCounterAt);
  page.writeUInt32BE(1, pageCountAt);
  page.writeUInt32BE(1, versionValidForAt);
  page.writeUInt32BE(initialLibraryVersion, libraryVersionAt);
  // The page is an empty leaf of a table b-tree, so its cell content area starts at the end of the
  // page.
  page[headerBytes] = 0x0d;
  page.writeUInt16BE(pageBytes, headerBytes + 5);
  return page;
}

/**
 * Returns the page that marks a database as deleted: page 1 of an empty database, with the page
 * count in its header set to 0. A transaction that deletes a database writes only this page.
 */
export function deletedDatabasePage(): Buffer {
  const page = emptyDatabasePage();
  page.writeUInt32BE(0, pageCountAt);
  return page;
}

/**
 * Returns true if a transaction deletes the database, meaning that it consists solely of page 1
 * with a page count of 0.
 */
export function isDeletion(pages: readonly Page[]): boolean {
  const [page] = pages;
  return page?.number === 1 && pages.length === 1 && claimedPageCount(page.content) === 0;
}

/** Returns the size of the database in pages, according to the header. */
export function claimedPageCount(pageOne: Uint8Array): number {
  return word(pageOne, pageCountAt);
}

/** Returns the schema cookie, which SQLite updates on every schema change. */
export function schemaCookieOf(pageOne: Uint8Array): number {
  return word(pageOne, schemaCookieAt);
}

/**
 * Returns true if two versions of page 1 differ in anything other than the database size, the
 * freelist and the change counters.
 */
export function differBeyondSize(one: Uint8Array, other: Uint8Array): boolean {
  const differ = (start: number, end: number): boolean =>
    Buffer.compare(one.subarray(start, end), other.subarray(start, end)) !== 0;
  return differ(schemaCookieAt, versionValidForAt) || differ(headerBytes, pageBytes);
}

/**
 * Returns the change counter that is stored in the header. It advances only when a client commits
 * raw pages, because every other kind of write leaves it as it is (see `freezeCounters`).
 */
export function storedCounterOf(pageOne: Uint8Array): number {
  return word(pageOne, changeCounterAt);
}

/** Sets the stored change counter to one more than that of `previous`. */
export function advanceStoredCounter(pageOne: Uint8Array, previous: Uint8Array): void {
  freezeCounters(pageOne, previous);
  const counter = storedCounterOf(previous) + 1;
  putWord(pageOne, changeCounterAt, counter);
  putWord(pageOne, versionValidForAt, counter);
  putWord(pageOne, libraryVersionAt, pageCommitLibraryVersion);
}

/** Marks a page 1 written by SQLite as belonging to a WAL-mode database. */
export function stampWalFormat(pageOne: Uint8Array): void {
  pageOne[writeVersionAt] = walFormat;
  pageOne[readVersionAt] = walFormat;
}

/**
 * Returns true if these bytes start a database file that this server supports, with 4096-byte pages
 * and UTF-8 text. SQLite cannot open a UTF-16 database on a connection that started out with UTF-8.
 */
export function isPageOne(bytes: Uint8Array): boolean {
  const start = emptyDatabasePage().subarray(0, writeVersionAt);
  return start.every((byte, at) => byte === bytes[at]) && word(bytes, encodingAt) <= utf8;
}

/**
 * Adjusts page 1 of another database file so that it can replace `previous`. The schema cookie is
 * raised so that SQLite reloads the schema, and the page count is set because other servers read
 * the database size from it.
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
 * SQLite updates some header fields in every transaction. This resets them to their values in
 * `previous`, so that page 1 has to be replicated only if the transaction changed something else in
 * it.
 */
export function freezeCounters(pageOne: Uint8Array, previous: Uint8Array): void {
  for (let at = changeCounterAt; at < pageCountAt; at++) pageOne[at] = previous[at] ?? 0;
  for (let at = versionValidForAt; at < headerBytes; at++) pageOne[at] = previous[at] ?? 0;
}

/**
 * Rewrites the database header in a buffer that is about to be returned to SQLite, so that it shows
 * rollback-journal mode and the given change counter. `target` holds bytes `from` to `from +
 * length` of page 1, starting at `pointer`.
 *
 * `counter` is undefined if the transaction that is reading wrote page 1 itself, in which case the
 * page already has the right counter.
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

/** Returns the number of pages on the freelist, which SQLite keeps for reuse. */
export function freePageCount(pageOne: Uint8Array): number {
  return word(pageOne, freeCountAt);
}

/** Returns the number of the freelist's first trunk page, or 0 if the list is empty. */
export function firstTrunkOf(pageOne: Uint8Array): number {
  return word(pageOne, firstTrunkAt);
}

/** Returns true if `auto_vacuum` is on, in which case the database has pointer map pages. */
export function hasPointerMap(pageOne: Uint8Array): boolean {
  return word(pageOne, largestRootAt) !== 0;
}

/** Returns the size of a page without the bytes that are reserved at its end. */
export function usableBytesOf(pageOne: Uint8Array): number {
  return pageBytes - (pageOne[reservedBytesAt] ?? 0);
}

/** A free page that lists other free pages, its leaves. */
export interface TrunkPage {
  readonly number: number;
  /** The number of the next trunk page, or 0. */
  readonly next: number;
  readonly leaves: Uint32Array;
}

const trunkHeaderBytes = 8;

/** Returns the length of a trunk page's header and list. The remaining bytes mean nothing. */
export function trunkBytesInUse(trunk: Uint8Array): number {
  return Math.min(trunkHeaderBytes + 4 * word(trunk, 4), pageBytes);
}

/**
 * Yields the freelist's trunk pages. SQLite never needs the contents of their leaves.
 * @param read returns a page of the database, or undefined if it was never written
 */
export function* trunks(read: (page: number) => Uint8Array | undefined): Generator<TrunkPage> {
  const pageOne = read(1);
  if (pageOne === undefined) return;
  let number = firstTrunkOf(pageOne);
  // A corrupt freelist may contain a cycle, and its length in the header may be wrong too.
  const length = Math.min(freePageCount(pageOne), claimedPageCount(pageOne));
  for (let left = length; number !== 0 && left > 0; left--) {
    const trunk = read(number);
    if (trunk === undefined) return;
    const view = new DataView(trunk.buffer, trunk.byteOffset);
    const leaves = new Uint32Array((trunkBytesInUse(trunk) - trunkHeaderBytes) / 4);
    for (let at = 0; at < leaves.length; at++)
      leaves[at] = view.getUint32(trunkHeaderBytes + 4 * at);
    const next = word(trunk, 0);
    yield { number, next, leaves };
    number = next;
    left -= leaves.length;
  }
}

/** The offsets of the schema cookie, `user_version` and `application_id`. */
const ownFieldsAt = [schemaCookieAt, 60, 68];

/**
 * Returns true if page 1 is as SQLite creates it for a new database, before any statement has
 * written to it.
 */
export function isUntouched(pageOne: Uint8Array): boolean {
  return ownFieldsAt.every((at) => word(pageOne, at) === 0);
}
