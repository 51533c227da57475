// https://www.sqlite.org/fileformat2.html#pointer_map_or_ptrmap_pages

import { pageBytes } from '../protocol/commands.ts';
import { unlessLost } from './backing/page-source.ts';
import type { PagedDatabase } from './files/paged-database.ts';
import { freePageCount, usableBytesOf } from './page-one.ts';
import type { Version } from './versions/version.ts';

const entryBytes = 5;
/** The first byte of a free page's entry. */
const freeType = 2;
/** SQLite skips the page that has the bytes that it locks. */
const lockPage = 0x4000_0000 / pageBytes + 1;

/**
 * Returns true if the pointer map of a database with `auto_vacuum` says that a page is free.
 * @param mayWait see `PagedDatabase.page`
 */
export function isMappedAsFree(
  database: PagedDatabase,
  version: Version,
  number: number,
  mayWait: boolean,
): boolean {
  const pageOne = unlessLost(() => database.page(1, version, mayWait));
  if (pageOne === undefined || freePageCount(pageOne) === 0) return false;
  const span = Math.floor(usableBytesOf(pageOne) / entryBytes) + 1;
  const usual = number - ((number - 2) % span);
  const mapNumber = usual === lockPage ? usual + 1 : usual;
  if (number <= mapNumber) return false;
  const map = unlessLost(() => database.page(mapNumber, version, mayWait));
  return map?.[entryBytes * (number - mapNumber - 1)] === freeType;
}
