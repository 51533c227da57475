import type { SqlValue } from '../../src/changes/change.ts';
import { contentOf } from '../../src/changes/change-finder.ts';
import type { Pages } from '../../src/changes/pages.ts';
import { pageBytes } from '../../src/protocol/commands.ts';
import { storedKeyOf } from './native.ts';

/** One version of a database, for little work that does not give way. */
export interface PagesAtOnce {
  readonly pageCount: number;
  /** Valid until the next call. Undefined: the page was never written. */
  page(number: number): Uint8Array | undefined;
}

/** All rows of a small table. None if there is no such table. @throws DamagedDatabaseError */
export function readTable(pages: PagesAtOnce, name: string): (readonly SqlValue[])[] {
  const rows: (readonly SqlValue[])[] = [];
  for (const step of contentOf(asPages(pages), storedKeyOf, (table) => table === name)) {
    if (step !== undefined && 'new' in step && step.new !== undefined) rows.push(step.new);
  }
  return rows;
}

/** Generators that read these pages never yield a promise. */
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
