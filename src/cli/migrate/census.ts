import { foldedName, quotedName, quotedText } from '../../base/sql-names.ts';
import { SqlError } from '../../wire/client-error.ts';
import type { SchemaEdit } from './schema-edits.ts';

export interface Sizes {
  readonly sizeBytes: number;
  /** The size without free pages. */
  readonly usedBytes: number;
}

/** How much data a database holds. The maps are keyed by case-folded name. */
export interface Census extends Sizes {
  readonly tables: ReadonlyMap<string, TableCount>;
}

interface Count {
  readonly name: string;
  /** The rows of a table, or the values of a column that are not NULL. */
  readonly count: number;
}

interface TableCount extends Count {
  readonly columns: ReadonlyMap<string, Count>;
  readonly isUnreadable?: boolean;
}

/**
 * Data that is gone: a whole `table` or `column`, some `rows` or `values` of one that remains, or the
 * `access` to a virtual table that can no longer be read.
 */
export interface LostData {
  readonly kind: 'table' | 'rows' | 'column' | 'values' | 'access';
  /** The name before the migration, which for a column is `table.column`. */
  readonly name: string;
  readonly count: number;
}

type Query = (sql: string) => Promise<string[][]>;

const readSizes = `SELECT page_count * page_size, (page_count - freelist_count) * page_size
  FROM pragma_page_count, pragma_freelist_count, pragma_page_size`;
const listTables = `SELECT name, type FROM pragma_table_list
  WHERE schema = 'main' AND type IN ('table', 'virtual') AND name NOT GLOB 'sqlite_*' AND name NOT GLOB 'dqlited_*' ORDER BY 1`;
/** Half of the columns that a table or a result may have. */
const columnsPerScan = 1000;

/** Measures the database as the session sees it. */
export async function sizesOf(query: Query): Promise<Sizes> {
  const [[sizeBytes, usedBytes] = []] = await query(readSizes);
  return { sizeBytes: Number(sizeBytes), usedBytes: Number(usedBytes) };
}

/** Counts the rows and values of every table, which reads the whole database. */
export async function takeCensus(query: Query): Promise<Census> {
  const sizes = await sizesOf(query);
  const tables = new Map<string, TableCount>();
  for (const [name = '', type] of await query(listTables)) {
    const table =
      type === 'virtual' ? await countVirtual(query, name) : await countTable(query, name);
    tables.set(foldedName(name), table);
  }
  return { ...sizes, tables };
}

async function countTable(query: Query, name: string): Promise<TableCount> {
  const names = (await query(`SELECT name FROM pragma_table_info(${quotedText(name)})`)).flat();
  const columns = new Map<string, Count>();
  let count = 0;
  for (let at = 0; at < names.length; at += columnsPerScan) {
    const some = names.slice(at, at + columnsPerScan);
    // Unlike `count(x)`, this does not load large values.
    const sums = some.map((column) => `total(${quotedName(column)} NOT NULL)`);
    const [[rows, ...values] = []] = await query(
      `SELECT count(*), ${sums} FROM ${quotedName(name)}`,
    );
    count = Number(rows);
    for (const [i, name] of some.entries())
      columns.set(foldedName(name), { name, count: Number(values[i]) });
  }
  return { name, count, columns };
}

/** A virtual table may not allow a scan, or may lack its module. It then counts as empty. */
async function countVirtual(query: Query, name: string): Promise<TableCount> {
  const rows = await query(`SELECT count(*) FROM ${quotedName(name)}`).catch((error: unknown) => {
    if (!(error instanceof SqlError)) throw error;
  });
  return {
    name,
    count: Number(rows?.[0]?.[0] ?? 0),
    columns: new Map(),
    isUnreadable: rows === undefined,
  };
}

/** Compares two censuses. What `edits` have renamed is not lost. */
export function lostData(before: Census, after: Census, edits: readonly SchemaEdit[]): LostData[] {
  const losses = [...before.tables].flatMap(([key, table]): LostData[] => {
    const { columnRenames, names } = historyOf(key, edits);
    const successor = latestOf(names, after.tables);
    if (successor === undefined) return [{ kind: 'table', name: table.name, count: table.count }];
    if (successor.isUnreadable) return [{ kind: 'access', name: table.name, count: table.count }];
    const lostRows = Math.max(0, table.count - successor.count);
    const columns = [...table.columns].map(([key, { count, name: column }]): LostData => {
      const names = [key];
      for (const [from, to] of columnRenames) if (from === names.at(-1)) names.push(to);
      const left = latestOf(names, successor.columns);
      const name = `${table.name}.${column}`;
      if (left === undefined) return { kind: 'column', name, count };
      return { kind: 'values', name, count: count - left.count - lostRows };
    });
    return [{ kind: 'rows', name: table.name, count: lostRows }, ...columns];
  });
  return losses.filter(({ count }) => count > 0);
}

/** Returns the names that a table has had, and the renames of its columns, in order. */
function historyOf(
  table: string,
  edits: readonly SchemaEdit[],
): { names: string[]; columnRenames: [from: string, to: string][] } {
  const names = [table];
  const columnRenames: [string, string][] = [];
  for (const { name, rename } of edits) {
    if (rename === undefined || !names.includes(name)) continue;
    if (rename.column !== undefined) columnRenames.push([rename.column, rename.to]);
    else if (name === names.at(-1)) names.push(rename.to);
  }
  return { names, columnRenames };
}

/** If an object was renamed and then dropped, the replacement under its earlier name counts as it. */
function latestOf<T>(names: readonly string[], existing: ReadonlyMap<string, T>): T | undefined {
  return names.map((name) => existing.get(name)).findLast((one) => one !== undefined);
}
