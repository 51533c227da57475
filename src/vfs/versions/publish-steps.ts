import { DqliteError } from '../../base/errors.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type { CheckpointSource } from '../backing/checkpoint-source.ts';
import { slotsPerGroup } from '../backing/slot-table.ts';
import type { CheckpointedDatabase } from '../checkpoint/checkpoint-port.ts';
import type { SpeculativeTransaction } from '../files/paged-database.ts';
import { resultCode } from '../files/sqlite-codes.ts';
import type { Database } from './database.ts';
import type { WrittenPages } from './database-view.ts';
import type { VersionDraft } from './version-draft.ts';

/**
 * The number of pages added to a new version per event loop turn, which takes well under a
 * millisecond.
 */
const pagesPerStep = 1024;

/**
 * The steps that publish a new version of a database. A large version takes several steps, between
 * which other work may run. Stopping early frees everything and leaves the database unchanged. The
 * transactions must be proposed in the same event loop turn as the last step.
 */
export type PublishSteps = Generator<undefined, readonly SpeculativeTransaction[]>;

/**
 * Publishes the transactions that an SQL thread has run as new versions on top of the newest one.
 * If they started from an older version, they could undo other sessions' writes. In that case they
 * are only accepted if `isCompared` is true, meaning that the caller has checked that their pages
 * do not conflict with those writes.
 * @param checkDrop may refuse transactions that drop the database
 * @throws SQLite's "database is locked" if they started from an older version and `isCompared` is
 * false
 */
export function* publishWritten(
  database: Database,
  { base, slabs, spill, transactions }: WrittenPages,
  isCompared = false,
  checkDrop?: () => void,
): PublishSteps {
  const adoption = database.store.memory.adopt(slabs, spill);
  const published: SpeculativeTransaction[] = [];
  let draft: VersionDraft | undefined;
  try {
    if (!isCompared && base !== database.headVersion) {
      throw DqliteError.fromSqlite(resultCode.busySnapshot, 'database is locked');
    }
    if (transactions.some(({ deletion }) => deletion)) checkDrop?.();
    const changedPages = transactions.reduce((sum, { pages }) => sum + pages.length, 0);
    checkRoom(database, changedPages);
    for (const transaction of transactions) {
      const { contents, deletion, pageCount, pages, annotation } = transaction;
      draft = database.draft();
      for (let at = 0; at < pages.length; at++) {
        // Yield periodically to let other work run, but not once one of the transactions has been
        // published. A published transaction must be proposed to Raft in the same event loop turn.
        if (at > 0 && at % pagesPerStep === 0 && published.length === 0) yield undefined;
        const number = pages[at] ?? 0;
        if ('frames' in contents) draft.put(number, adoption.take(contents, at));
        else
          draft.copy({ number, content: contents.subarray(at * pageBytes, (at + 1) * pageBytes) });
      }
      if (deletion) database.beginSchemaEpoch();
      published.push(database.publishDraft(draft, pageCount, annotation));
      draft = undefined;
    }
  } finally {
    draft?.discard();
    adoption.end();
  }
  return published;
}

/**
 * Replaces the contents of a database with the pages in `slots`, in page order. The database takes
 * ownership of the slots once all steps have completed.
 */
export function publishContent(database: Database, slots: readonly number[]): PublishSteps {
  return publishSlots(database, slots, (at) => at + 1, slots.length);
}

/**
 * Publishes a version of `pageCount` pages in which `slots[at]` holds page `pageAt(at)`. The
 * database takes ownership of the slots once all steps have completed.
 */
export function* publishSlots(
  database: Database,
  slots: readonly number[],
  pageAt: (at: number) => number,
  pageCount: number,
): PublishSteps {
  const draft = database.draft();
  let published: SpeculativeTransaction | undefined;
  try {
    checkRoom(database, slots.length);
    for (const [at, slot] of slots.entries()) {
      if (at > 0 && at % pagesPerStep === 0) yield undefined;
      draft.put(pageAt(at), slot);
    }
    published = database.publishDraft(draft, pageCount);
    return [published];
  } finally {
    if (published === undefined) draft.forget();
  }
}

/** Rejects a transaction that the log has no room for, before any of it is proposed. */
function checkRoom({ store }: Database, pages: number): void {
  if (!store.logHasRoomFor(pages)) throw DqliteError.of('diskFull');
}

/**
 * Populates a database with references to the pages in the checkpoint, without loading them. The
 * database must initially have only its first page.
 */
export function* publishCheckpointed(
  database: Database,
  { pageCount, locations }: CheckpointedDatabase,
  source: CheckpointSource,
): PublishSteps {
  const { memory } = database.store;
  const draft = database.draft();
  for (let from = 1; from <= pageCount; ) {
    // End each step at a page number that is a multiple of `slotsPerGroup`. The next step can then
    // allocate a whole group of slots at once, and its pages fill whole nodes of the page map,
    // which is the fastest case for both.
    const end = Math.min(pageCount + 1, from - (from % slotsPerGroup) + slotsPerGroup);
    let page = endOfRow(locations, from, end);
    const first = memory.slots.takeRow(
      page - from,
      locations.subarray(2 * (from - 1), 2 * (page - 1)),
    );
    source.addNew(first, page - from);
    if (from === 1) draft.put(1, first);
    const second = Math.max(from, 2);
    if (page > second) draft.putRow(second, first + second - from, page - second);
    // Skip pages that were never written, since they are not in the file.
    while (page < end && locations[2 * (page - 1)] === 0) page++;
    from = page;
    yield undefined;
  }
  return [database.publishDraft(draft, pageCount)];
}

/**
 * Returns the number of the first page at or after `from` that was never written (its block in
 * `locations` is 0), or `end` if there is none. This runs at startup, so it uses the built-in
 * `indexOf`, which is fast even before V8 has optimized the calling code.
 */
function endOfRow(locations: Uint32Array, from: number, end: number): number {
  const row = locations.subarray(2 * (from - 1), 2 * (end - 1));
  let at = row.indexOf(0);
  // The odd indexes hold checksums, which may happen to be 0 too, so skip them.
  while (at % 2 === 1) at = row.indexOf(0, at + 1);
  return at < 0 ? end : from + at / 2;
}
