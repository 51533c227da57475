// The stamp on page 1 says which version a followed file holds. It commits together with the pages
// that it describes, so no crash can separate them. See docs/reference/storage-format.md.

import { crc32 } from 'node:zlib';
import { revisionBytes } from '../protocol/page-feed.ts';
import { isPageOne } from '../vfs/page-one.ts';

const writeVersionAt = 18;
const pageCountAt = 28;
const schemaCookieAt = 40;
/** The header has 20 bytes here that SQLite ignores. */
const revisionAt = 72;
const checksumAt = revisionAt + revisionBytes;

/** SQLite refuses to write to a file with a write version above 2. This also is the stamp's format. */
const readOnlyVersion = 3;

export interface Stamp {
  readonly revision: string;
  readonly pageCount: number;
  readonly schemaCookie: number;
  /** The sum of `pageHash` over the other pages. */
  readonly sum: number;
}

export function pageHash(number: number, page: Buffer): number {
  return crc32(page, number);
}

/** Returns true if `follow` has created the file that begins with these bytes. */
export function isStamped(pageOne: Buffer): boolean {
  return isPageOne(pageOne) && pageOne[writeVersionAt] === readOnlyVersion;
}

/** Returns a stamped copy of page 1. */
export function stamped(original: Buffer, stamp: Stamp): Buffer {
  const page = Buffer.from(original);
  page[writeVersionAt] = readOnlyVersion;
  page.writeUInt32BE(stamp.pageCount, pageCountAt);
  page.writeUInt32BE(stamp.schemaCookie, schemaCookieAt);
  page.write(stamp.revision, revisionAt, revisionBytes, 'hex');
  page.writeUInt32BE(0, checksumAt);
  page.writeUInt32BE(crc32(page, stamp.sum), checksumAt);
  return page;
}

/** Returns the revision on page 1, or undefined if the file is not as it was stamped. */
export function revisionIn(pageOne: Buffer, found: Omit<Stamp, 'revision'>): string | undefined {
  const revision = pageOne.toString('hex', revisionAt, checksumAt);
  return stamped(pageOne, { ...found, revision }).equals(pageOne) ? revision : undefined;
}
