import { unlessLost } from '../backing/page-source.ts';
import type { PagedDatabase } from '../files/paged-database.ts';
import type { Version } from './version.ts';

/**
 * Returns page 1 of a version, or undefined if every copy of it is lost. Whatever is needed to
 * replace or drop a database reads the header this way, because those are the only ways to get rid
 * of a lost page.
 */
export function readablePageOne(database: PagedDatabase, version: Version): Uint8Array | undefined {
  return unlessLost(() => database.page(1, version));
}
