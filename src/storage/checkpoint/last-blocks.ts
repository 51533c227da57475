import { checkpointBlockBytes, tablePages } from './format.ts';
import type { StoredDatabase, Table } from './generation.ts';
import type { GenerationReader } from './generation-reader.ts';
import type { ChangedPage, DatabaseChange } from './generation-writer.ts';

/** The maximum number of pages per read (256 KiB). */
export const maxRun = 64;

/**
 * Yields the pages stored at or beyond block `end` of the checkpoint file, as if they had changed.
 * Writing these "changes" as a new checkpoint moves the pages into earlier free blocks, so that the
 * file can be truncated.
 */
export function* pagesInLastBlocks(
  reader: GenerationReader,
  end: number,
): Generator<DatabaseChange> {
  for (const database of reader.databases) {
    const { name, pageCount } = database;
    yield { name, pageCount, isNew: false, changed: pagesFrom(reader, database, end) };
  }
}

async function* pagesFrom(
  reader: GenerationReader,
  database: StoredDatabase,
  end: number,
): AsyncGenerator<ChangedPage[]> {
  const buffer = Buffer.alloc(maxRun * checkpointBlockBytes);
  for (const [at, table] of database.tables.entries()) {
    const moving = indexesFrom(table, end);
    if (moving.length === 0 && table.block >= end) {
      // The table has no written page, so force its rewrite with a page that stays unwritten.
      yield [{ number: at * tablePages + 1, content: undefined }];
    }
    for (let i = 0; i < moving.length; ) {
      const first = moving[i] ?? 0;
      let count = 1;
      while (count < maxRun && moving[i + count] === first + count) count++;
      const run = buffer.subarray(0, count * checkpointBlockBytes);
      const number = at * tablePages + first + 1;
      await reader.readPages(database, number, run);
      yield Array.from({ length: count }, (_, page) => {
        const from = page * checkpointBlockBytes;
        return { number: number + page, content: run.subarray(from, from + checkpointBlockBytes) };
      });
      i += count;
    }
  }
}

/**
 * Returns the positions, within a page table, of the pages that are stored at or beyond block `end`
 * and so must be moved. The table itself may also be stored there, but it is only rewritten when
 * one of its pages moves. If no page has to move in that case, a written one is returned anyway to
 * force the rewrite.
 */
function indexesFrom({ block, entries }: Table, end: number): readonly number[] {
  const moving: number[] = [];
  for (let at = 0; at < entries.length; at += 2) {
    if ((entries[at] ?? 0) >= end) moving.push(at / 2);
  }
  if (moving.length > 0 || block < end) return moving;
  const any = entries.findIndex((entry, at) => at % 2 === 0 && entry !== 0);
  return any < 0 ? [] : [any / 2];
}
