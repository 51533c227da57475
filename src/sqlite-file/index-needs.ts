import type { Database } from '@sqlite.org/sqlite-wasm';
import { labelOf } from '../base/missing-sql.ts';
import { quotedName } from '../base/sql-names.ts';

/** An index whose content depends on functions or collations. */
export interface DependentIndex {
  readonly name: string;
  readonly table: string;
  /** True for the primary key of a WITHOUT ROWID table, which is the table itself. */
  readonly isTable: boolean;
  /** See `labelOf`. */
  readonly needs: readonly string[];
}

/** SQLite compares bytes without calling BINARY, and `libsql_vector_idx` returns NULL, like a stub. */
const harmless: ReadonlySet<string> = new Set([
  labelOf('collation', 'binary'),
  labelOf('function', 'libsql_vector_idx'),
]);

/**
 * Finds out what each index needs from the program that would rebuild it. That program includes the
 * index's expressions, its WHERE clause, and the generated columns that they use. Every function and
 * collation of the schema must exist, if only as a stub.
 */
export function dependentIndexes(database: Database): DependentIndex[] {
  const indexes = database.selectArrays(
    `SELECT i.name, t.name, i.name NOT IN (SELECT name FROM sqlite_schema)
    FROM sqlite_schema t, pragma_index_list(t.name) i WHERE t.type = 'table' AND t.rootpage > 0`,
  );
  return indexes.flatMap(([name, table, isTable]) => {
    const collations = database
      .selectValues('SELECT coll FROM pragma_index_xinfo(?)', [String(name)])
      .map((collation) => labelOf('collation', String(collation)));
    const called = needsOf(database, `REINDEX main.${quotedName(String(name))}`);
    const needs = [...new Set([...called, ...collations])].filter((one) => !harmless.has(one));
    const index = { name: String(name), table: String(table), isTable: isTable === 1, needs };
    return needs.length > 0 ? [index] : [];
  });
}

/** Returns true if a finding of the integrity check concerns the entries of this index. */
export function isAbout(finding: string, { isTable, name, table }: DependentIndex): boolean {
  if (isTable) return finding === `row not in PRIMARY KEY order for ${table}`;
  return finding.endsWith(` index ${name}`) || finding.startsWith(`index ${name} stores `);
}

/** Returns the virtual generated columns that the integrity check computes, as `TABLE.COLUMN`. */
export function computedColumns(database: Database): { name: string; needs: string[] }[] {
  const columns = database.selectArrays(
    `SELECT t.name, c.name FROM sqlite_schema t, pragma_table_xinfo(t.name) c
    WHERE t.type = 'table' AND t.rootpage > 0 AND c.hidden = 2 AND (c."notnull" OR c.type <> '')`,
  );
  return columns.map(([table, column]) => ({
    name: `${table}.${column}`,
    needs: needsOf(
      database,
      `SELECT ${quotedName(String(column))} FROM ${quotedName(String(table))} NOT INDEXED`,
    ),
  }));
}

/** Returns the functions and collations in the program of a statement. */
function needsOf(database: Database, sql: string): string[] {
  return database.selectArrays(`EXPLAIN ${sql}`).flatMap(([, opcode, , , , operand]) => {
    const text = String(operand);
    if (opcode === 'Function' || opcode === 'PureFunc')
      return labelOf('function', text.replace(/\(-?\d+\)$/, ''));
    const isComparison = /^(CollSeq|Eq|Ne|Lt|Le|Gt|Ge)$/.test(String(opcode));
    return isComparison && text.endsWith('-8') ? labelOf('collation', text.slice(0, -2)) : [];
  });
}
