import { valueCode } from '../../../protocol/values.ts';
import type { Connection, Statement } from '../../../sql/engine.ts';
import type { TableRowid } from '../../../sql/table-rowid.ts';
import { insertOf } from './insert-syntax.ts';

/**
 * Describes when an INSERT lets SQLite assign the rowid: either always, or only if one of the
 * listed parameters is NULL. Parameter indexes start at 1.
 */
type Choice = 'always' | readonly number[];

const never: Choice = [];
const rowidNames = ['rowid', 'oid', '_rowid_'];

/**
 * Predicts whether an INSERT will let SQLite assign a rowid, which the client would then see. Only
 * the SQL and the schema are examined, so an expression that happens to evaluate to NULL is treated
 * as an explicit rowid.
 */
export class ChosenRowids {
  readonly #connection: Connection;
  #known = new WeakMap<Statement, Choice>();
  readonly #tables = new Map<string, TableRowid | undefined>();
  #schemaCookie = 0;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /** @param types the types of the statement's parameters */
  isChosenBy(statement: Statement, types: Uint8Array): boolean {
    const { schemaCookie } = this.#connection.database;
    if (schemaCookie !== this.#schemaCookie) {
      this.#schemaCookie = schemaCookie;
      this.#known = new WeakMap();
      this.#tables.clear();
    }
    const choice = this.#known.get(statement) ?? this.#choiceOf(statement.sql);
    this.#known.set(statement, choice);
    return choice === 'always' || choice.some((index) => types[index - 1] === valueCode.null);
  }

  #choiceOf(sql: Uint8Array): Choice {
    const insert = insertOf(sql);
    if (insert === undefined || (insert.schema ?? 'main').toLowerCase() !== 'main') return never;
    const name = insert.table.toLowerCase();
    if (!this.#tables.has(name)) this.#tables.set(name, this.#connection.rowidOf(insert.table));
    const table = this.#tables.get(name);
    if (table === undefined) return never;
    const { alias, columns } = table;
    const isRowid = (column: string): boolean =>
      column === alias || (rowidNames.includes(column) && !columns.includes(column));
    const position = (insert.columns ?? columns).findIndex((column) =>
      isRowid(column.toLowerCase()),
    );
    if (position < 0) return 'always';
    const values = insert.rows.map((row) => row.values[position]?.value);
    return values.includes('null') ? 'always' : values.filter((value) => typeof value === 'number');
  }
}
