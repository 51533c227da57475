import { fsyncSync, readSync } from 'node:fs';
import { pageBytes } from '../../protocol/commands.ts';
import { writeAll } from '../../runtime/process/write-all.ts';
import { Freelist } from '../../vfs/freelist.ts';
import { blankPage } from '../../vfs/page-set.ts';

/** Overwrites the deleted values in the free pages of an open database file. */
export function blankFreePages(file: number, pageCount: number): void {
  const page = (number: number): Buffer => {
    const copy = Buffer.alloc(pageBytes);
    readSync(file, copy, 0, pageBytes, (number - 1) * pageBytes);
    return copy;
  };
  const freelist = Freelist.of({ pageCount, page });
  for (const { leaves, number } of freelist.trunks()) {
    const trunk = page(number);
    freelist.blank(number, trunk);
    writeAll(file, [trunk], (number - 1) * pageBytes);
    for (const leaf of leaves) writeAll(file, [blankPage], (leaf - 1) * pageBytes);
  }
}

/**
 * Turns an open file into a standalone database that needs no WAL, and fsyncs it. Header bytes 18
 * and 19 hold the journal mode, where 1 means rollback journal.
 */
export function finishFile(file: number): void {
  writeAll(file, [Buffer.from([1, 1])], 18);
  fsyncSync(file);
}
