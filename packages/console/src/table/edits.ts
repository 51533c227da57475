import { quoted, runSql, textOf } from '../sql.ts';
import { columnSql, type Description, tableSql } from './description.ts';
import {
  decoded,
  encodedSql,
  type Fragment,
  fragmentOf,
  joined,
  type StoredValue,
  storedFragment,
  textFragment,
  type Value,
} from './values.ts';

/** A longer value is shown only in part, and cannot be edited. */
const EDITED_BYTES = 256 * 1024;

/** A row that has just been inserted. */
export interface AddedRow {
  /** See `Row.identity`. */
  readonly identity: string;
  /** The primary key, or the rowid in a table without one. */
  readonly key: readonly { readonly column: string; readonly value: StoredValue }[];
}

/** Reads and writes single rows. A write happens only if the row is still the one that was read. Each method throws `RequestFailed`. */
export class RowEdits {
  readonly #database: string;
  readonly #table: Description;

  constructor(database: string, table: Description) {
    this.#database = database;
    this.#table = table;
  }

  /** Undefined: there is no such row. */
  async read(identity: string): Promise<readonly StoredValue[] | undefined> {
    const select = `SELECT ${this.#encodedColumns()} FROM ${tableSql(this.#table)} WHERE`;
    const [result] = await runSql(this.#database, [joined([select, this.#isRow(identity)])]);
    return result?.rows[0]?.map((cell) => decoded(textOf(cell)));
  }

  /** Columns without a value get their defaults. Returns undefined when a trigger or a conflict clause has ignored the row. */
  async insert(values: ReadonlyMap<string, Value>): Promise<AddedRow | undefined> {
    const { columns, identity, kind, name } = this.#table;
    const names = [...values.keys()].map(quoted).join(', ');
    const list = joined([...values.values()].map(fragmentOf), ', ');
    const row = values.size === 0 ? ['DEFAULT VALUES'] : [`(${names}) VALUES (`, list, ')'];
    const keyNames = columns.filter(({ isKey }) => isKey).map((column) => column.name);
    // RETURNING does not see the rowid that a virtual table assigns.
    const usesLastRowid = kind === 'virtual' && this.#table.hasRowid;
    const returned = [...identity, ...keyNames].map((column) => encodedSql(quoted(column)));
    const returning = usesLastRowid ? '' : `RETURNING ${returned.join(', ')}`;
    const [result] = await runSql(this.#database, [
      joined([`INSERT INTO ${quoted(name)}`, ...row, returning]),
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

  /** Writes only the given columns. False: nothing was changed. */
  update(
    identity: string,
    old: readonly StoredValue[],
    values: ReadonlyMap<string, Value>,
  ): Promise<boolean> {
    const settings = [...values].map(([name, value]) =>
      joined([quoted(name), '=', fragmentOf(value)]),
    );
    const update = `UPDATE ${tableSql(this.#table)} SET`;
    return this.#write([update, joined(settings, ', '), 'WHERE', this.#isStill(identity, old)]);
  }

  /** False: nothing was deleted. */
  delete(identity: string, old: readonly StoredValue[]): Promise<boolean> {
    return this.#write([
      `DELETE FROM ${tableSql(this.#table)} WHERE`,
      this.#isStill(identity, old),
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

  /** Encoded values are compared, so neither a collation nor an affinity can hide a change. */
  #isStill(identity: string, old: readonly StoredValue[]): Fragment {
    const values = joined(
      old.map(({ encoded }) => textFragment(encoded)),
      ', ',
    );
    return joined([this.#isRow(identity), `AND (${this.#encodedColumns()}) = (`, values, ')']);
  }

  #encodedColumns(): string {
    const { columns } = this.#table;
    return columns.map(({ name }) => encodedSql(columnSql(name), EDITED_BYTES)).join(', ');
  }
}
