import { quotedName } from '../../../../src/base/sql-names.ts';
import { runInternalSql, runSql, ScriptStopped, textOf } from '../sql.ts';
import { columnSql, type Description, tableSql } from './description.ts';
import {
  decoded,
  encodedSql,
  encodedSqlWithDigest,
  type Fragment,
  fragmentOf,
  hasDigest,
  joined,
  type StoredValue,
  storedFragment,
  textFragment,
  type Value,
} from './values.ts';

/** Values larger than this are shown truncated, and cannot be edited. */
const editedBytes = 256 * 1024;

/** A row that has just been inserted. */
export interface AddedRow {
  /** A string that uniquely identifies the row within its table. See `Row.identity`. */
  readonly identity: string;
  /** The row's primary key, or its rowid if the table has none. */
  readonly key: readonly { readonly column: string; readonly value: StoredValue }[];
}

/**
 * Reads and writes individual rows. Writes are optimistic: they take effect only if the row is
 * unchanged since it was read. All methods may throw `RequestFailed`.
 */
export class RowEdits {
  readonly #database: string;
  readonly #table: Description;

  constructor(database: string, table: Description) {
    this.#database = database;
    this.#table = table;
  }

  /** Returns a row's values, or undefined if the row does not exist. */
  async read(identity: string): Promise<readonly StoredValue[] | undefined> {
    const row = await this.#read(identity, false);
    if (!row?.some(({ isCut }) => isCut)) return row;
    try {
      return await this.#read(identity, true);
    } catch (error) {
      // Only the default SQLite build has sha256().
      if (error instanceof ScriptStopped && error.message.includes('no such function')) return row;
      throw error;
    }
  }

  async #read(identity: string, withDigests: boolean): Promise<readonly StoredValue[] | undefined> {
    const select = `SELECT ${this.#encodedColumns(withDigests)} FROM ${tableSql(this.#table)} WHERE`;
    const [result] = await runInternalSql(this.#database, [
      joined([select, this.#isRow(identity)]),
    ]);
    return result?.rows[0]?.map((cell) => decoded(textOf(cell)));
  }

  /**
   * Inserts a row, using defaults for omitted columns. Returns undefined if a trigger or conflict
   * clause ignored the row.
   */
  async insert(values: ReadonlyMap<string, Value>): Promise<AddedRow | undefined> {
    const { columns, identity, kind, name } = this.#table;
    const names = [...values.keys()].map(quotedName).join(', ');
    const list = joined([...values.values()].map(fragmentOf), ', ');
    const row = values.size === 0 ? ['DEFAULT VALUES'] : [`(${names}) VALUES (`, list, ')'];
    const keyNames = columns.filter(({ isKey }) => isKey).map((column) => column.name);
    // For a virtual table, RETURNING does not report the rowid that the table assigns, so use the
    // last inserted rowid instead.
    const usesLastRowid = kind === 'virtual' && this.#table.hasRowid;
    const returned = [...identity, ...keyNames].map((column) => encodedSql(quotedName(column)));
    const returning = usesLastRowid ? '' : `RETURNING ${returned.join(', ')}`;
    const [result] = await runSql(this.#database, [
      joined([`INSERT INTO ${quotedName(name)}`, ...row, returning]),
    ]);
    const rowid = result?.last_insert_rowid;
    const encoded = usesLastRowid && rowid ? [`integer:${rowid}`] : result?.rows[0]?.map(textOf);
    if (encoded === undefined) return undefined;
    const hasKey = encoded.length > identity.length;
    const key = (hasKey ? keyNames : ['rowid']).map((column, at) => ({
      column,
      value: decoded(encoded[hasKey ? identity.length + at : 0] ?? ''),
    }));
    return { identity: encoded.slice(0, identity.length).join(' '), key };
  }

  /** Updates only the given columns. Returns false if no row was updated. */
  update(
    identity: string,
    old: readonly StoredValue[],
    values: ReadonlyMap<string, Value>,
  ): Promise<boolean> {
    const settings = [...values].map(([name, value]) =>
      joined([quotedName(name), '=', fragmentOf(value)]),
    );
    const update = `UPDATE ${tableSql(this.#table)} SET`;
    return this.#write([update, joined(settings, ', '), 'WHERE', this.#isUnchanged(identity, old)]);
  }

  /** Deletes a row. Returns false if no row was deleted. */
  delete(identity: string, old: readonly StoredValue[]): Promise<boolean> {
    return this.#write([
      `DELETE FROM ${tableSql(this.#table)} WHERE`,
      this.#isUnchanged(identity, old),
    ]);
  }

  async #write(statement: readonly (Fragment | string)[]): Promise<boolean> {
    const [result] = await runSql(this.#database, [joined(statement)]);
    return (result?.affected_row_count ?? 0) > 0;
  }

  #isRow(identity: string): Fragment {
    const values = identity.split(' ').map(decoded);
    const conditions = values.map((value, at) =>
      joined([`${columnSql(this.#table.identity[at] ?? '')} =`, storedFragment(value)]),
    );
    return joined(conditions, ' AND ');
  }

  /**
   * Returns an SQL condition that is true if the row still has the values in `old`. It compares the
   * values in their encoded text form, so that neither collation nor affinity can make different
   * values look equal.
   */
  #isUnchanged(identity: string, old: readonly StoredValue[]): Fragment {
    const values = joined(
      old.map(({ encoded }) => textFragment(encoded)),
      ', ',
    );
    const columns = this.#encodedColumns(old.some(hasDigest));
    return joined([this.#isRow(identity), `AND (${columns}) = (`, values, ')']);
  }

  #encodedColumns(withDigests: boolean): string {
    const encode = withDigests ? encodedSqlWithDigest : encodedSql;
    return this.#table.columns.map(({ name }) => encode(columnSql(name), editedBytes)).join(', ');
  }
}
