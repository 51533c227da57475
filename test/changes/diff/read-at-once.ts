import type { SqlValue } from '../../../src/changes/diff/change.ts';
import { contentOf } from '../../../src/changes/diff/change-finder.ts';
import type { Pages } from '../../../src/changes/diff/pages.ts';
import { pageBytes } from '../../../src/protocol/commands.ts';
import { schemaQueries } from './native.ts';

/** Synchronous access to one version of a database, for short tasks that do not yield. */
export interface PagesAtOnce {
  readonly pageCount: number;
  /**
   * Returns a page that is valid until the next call, or undefined if the page was never written.
   */
  page(number: number): Uint8Array | undefined;
}

/**
 * Returns all rows of a small table, or none if the table does not exist.
 * @throws DamagedDatabaseError
 */
export function readTable(pages: PagesAtOnce, name: string): (readonly SqlValue[])[] {
  const rows: (readonly SqlValue[])[] = [];
  for (const step of contentOf(asPages(pages), schemaQueries, (table) => table === name)) {
    if (step !== undefined && 'new' in step && step.new !== undefined) rows.push(step.new);
  }
  return rows;
}

/**
 * Adapts `pages` to the `Pages` interface. Generators that read the result never yield a promise.
 */
export function asPages(pages: PagesAtOnce): Pages {
  return {
    version: 0,
    pageCount: pages.pageCount,
    copyPages: (numbers, target, offset) => {
      for (const [index, number] of numbers.entries()) {
        target.set(pages.page(number) ?? new Uint8Array(pageBytes), offset + index * pageBytes);
      }
      return undefined;
    },
  };
}
