import { fsyncSync, readSync } from 'node:fs';
import { pageBytes } from '../../protocol/commands.ts';
import { writeAll } from '../../runtime/process/write-all.ts';
import { blankPage, unusedPages } from '../../vfs/free-pages.ts';

/** Overwrites the deleted values in the free pages of an open database file. */
export function blankFreePages(file: number, pageCount: number): void {
  const copyPage = (number: number, target: Uint8Array): void =>
    void readSync(file, target, 0, pageBytes, (number - 1) * pageBytes);
  for (const number of unusedPages(pageCount, copyPage))
    writeAll(file, [blankPage], (number - 1) * pageBytes);
}

/**
 * Turns an open file into a standalone database that needs no WAL, and fsyncs it. Header bytes 18
 * and 19 hold the journal mode, where 1 means rollback journal.
 */
export function finishFile(file: number): void {
  writeAll(file, [Buffer.from([1, 1])], 18);
  fsyncSync(file);
}
