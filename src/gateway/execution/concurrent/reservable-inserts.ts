import { foldedName, quotedName, quotedText } from '../../../base/sql-names.ts';
import { nameOfText } from '../../../protocol/kinds.ts';
import type { Connection, ReservableTable, Settings, Statement } from '../../../sql/engine.ts';
import type { KeptStatements } from '../../../sql/replay.ts';
import { isDeterministic } from '../../../sql/sqlite-failures.ts';
import { keyOf } from '../../../sql/statement-text.ts';
import { type ExplicitInsert, withExplicitRowids } from './explicit-rowids.ts';
import { type Insert, insertOf } from './insert-syntax.ts';

/** An INSERT that behaves the same if it is given unused rowids. */
export interface ReservableInsert extends ExplicitInsert {
  readonly table: ReservableTable;
  /** The table's name, decoded as Latin-1. */
  readonly tableName: string;
  /** Returns the table's largest rowid, or its entry in `sqlite_sequence` if that is larger. */
  readonly largestIdSql: Uint8Array;
  /**
   * Returns a row if any rowid between its two parameters is in use. Undefined if the INSERT itself
   * fails in that case.
   */
  readonly usedIdsSql: Uint8Array | undefined;
}

/** The cache is emptied when its statements add up to this much SQL. */
const maxCachedBytes = 64 * 1024;

/** Decides which statements of one connection can use reserved ids, and caches their rewrites. */
export class ReservableInserts {
  readonly #connection: Connection;
  readonly #kept: KeptStatements;
  /** Keyed by SQL, decoded as Latin-1. */
  readonly #inserts = new Map<string, ReservableInsert | undefined>();
  readonly #tables = new Map<string, ReservableTable | undefined>();
  #cachedBytes = 0;
  #schema: unknown;
  #settings: Settings | undefined;

  /** @param kept receives the rewritten statements, which have to be compiled to check them */
  constructor(connection: Connection, kept: KeptStatements) {
    this.#connection = connection;
    this.#kept = kept;
  }

  /**
   * Returns the rewrite of a statement, or undefined if SQLite has to choose its rowids.
   * @param schema identifies the schema that the connection sees
   * @throws DqliteError if SQLite cannot read the schema
   */
  of({ parameterCount, sql }: Statement, schema: unknown): ReservableInsert | undefined {
    // Settings such as `foreign_keys` determine which triggers can fire.
    const { settings } = this.#connection;
    const isStale = schema !== this.#schema || settings !== this.#settings;
    if (isStale || this.#cachedBytes > maxCachedBytes) {
      this.#schema = schema;
      this.#settings = settings;
      this.#inserts.clear();
      this.#tables.clear();
      this.#cachedBytes = 0;
    }
    const key = keyOf(sql);
    let insert = this.#inserts.get(key);
    if (insert === undefined && !this.#inserts.has(key)) {
      insert = this.#rewrite(sql, parameterCount);
      this.#inserts.set(key, insert);
      this.#cachedBytes += sql.length;
    }
    return insert;
  }

  #rewrite(sql: Uint8Array, parameterCount: number): ReservableInsert | undefined {
    const insert = insertOf(sql);
    if (insert === undefined || foldedName(insert.schema ?? 'main') !== 'main') return undefined;
    const name = foldedName(insert.table);
    if (!this.#tables.has(name)) this.#tables.set(name, this.#connection.reservableTable(name));
    const table = this.#tables.get(name);
    const explicit = table && withExplicitRowids(sql, parameterCount, insert, table);
    if (table === undefined || explicit === undefined) return undefined;
    if (!this.#isSafe(explicit, table)) return undefined;
    return { ...explicit, table, tableName: nameOfText(table.name), ...queriesOf(table, insert) };
  }

  /**
   * Returns true if the rewritten statement compiles, and has no other way to create a rowid in its
   * table. A trigger, an upsert or a foreign key action could otherwise take the id of a later row.
   */
  #isSafe({ sql }: ExplicitInsert, table: ReservableTable): boolean {
    const connection = this.#connection;
    const name = foldedName(table.name);
    let sources = 0;
    const watcher = (written: string, column: string | undefined): void => {
      // SQLite reports a hidden rowid as ROWID, whichever name the statement uses.
      const setsRowid =
        column === undefined || column === 'ROWID' || table.rowidNames.includes(foldedName(column));
      if (setsRowid && foldedName(written) === name) sources++;
    };
    try {
      const statement = connection.watchWrites(watcher, () =>
        connection.prepareBriefly(sql),
      )?.statement;
      if (statement === undefined) return false;
      this.#kept.giveBack(statement);
      return sources === 1;
    } catch (error) {
      // The client's statement was compiled for an earlier schema, and will report its own error.
      if (isDeterministic(error)) return false;
      throw error;
    }
  }
}

function queriesOf(
  { name, resolvesConflicts, rowid, sequenceRootPage }: ReservableTable,
  insert: Insert,
): Pick<ReservableInsert, 'largestIdSql' | 'usedIdsSql'> {
  const from = `FROM main.${quotedName(name)}`;
  const largest = `SELECT coalesce(max(${rowid}), 0) ${from}`;
  const sequence = `SELECT coalesce(max(CAST(seq AS INTEGER)), 0) FROM main.sqlite_sequence WHERE name = ${quotedText(name)}`;
  const encoder = new TextEncoder();
  return {
    largestIdSql: encoder.encode(
      sequenceRootPage === undefined ? largest : `SELECT max((${largest}), (${sequence}))`,
    ),
    usedIdsSql:
      resolvesConflicts || insert.resolvesConflicts
        ? encoder.encode(`SELECT 1 ${from} WHERE ${rowid} BETWEEN ? AND ?`)
        : undefined,
  };
}
