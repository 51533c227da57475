import { DqliteError } from '../base/errors.ts';
import { pageBytes } from '../protocol/commands.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import { textOfPages } from '../vfs/max-size.ts';
import type { CoreConnection } from './engines/core.ts';

/**
 * Calls `step` to run a client's statement, during which the session's temporary and attached
 * databases together cannot grow past `max-size`. The VFS cannot enforce that, because it sees only
 * the pages that overflow SQLite's cache. The copies that VACUUM and ALTER COLUMN make do not count.
 * @param mayFill false if the statement is known not to write to those databases
 */
export function withinTemporaryLimit(
  connection: CoreConnection,
  mayFill: boolean,
  step: () => boolean,
): boolean {
  const { maxPages } = connection.database.capacity;
  if (maxPages === undefined || connection.session.isMaintenance) return step();
  const pagers = connection.schemas.pagers.slice(1);
  const usedBytes = pagers.reduce((sum, pager) => sum + pager.pageCount * pager.pageBytes, 0);
  const roomBytes = Math.max(0, maxPages * pageBytes - usedBytes);
  const limits = pagers.map((pager) => ({ pager, own: pager.maxPageCount }));
  for (const { own, pager } of limits)
    pager.maxPageCount = Math.min(own, pager.pageCount + Math.floor(roomBytes / pager.pageBytes));
  try {
    return step();
  } catch (error) {
    if (!mayFill || !isFull(error) || hasOwnLimit(connection)) throw error;
    const detail = `the session's temporary tables would grow past the limit of ${textOfPages(maxPages)}`;
    throw DqliteError.of('overMaxSize', detail);
  } finally {
    for (const { own, pager } of limits) pager.maxPageCount = own;
  }
}

function isFull(error: unknown): boolean {
  return error instanceof DqliteError && error.code === 'sqlite' && error.wire === resultCode.full;
}

/** SQLite's error does not tell which limit a statement has reached. */
function hasOwnLimit({ schemas, uses }: CoreConnection): boolean {
  return ['main', ...schemas.temporaryNames].some(
    (schema) => uses.settings.argument('max_page_count', schema) !== undefined,
  );
}
