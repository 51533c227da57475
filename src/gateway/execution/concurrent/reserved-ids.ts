import { assertSession } from '../../../base/assert.ts';
import { nameOfText } from '../../../protocol/kinds.ts';
import type { Parameters } from '../../../protocol/parameters.ts';
import { valueCode } from '../../../protocol/values.ts';
import { outlastsTransaction } from '../../../sql/connection-settings.ts';
import { type Connection, isWrite, type Statement } from '../../../sql/engine.ts';
import type { KeptStatements } from '../../../sql/replay.ts';
import type { BoundText } from '../../../sql/statement-source.ts';
import { maxRowid } from '../../../vfs/table-reader.ts';
import { type OwnCall, type Reserved, textOf } from '../attempt.ts';
import type { IdHolder, IdRange, IdReservations } from './id-reservations.ts';
import { type ReservableInsert, ReservableInserts } from './reservable-inserts.ts';

export interface ReservedIdsDependencies {
  readonly connection: Connection;
  readonly reservations: IdReservations;
  readonly kept: KeptStatements;
  /** Returns true if the database has the setting `ids reserved`. */
  readonly isEnabled: () => boolean;
}

/**
 * Chooses the rowids of a session's INSERTs, so that they differ from those of all other open
 * transactions. The INSERT is replaced by one that takes the ids as parameters, which is then run,
 * recorded and replayed as if the client had supplied them.
 *
 * Leaving the choice to SQLite is always correct, so that is the fallback for every unusual case.
 */
export class ReservedIds implements IdHolder {
  readonly #deps: ReservedIdsDependencies;
  readonly #inserts: ReservableInserts;
  #schemaVersion: Statement | undefined;
  /** The tables in which the transaction has used reserved ids, decoded as Latin-1. */
  readonly #tables = new Set<string>();
  /** The tables that are in `ConnectionSession.insertedTables` only because of the running statement. */
  #exempt: readonly string[] = [];
  #isHolding = false;
  #lostIn: string | undefined;

  constructor(deps: ReservedIdsDependencies) {
    this.#deps = deps;
    this.#inserts = new ReservableInserts(deps.connection, deps.kept);
  }

  /** True if the database has the setting `ids reserved`. */
  get isEnabled(): boolean {
    return this.#deps.isEnabled();
  }

  /**
   * Reserves the ids for a statement and consumes its parameters, or returns undefined if that is
   * not safe. The session must hold the write lock or be in a concurrent transaction, and must run
   * the result before any other session writes.
   * @throws DqliteError if the parameters are wrong, or if SQLite cannot read the table
   */
  reserve(call: OwnCall): Reserved | undefined {
    const { connection, reservations } = this.#deps;
    const { cursor, statement } = call;
    if (!this.#mayReserve(call)) return undefined;
    const schema = reservations.syncSchema();
    if (!this.#seesSchema(schema.cookie)) return undefined;
    const insert = this.#inserts.of(statement, schema);
    if (insert === undefined || this.#replayMayUseIdsOf(insert)) return undefined;
    const { types } = cursor.rest;
    if (insert.nullParameters.some((index) => types[index - 1] !== valueCode.null)) {
      return undefined;
    }
    const ids = this.#nextIds(insert);
    if (ids === undefined) return undefined;
    const original = textOf(call);
    // Outside a transaction, the statement commits before anyone else can reserve an id.
    if (!connection.autocommit) {
      this.#isHolding = true;
      reservations.reserve(this, insert.table, ids, connection.concurrent === undefined);
    }
    const all = [ids.first];
    for (let id = ids.first; id < ids.last; ) all.push(++id);
    const { usedIdsSql } = insert;
    return {
      table: insert.tableName,
      original,
      explicit: withIntegers(insert.sql, original, all),
      usedIds: usedIdsSql && withIntegers(usedIdsSql, undefined, [ids.first, ids.last]),
    };
  }

  /**
   * Returns a table, decoded as Latin-1, in which the transaction has lost its ids. It must then
   * fail with a conflict.
   */
  lostIn(): string | undefined {
    if (this.#isHolding) this.#deps.reservations.syncSchema();
    return this.#lostIn;
  }

  lose(table: string): void {
    this.#lostIn ??= nameOfText(table);
  }

  /** Calls `run`, which must run the statement that `reserve` returned and nothing else. */
  insert<Result>({ table }: Reserved, run: () => Result): Result {
    this.#tables.add(table);
    return this.#exempting([table], run);
  }

  /** Calls `run`, which must only replay the transaction's statements. */
  replay<Result>(run: () => Result): Result {
    return this.#exempting([...this.#tables], run);
  }

  /** Must be called whenever the session has created a new head. */
  published(): void {
    const { connection, reservations } = this.#deps;
    reservations.headChanged((name) => {
      const table = nameOfText(name);
      if (!this.#tables.has(table)) return false;
      return this.#exempt.includes(table) || !connection.session.insertedTables.has(table);
    });
  }

  /**
   * Must be called when a transaction or an autocommit statement has ended, after its commit has
   * become the head.
   */
  release(): void {
    const { insertedTables } = this.#deps.connection.session;
    if (insertedTables.size > 0) insertedTables.clear();
    if (this.#tables.size > 0) this.#tables.clear();
    if (!this.#isHolding) return;
    this.#deps.reservations.release(this);
    this.#isHolding = false;
    this.#lostIn = undefined;
  }

  /**
   * Keeps INSERTs with reserved ids out of `ConnectionSession.insertedTables`, which then lists only the
   * tables that may have received other ids.
   */
  #exempting<Result>(tables: readonly string[], run: () => Result): Result {
    const { insertedTables } = this.#deps.connection.session;
    this.#exempt = tables.filter((table) => !insertedTables.has(table));
    try {
      return run();
    } finally {
      for (const table of this.#exempt) insertedTables.delete(table);
      this.#exempt = [];
    }
  }

  #mayReserve({ cursor, isLast, statement }: OwnCall): boolean {
    const { connection, isEnabled, reservations } = this.#deps;
    if (!isWrite(statement) || statement.inserts !== true) return false;
    const { autocommit } = connection;
    if ((autocommit && reservations.isEmpty) || !isEnabled()) return false;
    // A temporary table could hide the real one, and a temporary trigger could fire on it.
    if (connection.hasTemporary) return false;
    // A statement with the wrong number of parameters must fail without taking a snapshot.
    const extra = cursor.remaining - statement.parameterCount;
    if (extra < 0 || (isLast && extra > 0)) return false;
    // Outside a transaction, any query would switch `defer_foreign_keys` off.
    return !autocommit || connection.settings.every(outlastsTransaction);
  }

  /**
   * Returns true if a replay of the transaction so far could use any id of an AUTOINCREMENT table,
   * including one that is reserved now, and leave no row to show it. Taking the lock settles which
   * ids those statements use.
   */
  #replayMayUseIdsOf({ table, tableName }: ReservableInsert): boolean {
    const { concurrent, session } = this.#deps.connection;
    if (concurrent === undefined || table.sequenceRootPage === undefined) return false;
    return session.insertedTables.has(tableName);
  }

  #nextIds(insert: ReservableInsert): IdRange | undefined {
    const reserved = this.#deps.reservations.largestReserved(insert.table, this);
    const used = this.#largestUsed(insert);
    if (used === undefined) return undefined;
    const before = reserved !== undefined && reserved > used ? reserved : used;
    const last = before + BigInt(insert.rowCount);
    // Past the largest rowid, SQLite picks ids at random or fails.
    return last > maxRowid ? undefined : { first: before + 1n, last };
  }

  /** Returns the largest id in the head, or in the transaction's own view if that is larger. */
  #largestUsed({ largestIdSql, table }: ReservableInsert): bigint | undefined {
    const { connection, kept, reservations } = this.#deps;
    if (connection.autocommit) return reservations.largestInHead(table);
    const query = kept.take(largestIdSql) ?? this.#prepare(largestIdSql);
    let own: bigint;
    try {
      own = integerOf(query);
    } finally {
      kept.giveBack(query);
    }
    if (connection.version === connection.database.head) return own;
    const head = reservations.largestInHead(table);
    return head === undefined || head > own ? head : own;
  }

  /** Returns false if the snapshot has an older schema, or the transaction has changed its own. */
  #seesSchema(headCookie: number): boolean {
    const { concurrent } = this.#deps.connection;
    // A concurrent transaction takes the lock before it changes the schema.
    if (concurrent !== undefined)
      return this.#deps.reservations.hasCurrentSchema(concurrent.version());
    this.#schemaVersion ??= this.#prepare(Buffer.from('PRAGMA main.schema_version'));
    return Number(BigInt.asUintN(32, integerOf(this.#schemaVersion))) === headCookie;
  }

  #prepare(sql: Uint8Array): Statement {
    const { connection } = this.#deps;
    const { statement } = connection.untracked(() => connection.prepare(sql));
    assertSession(statement !== undefined, 'the query is a statement');
    return statement;
  }
}

function integerOf(query: Statement): bigint {
  try {
    assertSession(query.step(), 'the query returns a row');
    return query.columnInteger(0);
  } finally {
    query.reset();
  }
}

/** Appends integers to a statement's parameters. */
function withIntegers(
  sql: Uint8Array,
  before: Parameters | undefined,
  integers: readonly bigint[],
): BoundText {
  const typesAt = before?.types.length ?? 0;
  const valuesAt = before?.values.length ?? 0;
  const types = Buffer.allocUnsafe(typesAt + integers.length);
  const values = Buffer.allocUnsafe(valuesAt + 8 * integers.length);
  if (before !== undefined) {
    types.set(before.types);
    values.set(before.values);
  }
  for (const [i, integer] of integers.entries()) {
    types[typesAt + i] = valueCode.integer;
    values.writeBigInt64LE(integer, valuesAt + 8 * i);
  }
  return { sql, types, values };
}
