import { DqliteError } from '../../base/errors.ts';
import type { CheckpointedDatabase } from '../../pages/checkpoint-port.ts';
import type { CheckpointSource } from '../backing/checkpoint-source.ts';
import { slotsPerGroup } from '../backing/slot-table.ts';
import type { SpeculativeTransaction } from '../files/paged-database.ts';
import { resultCode } from '../files/sqlite-codes.ts';
import type { Database } from './database.ts';
import type { WrittenPages } from './database-view.ts';
import type { VersionDraft } from './version-draft.ts';

/** Pages that come into a new version between two turns of the event loop: well under a millisecond. */
const pagesPerStep = 1024;

/**
 * Makes a new head of a database. A large one takes several steps: others may run between them. Whoever stops before the end gives
 * everything back, and the database stays as it was. The transactions must be proposed in the turn of the last step.
 */
export type PublishSteps = Generator<undefined, readonly SpeculativeTransaction[]>;

/**
 * Publishes transactions that another thread has made on top of the head. Pages of an older version would undo what others have written, unless
 * they were compared with those of the head (`isCompared`). @throws SQLite's "database is locked" if they were not
 */
export function* publishWritten(
  database: Database,
  { base, slabs, spill, transactions }: WrittenPages,
  isCompared = false,
): PublishSteps {
  const adoption = database.store.memory.adopt(slabs, spill);
  const published: SpeculativeTransaction[] = [];
  let draft: VersionDraft | undefined;
  try {
    if (!isCompared && base !== database.headVersion) {
      throw DqliteError.fromSqlite(resultCode.busySnapshot, 'database is locked');
    }
    const changedPages = transactions.reduce((sum, { pages }) => sum + pages.length, 0);
    checkRoom(database, changedPages);
    for (const transaction of transactions) {
      const { deletion, pageCount, pages } = transaction;
      draft = database.draft();
      for (let at = 0; at < pages.length; at++) {
        // What is published must be proposed in the same turn.
        if (at > 0 && at % pagesPerStep === 0 && published.length === 0) yield undefined;
        draft.put(pages[at] ?? 0, adoption.take(transaction, at));
      }
      if (deletion) database.schemaEpoch++;
      published.push(database.publishDraft(draft, pageCount));
      draft = undefined;
    }
  } finally {
    draft?.discard();
    adoption.end();
  }
  return published;
}

/**
 * Replaces everything by the pages in these slots of the database's memory, from page 1 on. The slots belong to the database when all
 * steps are done.
 */
export function* publishContent(database: Database, slots: readonly number[]): PublishSteps {
  const draft = database.draft();
  let published: SpeculativeTransaction | undefined;
  try {
    checkRoom(database, slots.length);
    for (const [at, slot] of slots.entries()) {
      if (at > 0 && at % pagesPerStep === 0) yield undefined;
      draft.put(at + 1, slot);
    }
    published = database.publishDraft(draft, slots.length);
    return [published];
  } finally {
    if (published === undefined) draft.forget();
  }
}

/** Refuses a transaction that the log cannot store, while nothing of it is proposed yet. */
function checkRoom({ store }: Database, pages: number): void {
  if (!store.logHasRoomFor(pages)) throw DqliteError.of('diskFull');
}

/** Gives a database pages that stay in the checkpoint. Before, it has only its first page. */
export function* publishCheckpointed(
  database: Database,
  { pageCount, places }: CheckpointedDatabase,
  source: CheckpointSource,
): PublishSteps {
  const { memory } = database.store;
  const draft = database.draft();
  for (let from = 1; from <= pageCount; ) {
    // A whole group of slots takes the least time, if its pages also fill nodes of the page map.
    const end = Math.min(pageCount + 1, from - (from % slotsPerGroup) + slotsPerGroup);
    let page = endOfRow(places, from, end);
    const first = memory.slots.takeRow(
      page - from,
      places.subarray(2 * (from - 1), 2 * (page - 1)),
    );
    source.addNew(first, page - from);
    if (from === 1) draft.put(1, first);
    const second = Math.max(from, 2);
    if (page > second) draft.putRow(second, first + second - from, page - second);
    // Pages that were never written are not in the file.
    while (page < end && places[2 * (page - 1)] === 0) page++;
    from = page;
    yield undefined;
  }
  return [database.publishDraft(draft, pageCount)];
}

/** The first page from `from` on that was never written, or `end`. `indexOf` is fast before V8 has optimized anything. */
function endOfRow(places: Uint32Array, from: number, end: number): number {
  const row = places.subarray(2 * (from - 1), 2 * (end - 1));
  let at = row.indexOf(0);
  // A checksum may be 0, too.
  while (at % 2 === 1) at = row.indexOf(0, at + 1);
  return at < 0 ? end : from + at / 2;
}
