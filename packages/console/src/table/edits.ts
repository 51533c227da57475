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

  /** Columns without a value get their defaults. False: a trigger or a conflict clause has ignored the row. */
  insert(values: ReadonlyMap<string, Value>): Promise<boolean> {
    const insert = `INSERT INTO ${quoted(this.#table.name)}`;
    if (values.size === 0) return this.#write([insert, 'DEFAULT VALUES']);
    const names = [...values.keys()].map(quoted).join(', ');
    const list = joined([...values.values()].map(fragmentOf), ', ');
    return this.#write([insert, `(${names}) VALUES (`, list, ')']);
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
      joined([`${this.#table.identity[at]} =`, storedFragment(value)]),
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
