import { isSameName } from '../base/sql-kinds.ts';
import type { CoreConnection } from './engines/core.ts';
import { countReferences, type ForeignKey } from './foreign-keys.ts';
import { quotedName, runOwn, type SqlValue } from './own-sql.ts';

/*
 * Recognizes the copy that a migration makes before it drops a table. Only the contents of the
 * database can tell, because some tools send each statement on a new connection.
 */

/** How many rows of a table, and how many characters of each value, are compared. */
const sampledRows = 16;
const sampledLength = 64;

interface Table {
  readonly name: string;
  /** The qualified and quoted name. */
  readonly sql: string;
  readonly columns: readonly string[];
  /** The columns that identify a row. Empty if they are unknown. */
  readonly key: readonly string[];
}

/**
 * A table without a unique key, such as an archive made by CREATE TABLE … AS SELECT, cannot take
 * the place of a parent table.
 */
const newerTables = `SELECT 'main', name FROM main.sqlite_master AS t
  WHERE type = 'table' AND rootpage > 0 AND name <> 'sqlite_sequence'
    AND rowid > (SELECT rowid FROM main.sqlite_master WHERE type = 'table' AND name = ?1)
    AND (?2 = 'any' OR EXISTS (SELECT 1 FROM pragma_table_info(t.name, 'main') WHERE pk > 0)
      OR EXISTS (SELECT 1 FROM pragma_index_list(t.name, 'main') WHERE "unique"))
  ORDER BY rowid DESC`;
const temporaryTables =
  "SELECT 'temp', name FROM temp.sqlite_master WHERE type = 'table' AND rootpage > 0";

/**
 * Returns the name of a newer or temporary table that is a copy of table `name`.
 * @param keys the foreign keys that refer to that table
 * @param kind whether a table of the main database needs a key to count as a copy
 */
export function findCopy(
  connection: CoreConnection,
  name: string,
  keys: readonly ForeignKey[],
  kind: 'keyed' | 'any' = 'keyed',
): string | undefined {
  const original = describe(connection, 'main', name, keys[0]?.to ?? []);
  const candidates = runOwn(connection, newerTables, name, kind);
  if (connection.hasTemporary) candidates.push(...runOwn(connection, temporaryTables));
  for (const [age, [schema, candidate]] of candidates.entries()) {
    const table = describe(connection, String(schema), String(candidate), original.key);
    if (isChild(connection, table, original, keys)) continue;
    // A migration may convert the values beyond recognition, but then its copy is the newest table.
    const mayBeConverted = age === 0 && mostlyOverlap(table.columns, original.columns);
    if (holdsRows(connection, table, original, mayBeConverted)) return table.name;
  }
  return undefined;
}

/**
 * Returns a table that is enough like a copy of table `name` to refuse a drop, but not to spare
 * child rows.
 * @param isRefilled whether the script is known to fill the table again from another
 */
export function findDoubtfulCopy(
  connection: CoreConnection,
  name: string,
  keys: readonly ForeignKey[],
  isRefilled: boolean,
): string | undefined {
  const backup = isRefilled ? findCopy(connection, name, keys, 'any') : undefined;
  return backup ?? findConvertedCopy(connection, name, keys, isRefilled);
}

/**
 * Returns the newest table if it may be a copy of table `name` whose values and columns have all
 * changed. It must have only keys of the original. Because most tables number their rows from 1, there
 * must be a second sign: the script refills the original, or the table is named after the original,
 * or has all of its many rows.
 */
function findConvertedCopy(
  connection: CoreConnection,
  name: string,
  keys: readonly ForeignKey[],
  isRefilled: boolean,
): string | undefined {
  const [schema, newest] =
    runOwn(connection, newerTables, name, isRefilled ? 'any' : 'keyed')[0] ?? [];
  if (newest === undefined) return undefined;
  const original = describe(connection, 'main', name, keys[0]?.to ?? []);
  const table = describe(connection, String(schema), String(newest), original.key);
  const isComparable = table.key.length > 0 && table.key.length === original.key.length;
  if (!isComparable || isChild(connection, table, original, keys)) return undefined;
  const [size = 0, originalSize = 0, shared = 0] = (
    runOwn(
      connection,
      `SELECT count(*), (SELECT count(*) FROM ${original.sql}),
        total(EXISTS (SELECT 1 FROM ${original.sql} AS o WHERE (${keyOf('o', original)}) = (${keyOf('t', table)})))
      FROM ${table.sql} AS t`,
    )[0] ?? []
  ).map(Number);
  const isNamesake = table.name.toLowerCase().includes(name.toLowerCase());
  const isComplete = size === originalSize && size >= sampledRows;
  return size > 0 && shared === size && (isRefilled || isNamesake || isComplete)
    ? table.name
    : undefined;
}

/** @param key the key to use if the table has these columns. Otherwise its primary key is used */
function describe(
  connection: CoreConnection,
  schema: string,
  name: string,
  key: readonly (string | undefined)[],
): Table {
  const rows = runOwn(
    connection,
    'SELECT name, pk FROM pragma_table_info(?, ?) ORDER BY pk',
    name,
    schema,
  );
  const columns = rows.map(([column]) => String(column));
  const hasKey = key.every(
    (column): column is string => column !== undefined && has(columns, column),
  );
  const primaryKey = columns.filter((_, i) => rows[i]?.[1] !== 0n);
  return { name, sql: `${schema}.${quotedName(name)}`, columns, key: hasKey ? key : primaryKey };
}

/** Returns true if rows of `table` refer to `original`, other than as its own rows do. */
function isChild(
  connection: CoreConnection,
  table: Table,
  original: Table,
  keys: readonly ForeignKey[],
): boolean {
  const isCopied = (column: string): boolean => has(otherColumns(original), column);
  const ownKeys = keys.filter(({ child, from }) => child === table.name && !from.some(isCopied));
  return countReferences(connection, ownKeys) > 0;
}

/**
 * Returns true if most rows of `table` are in `original`, under the same key and with mostly the
 * same values. Values are compared as text and in any column, because a migration may change the
 * type and the name of a column.
 * @param mayBeConverted whether the same keys and number of rows suffice
 */
function holdsRows(
  connection: CoreConnection,
  table: Table,
  original: Table,
  mayBeConverted: boolean,
): boolean {
  if (table.key.length === 0 || table.key.length !== original.key.length) return false;
  const sample = (alias: string, of: Table): SqlValue[][] => {
    const values = otherColumns(of).map(
      (name) => `, substr(CAST(${alias}.${quotedName(name)} AS TEXT), 1, ${sampledLength})`,
    );
    const matches = `(${keyOf('o', original)}) = (${keyOf('t', table)})`;
    return runOwn(
      connection,
      `SELECT ${matches}${values.join('')} FROM ${table.sql} AS t NOT INDEXED
      LEFT JOIN ${original.sql} AS o ON ${matches} LIMIT ${sampledRows}`,
    );
  };
  const originals = sample('o', original);
  const pairs = sample('t', table).flatMap((row, i) =>
    row[0] === 1n ? [[textsOf(row), textsOf(originals[i] ?? [])] as const] : [],
  );
  if (pairs.length * 2 <= originals.length) return false;
  const comparable = pairs.filter((pair) => pair.every((texts) => texts.length > 0));
  if (comparable.filter((pair) => mostlyOverlap(...pair)).length * 2 > comparable.length)
    return true;
  if (comparable.length > 0 && !mayBeConverted) return false;
  // Equal keys alone say little, because most tables number their rows from 1.
  const sameSize = `SELECT (SELECT count(*) FROM ${table.sql}) = (SELECT count(*) FROM ${original.sql})`;
  return runOwn(connection, sameSize)[0]?.[0] === 1n;
}

function keyOf(alias: string, { key }: Table): string {
  return key.map((name) => `${alias}.${quotedName(name)}`).join();
}

function otherColumns({ columns, key }: Table): string[] {
  return columns.filter((column) => !has(key, column));
}

function textsOf(row: readonly SqlValue[]): string[] {
  return row.filter((value) => typeof value === 'string');
}

/** Returns true if more than half of the shorter list occurs in the longer one. */
function mostlyOverlap(one: readonly string[], other: readonly string[]): boolean {
  if (one.length > other.length) return mostlyOverlap(other, one);
  const known = new Set(other.map((text) => text.toLowerCase()));
  return one.filter((text) => known.has(text.toLowerCase())).length * 2 > one.length;
}

function has(names: readonly string[], name: string): boolean {
  return names.some((one) => isSameName(one, name));
}
