import type { ReservableTable } from '../../../sql/engine.ts';
import { LostPageError } from '../../../vfs/backing/page-source.ts';
import type { ReadPage } from '../../../vfs/table-reader.ts';
import { largestRowid, maxRowid, sequenceOf } from '../../../vfs/table-reader.ts';
import type { Database } from '../../../vfs/versions/database.ts';
import type { Version } from '../../../vfs/versions/version.ts';

/** Consecutive ids, including both ends. */
export interface IdRange {
  readonly first: bigint;
  readonly last: bigint;
}

/** A transaction that has reserved ids. */
export interface IdHolder {
  /** Called with the name of a table in which the transaction's ids are no longer valid. */
  lose(table: string): void;
}

/** The ids that one transaction has reserved in one table. */
interface Held {
  largest: bigint;
  /** In an AUTOINCREMENT table, the first id of each range that the head has not reached yet. */
  exposed: bigint[];
}

interface TableReservations {
  readonly table: ReservableTable;
  readonly holders: Map<IdHolder, Held>;
}

/**
 * Tracks the ids that the open transactions of one database have reserved. Nothing outlives those
 * transactions: the next id always follows from the table's contents and the current reservations.
 * There is therefore no counter that a rollback, a dropped table or a new leader could leave wrong.
 */
export class IdReservations {
  readonly #database: Database;
  readonly #readHead: ReadPage;
  /** Keyed by root page. */
  readonly #tables = new Map<number, TableReservations>();
  #schema = { cookie: 0, epoch: 0 };

  constructor(database: Database) {
    this.#database = database;
    this.#readHead = (page) => database.page(page, database.head);
  }

  get isEmpty(): boolean {
    return this.#tables.size === 0;
  }

  /**
   * Identifies the head's schema, and returns the same object until that changes. A change voids
   * all reservations, because their statements were rewritten for the old schema.
   */
  syncSchema(): { readonly cookie: number } {
    const { head, schemaCookie: cookie } = this.#database;
    const epoch = head.schemaEpoch;
    if (cookie === this.#schema.cookie && epoch === this.#schema.epoch) return this.#schema;
    for (const { holders, table } of this.#tables.values()) {
      for (const holder of holders.keys()) holder.lose(table.name);
    }
    this.#tables.clear();
    this.#schema = { cookie, epoch };
    return this.#schema;
  }

  /** Returns true if a snapshot has the same schema as the head. */
  hasCurrentSchema(snapshot: Version): boolean {
    const database = this.#database;
    if (snapshot.schemaEpoch !== database.head.schemaEpoch) return false;
    return database.schemaCookieIn(snapshot) === database.schemaCookie;
  }

  /** Returns the largest id that a transaction other than `own` has reserved in a table, if any. */
  largestReserved({ rootPage }: ReservableTable, own: IdHolder): bigint | undefined {
    let found: bigint | undefined;
    for (const [holder, { largest }] of this.#tables.get(rootPage)?.holders ?? []) {
      if (holder !== own && (found === undefined || largest > found)) found = largest;
    }
    return found;
  }

  /**
   * Returns the id after which SQLite would continue in the head, or undefined if the pages cannot
   * be read.
   */
  largestInHead({ name, rootPage, sequenceRootPage }: ReservableTable): bigint | undefined {
    return unlessDamaged(() => {
      const largest = largestRowid(this.#readHead, rootPage) ?? 0n;
      if (sequenceRootPage === undefined) return largest;
      const sequence = sequenceOf(this.#readHead, sequenceRootPage, Buffer.from(name));
      return sequence > largest ? sequence : largest;
    });
  }

  /**
   * Reserves ids, which must be larger than `largestReserved`, until `release`.
   * @param hasLock true if no other writer can commit before the holder ends
   */
  reserve(holder: IdHolder, table: ReservableTable, ids: IdRange, hasLock: boolean): void {
    const reservations = this.#tables.get(table.rootPage) ?? { table, holders: new Map() };
    this.#tables.set(table.rootPage, reservations);
    const held: Held = reservations.holders.get(holder) ?? { largest: ids.last, exposed: [] };
    reservations.holders.set(holder, held);
    // After a partial rollback, a transaction may reserve smaller ids than it did before.
    if (ids.last > held.largest) held.largest = ids.last;
    if (hasLock || table.sequenceRootPage === undefined) return;
    held.exposed.push(ids.first);
  }

  release(holder: IdHolder): void {
    for (const [rootPage, { holders }] of this.#tables) {
      if (holders.delete(holder) && holders.size === 0) this.#tables.delete(rootPage);
    }
  }

  /**
   * Must be called for each new head. AUTOINCREMENT promises never to reuse an id, and the head does
   * not show which ids a commit has inserted and deleted again. A commit that reaches or passes a
   * reserved id therefore voids the reservation, unless it used only reserved ids in that table.
   * From then on, SQLite can no longer choose that id.
   */
  headChanged(usedOnlyReservedIds: (table: string) => boolean): void {
    if (this.isEmpty) return;
    this.syncSchema();
    for (const { holders, table } of this.#tables.values()) {
      if (table.sequenceRootPage === undefined) continue;
      const largest = this.largestInHead(table);
      // If the table cannot be read, the commit may have used any id.
      const top = largest ?? maxRowid;
      const isSafe = largest !== undefined && usedOnlyReservedIds(table.name);
      for (const [holder, held] of holders) {
        if (held.exposed.every((id) => id > top)) continue;
        held.exposed = held.exposed.filter((id) => id > top);
        if (!isSafe) holder.lose(table.name);
      }
    }
  }
}

/** Leaves it to SQLite to report damage, when a statement reads the same pages. */
function unlessDamaged<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof RangeError || error instanceof LostPageError) return undefined;
    throw error;
  }
}
