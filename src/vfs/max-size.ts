import { DqliteError } from '../base/errors.ts';
import { pageBytes } from '../protocol/commands.ts';
import { maxFileBytes } from '../protocol/database-settings.ts';
import { freePageCount } from './page-one.ts';

/*
 * The rules of the `max-size` setting, for every way in which a client can write. The limit applies
 * to the pages in use at a commit. The file has a higher ceiling, which leaves room for the copy of
 * a table that is being rebuilt. Neither rule stops a database from staying as large as it is.
 */

/** Returns the number of pages that are not free. Without a header, all of them count. */
export function usedPageCount(pageCount: number, pageOne: Uint8Array | undefined): number {
  return Math.max(1, pageCount - (pageOne === undefined ? 0 : freePageCount(pageOne)));
}

/** Returns the error that prevents the file from growing from `before` to `after` pages, if any. */
export function refusalOfFileSize(
  maxPages: number | undefined,
  before: number,
  after: number,
): DqliteError | undefined {
  if (maxPages === undefined || after <= Math.max(before, maxFilePages(maxPages))) return undefined;
  const ceiling = `${textOfPages(maxFilePages(maxPages))}, twice the limit of ${textOfPages(maxPages)} plus 1 MB`;
  return DqliteError.of('overMaxSize', `its file would grow past ${ceiling}`);
}

/**
 * Returns the error for a commit that takes the pages in use from `before` to `after`, if any.
 * @param onlyRemoves true if the transaction's statements only delete or drop. A full-text index or a
 * trigger can make those write, so they may fill the file up to its ceiling, or without growing it if
 * the data is beyond that already
 */
export function refusalOfData(
  maxPages: number | undefined,
  before: number,
  after: number,
  onlyRemoves = false,
): DqliteError | undefined {
  if (maxPages === undefined || after <= Math.max(before, maxPages)) return undefined;
  const ceiling = maxFilePages(maxPages);
  if (onlyRemoves && (after <= ceiling || before > ceiling)) return undefined;
  const growth = `from ${textOfPages(before)} to ${textOfPages(after)}`;
  return DqliteError.of(
    'overMaxSize',
    `its data would grow ${growth}, and the limit is ${textOfPages(maxPages)}`,
  );
}

/** Formats a size exactly, since one page can make the difference. */
export function textOfPages(pages: number): string {
  const kilobytes = (pages * pageBytes) / 1024;
  return kilobytes % 1024 === 0 ? `${kilobytes / 1024} MB` : `${kilobytes} kB`;
}

function maxFilePages(maxPages: number): number {
  return maxFileBytes(maxPages * pageBytes) / pageBytes;
}
