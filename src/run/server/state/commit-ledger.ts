import { AttachedMap } from '../../../base/attached-map.ts';
import type { Term } from '../../../base/ids.ts';
import { ledgerDatabase } from '../../../protocol/internal-files.ts';
import type { CommitId, CommitOutcome } from '../../../protocol/page-access.ts';
import {
  checkReserved,
  type InternalStore,
  writeInternal,
} from '../../../replica/internal-databases.ts';
import { emptyDatabasePage, storedCounterOf } from '../../../vfs/page-one.ts';
import type { ReadPage } from '../../../vfs/table-reader.ts';
import type { Database } from '../../../vfs/versions/database.ts';
import type { Version } from '../../../vfs/versions/version.ts';
import {
  databaseKey,
  type LedgerRecord,
  newestSerial,
  pagesWithRecord,
  readRecord,
} from './ledger-file.ts';

export interface CommitLedgerDependencies extends InternalStore {
  readonly leadingTerm: Term | undefined;
}

/**
 * A record covers new commits only until this many records have been appended after it. This bounds
 * the search in `outcomeOf`, and keeps a record that is in use from being overwritten.
 */
const recordLifetime = 1000;

/**
 * Remembers the ids of commits of raw pages, so that a client that has lost its connection can find
 * out whether its commit happened.
 *
 * Each such commit advances the change counter in the database's header by one, atomically with its
 * data. The ledger says who advanced it: before the first of a series of commits by one writer, the
 * leader logs a record with the writer, its sequence number and the counter. The series ends at the
 * database's next record. See docs/design/own-sqlite.md.
 */
export class CommitLedger {
  readonly #deps: CommitLedgerDependencies;
  readonly #newestSerials = new WeakMap<Version, number>();
  /** The newest record of each database, and the term in which this server appended it. */
  readonly #series = new AttachedMap<
    Database,
    LedgerRecord & { readonly term: Term | undefined }
  >();

  readonly #read: ReadPage = (page) => {
    const database = this.#database();
    return database?.page(page, database.head);
  };

  constructor(deps: CommitLedgerDependencies) {
    this.#deps = deps;
  }

  #database(): Database | undefined {
    return this.#deps.replicas.get(ledgerDatabase)?.database;
  }

  /**
   * Returns the serial of the newest record. A client notes it before it commits, and passes it to
   * `outcomeOf`.
   * @throws DqliteError `reservedDatabaseName`
   */
  position(): number {
    const head = this.#database()?.head;
    if (head === undefined) return 0;
    let serial = this.#newestSerials.get(head);
    if (serial === undefined) {
      checkReserved(this.#deps, ledgerDatabase);
      serial = newestSerial(this.#read);
      this.#newestSerials.set(head, serial);
    }
    return serial;
  }

  /**
   * Must be called before a commit is proposed. The caller holds the write lock, and all earlier
   * transactions of the database are committed.
   */
  announce(database: Database, id: CommitId): void {
    const term = this.#deps.leadingTerm;
    const position = this.position();
    const counter = committedCounter(database);
    const series = this.#series.get(database);
    const continuesSeries =
      series !== undefined &&
      series.term === term &&
      series.writer === id.writer &&
      series.sequence + distance(series.counter, counter) === id.sequence &&
      position - series.serial < recordLifetime;
    if (continuesSeries) return;
    const record = { ...id, counter, database: databaseKey(database.name), serial: position + 1 };
    const { pageCount, pages } = pagesWithRecord(this.#read, record);
    writeInternal(this.#deps, ledgerDatabase, pages, pageCount);
    this.#series.set(database, { ...record, term });
  }

  /**
   * Returns whether a writer's latest commit happened. The caller must have made sure that the
   * commit is not in flight and cannot be proposed any more.
   * @param since the ledger's `position` before the commit was sent
   */
  outcomeOf(database: Database, { sequence, writer }: CommitId, since: number): CommitOutcome {
    const key = databaseKey(database.name);
    const oldest = Math.max(1, since - recordLifetime);
    let endCounter = committedCounter(database);
    for (let serial = this.position(); serial >= oldest; serial--) {
      const record = readRecord(this.#read, serial);
      if (record?.serial !== serial) return 'unknown';
      if (record.database !== key) continue;
      if (record.writer === writer) {
        const commits = distance(record.counter, endCounter);
        // The counter goes back only if the database was dropped, which erases the evidence.
        if (commits < 0) return 'unknown';
        return record.sequence + commits > sequence ? 'stored' : 'absent';
      }
      endCounter = record.counter;
    }
    return 'absent';
  }
}

function committedCounter(database: Database): number {
  return storedCounterOf(database.page(1, database.committed) ?? emptyDatabasePage());
}

/** Returns the signed difference between two 32-bit counters that may have wrapped around. */
function distance(from: number, to: number): number {
  return (to - from) | 0;
}
