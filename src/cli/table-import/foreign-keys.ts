import { quotedName } from '../../base/sql-names.ts';
import type { DatabaseConnection } from '../../client/internal.ts';
import type { Value } from '../../protocol/values.ts';
import { badLine, type FileTable, type Row, shown, shownValue } from './table.ts';

/** The maximum number of values per lookup query. */
const batchValues = 4000;

interface ForeignKey {
  readonly parent: string;
  readonly columns: { readonly from: string; readonly to: string }[];
}

/**
 * Lists a table's foreign keys. A key that names no parent columns refers to the parent's primary
 * key.
 */
const keysQuery = `SELECT id, "table", "from",
    coalesce("to", (SELECT name FROM pragma_table_info(list."table") WHERE pk = list.seq + 1), '')
  FROM pragma_foreign_key_list(?) AS list ORDER BY id, seq`;

/** The foreign keys that a connection enforces on a table. */
export class ForeignKeys {
  readonly refersToItself: boolean;
  readonly #keys: readonly ForeignKey[];
  readonly #query: Query;

  static async of(
    connection: DatabaseConnection,
    table: string,
    signal: AbortSignal | undefined,
  ): Promise<ForeignKeys> {
    const query: Query = async (sql, values) => {
      const texts: string[][] = [];
      for await (const { rows } of connection.query(sql, values, signal)) {
        for (const row of rows)
          texts.push(row.map((one) => ('value' in one ? `${one.value}` : '')));
      }
      return texts;
    };
    const keys = new Map<string, ForeignKey>();
    const listed = await query(keysQuery, [{ type: 'text', value: table }]);
    const isOn = listed.length > 0 && (await query('PRAGMA foreign_keys', []))[0]?.[0] === '1';
    for (const [id = '', parent = '', from = '', to = ''] of isOn ? listed : []) {
      if (!keys.has(id)) keys.set(id, { parent, columns: [] });
      keys.get(id)?.columns.push({ from, to });
    }
    return new ForeignKeys(table, [...keys.values()], query);
  }

  private constructor(table: string, keys: readonly ForeignKey[], query: Query) {
    this.refersToItself = keys.some(({ parent }) => parent.toLowerCase() === table.toLowerCase());
    this.#keys = keys;
    this.#query = query;
  }

  /**
   * Rereads the file after its rows have been inserted, and looks up each row's parent. SQLite's
   * own check cannot report a line number, and would also flag rows that were already there.
   * @throws Failure for the first line whose parent is missing
   */
  async check(table: FileTable, file: string): Promise<void> {
    const names = table.columns.map(({ name }) => name);
    for await (const { lineOf, rows } of table.chunks()) {
      let first: { row: number; cause: string } | undefined;
      for (const key of this.#keys) {
        const positions = key.columns.map(({ from }) => names.indexOf(from));
        const row = positions.includes(-1)
          ? undefined
          : await this.#firstOrphan(key, positions, rows);
        if (row === undefined || (first !== undefined && first.row <= row)) continue;
        const values = positions.map(
          (i) => `${shown(names[i] ?? '')} is ${shownValue(rows[row]?.[i])}`,
        );
        const cause = `FOREIGN KEY constraint failed (${values.join(', ')}, and ${key.parent} has no such row)`;
        first = { row, cause };
      }
      if (first !== undefined) throw badLine(file, lineOf(first.row), first.cause);
    }
  }

  async #firstOrphan(
    { columns, parent }: ForeignKey,
    positions: readonly number[],
    rows: readonly Row[],
  ): Promise<number | undefined> {
    // Skip keys that contain NULL, since they need no parent row.
    const children = rows
      .map((row, at): Value[] => [
        { type: 'integer', value: BigInt(at) },
        ...positions.map((i): Value => row[i] ?? { type: 'null' }),
      ])
      .filter((values) => values.every(({ type }) => type !== 'null'));
    const matches = columns.map(({ to }, i) => `parent.${quotedName(to)} = child.column${i + 2}`);
    const size = Math.ceil(batchValues / (positions.length + 1));
    for (let at = 0; at < children.length; at += size) {
      const batch = children.slice(at, at + size);
      const tuples = batch.map((values) => `(${values.map(() => '?').join()})`);
      const [orphan] = await this.#query(
        `SELECT column1 FROM (VALUES ${tuples.join()}) AS child WHERE NOT EXISTS (
          SELECT 1 FROM ${quotedName(parent)} AS parent WHERE ${matches.join(' AND ')})
        ORDER BY 1 LIMIT 1`,
        batch.flat(),
      );
      if (orphan !== undefined) return Number(orphan[0]);
    }
    return undefined;
  }
}

type Query = (sql: string, values: Value[]) => Promise<string[][]>;
