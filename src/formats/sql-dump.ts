import { hasKeyword } from '../base/sql-kinds.ts';
import { statementSpans } from '../base/sql-statements.ts';
import type { Value } from '../protocol/values.ts';
import { isOneOf, quotedName, quotedText } from './sql-names.ts';

/** Reads a database within one transaction, and takes the script. */
export interface DumpSource {
  /** @param isLong the query reads a whole table */
  query(
    sql: string,
    onRow: (row: readonly Value[]) => Promise<void> | void,
    isLong?: boolean,
  ): Promise<unknown>;
  write(piece: string | Buffer): Promise<void>;
  /** Called before anything is written, if there is nothing to dump. Throws if that is a mistake. */
  checkEmpty(): Promise<void>;
}

/** What a dump contains. */
export interface DumpOptions {
  /** Names or patterns. Without any, the whole database is dumped. */
  readonly tables: readonly string[];
  /** Rowids are written even where loading the rows in order would assign the same ones. */
  readonly preservesRowids: boolean;
}

interface SchemaEntry {
  readonly type: string;
  readonly name: string;
  readonly sql: string;
  readonly isVirtual: boolean;
}

/** Writes the database, or some of its tables, as a script that `sqlite3` and `dqlited sql` read. */
export async function dumpAsSql(
  source: DumpSource,
  { preservesRowids, tables }: DumpOptions,
): Promise<void> {
  const entries = await schemaOf(source, tables);
  if (entries.length === 0) await source.checkEmpty();
  const hasVirtual = entries.some(({ isVirtual }) => isVirtual);
  await source.write('PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n');
  if (hasVirtual) await source.write('PRAGMA writable_schema=ON;\n');
  for (const entry of entries) {
    await source.write(creationOf(entry, tables));
    if (entry.type !== 'table' || entry.isVirtual) continue;
    const filter = entry.name === 'sqlite_sequence' ? isOneOf('name', tables) : '1';
    await dumpRows(source, entry.name, filter, preservesRowids);
  }
  if (hasVirtual) await source.write('PRAGMA writable_schema=RESET;\n');
  await source.write('COMMIT;\n');
}

/** Tables come first, so that no index slows down their rows, and no trigger fires for them. */
async function schemaOf(source: DumpSource, tables: readonly string[]): Promise<SchemaEntry[]> {
  const isWanted = (column: string): string => isOneOf(column, tables);
  const entries: SchemaEntry[] = [];
  await source.query(
    `SELECT type, name, sql, type = 'table' AND rootpage = 0 FROM sqlite_schema AS entry
     WHERE sql NOT NULL AND (${isWanted('tbl_name')}
       OR name = 'sqlite_sequence'
       OR EXISTS (SELECT 1 FROM sqlite_schema AS owner WHERE type = 'table' AND rootpage = 0 AND ${isWanted('name')}
         AND substr(entry.name, 1, length(owner.name) + 1) = owner.name || '_'))
     ORDER BY type <> 'table', name = 'sqlite_sequence', rowid`,
    (row) => {
      const [type = '', name = '', sql = '', isVirtual] = row.map(textIn);
      entries.push({ type, name, sql, isVirtual: isVirtual === '1' });
    },
  );
  // sqlite_sequence outlives the last AUTOINCREMENT table, but only such a table creates it in a load.
  const hasSequence = entries.some(
    ({ isVirtual, sql, type }) =>
      type === 'table' && !isVirtual && hasKeyword(sql, 'AUTOINCREMENT'),
  );
  return entries.filter(({ name }) => hasSequence || name !== 'sqlite_sequence');
}

function creationOf({ isVirtual, name, sql }: SchemaEntry, tables: readonly string[]): string {
  if (name === 'sqlite_sequence') {
    return `DELETE FROM sqlite_sequence${tables.length > 0 ? ` WHERE ${isOneOf('name', tables)}` : ''};\n`;
  }
  // SQLite makes its tables of statistics by itself.
  if (name.startsWith('sqlite_stat')) return 'ANALYZE sqlite_schema;\n';
  if (isVirtual) {
    // CREATE VIRTUAL TABLE would make and fill the tables that hold its content, which are in the dump.
    const values = ["'table'", quotedText(name), quotedText(name), 0, quotedText(sql)].join(',');
    return `INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql) VALUES(${values});\n`;
  }
  // A comment at the end of a view would swallow the semicolon.
  const [span] = statementSpans(sql);
  return `${sql.slice(0, span?.end)};\n`;
}

async function dumpRows(
  source: DumpSource,
  table: string,
  filter: string,
  preservesRowids: boolean,
): Promise<void> {
  const columns: string[] = [];
  const taken = new Set<string>();
  await source.query(
    `SELECT name, hidden FROM pragma_table_xinfo(${quotedText(table)}, 'main')`,
    ([name, hidden]) => {
      taken.add(textIn(name).toLowerCase());
      if (textIn(hidden) === '0') columns.push(quotedName(textIn(name)));
    },
  );
  // If columns have taken all three names, nothing can refer to the rowid.
  const rowid = ['rowid', '_rowid_', 'oid'].find((name) => !taken.has(name));
  const writesRowid =
    rowid !== undefined &&
    (await hasHiddenRowid(source, table)) &&
    (preservesRowids || (await wouldBeRenumbered(source, table, rowid)));
  if (writesRowid) columns.unshift(rowid);
  const names = writesRowid ? `(${columns.join()})` : '';
  const start = Buffer.from(`INSERT INTO ${quotedName(table)}${names} VALUES(`);
  await source.query(
    `SELECT ${columns.map(literalOf).join(', ')} FROM main.${quotedName(table)} NOT INDEXED WHERE ${filter}`,
    (row) => {
      const literals = row.flatMap((value) => [comma, literalIn(value)]);
      return source.write(Buffer.concat([start, ...literals.slice(1), endOfRow]));
    },
    true,
  );
}

/** Whether a user's table has a rowid that is not an INTEGER PRIMARY KEY. */
async function hasHiddenRowid(source: DumpSource, table: string): Promise<boolean> {
  if (table.startsWith('sqlite_')) return false;
  const name = quotedText(table);
  // Any other primary key has an index. Only in a table with rowids does that index list the rowid.
  return holds(
    source,
    `SELECT NOT EXISTS (SELECT 1 FROM pragma_table_xinfo(${name}, 'main') WHERE pk) OR EXISTS (
       SELECT 1 FROM pragma_index_list(${name}, 'main') AS list, pragma_index_xinfo(list.name, 'main')
       WHERE origin = 'pk' AND cid = -1)`,
  );
}

/**
 * A full-text index, a view or an application may refer to rowids, and the schema does not always
 * show that. So they are written unless they are 1, 2, 3 and so on, which a load assigns by itself.
 */
function wouldBeRenumbered(source: DumpSource, table: string, rowid: string): Promise<boolean> {
  const of = (aggregate: string): string => `(SELECT ${aggregate} FROM main.${quotedName(table)})`;
  const sql = `SELECT ${of(`min(${rowid})`)} <> 1 OR ${of(`max(${rowid})`)} <> ${of('count(*)')}`;
  return holds(source, sql, true);
}

async function holds(source: DumpSource, sql: string, isLong = false): Promise<boolean> {
  let answer = '';
  const take = ([value]: readonly Value[]): void => {
    answer = textIn(value);
  };
  await source.query(sql, take, isLong);
  return answer === '1';
}

const comma = Buffer.from(',');
const endOfRow = Buffer.from(');\n');

/**
 * SQLite writes the literal, and sends it as a blob, so that bytes that are not UTF-8 stay as they are. A text with a zero byte has no
 * literal, and `sqlite3` would drop a carriage return at the end of a line. A zero is sent as a float, because `quote` drops its sign.
 */
function literalOf(column: string): string {
  const bytes = `CAST(${column} AS BLOB)`;
  const isFragile = `typeof(${column}) = 'text' AND (instr(${bytes}, x'00') OR instr(${bytes}, x'0d'))`;
  const literal = `iif(${isFragile}, 'CAST(' || quote(${bytes}) || ' AS TEXT)', quote(${column}))`;
  return `iif(typeof(${column}) = 'real' AND ${column} = 0, ${column}, CAST(${literal} AS BLOB))`;
}

/** The bytes for a value that `literalOf` has selected. */
function literalIn(value: Value): Uint8Array {
  if (value.type === 'blob') return value.value;
  return Buffer.from(value.type === 'float' && Object.is(value.value, -0) ? '-0.0' : '0.0');
}

function textIn(value: Value | undefined): string {
  return value === undefined || value.type === 'null' ? '' : String(value.value);
}
