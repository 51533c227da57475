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
}

interface SchemaEntry {
  readonly type: string;
  readonly name: string;
  readonly sql: string;
  readonly isVirtual: boolean;
}

/** Writes the database, or some of its tables, as a script that `sqlite3` and `dqlited sql` read. */
export async function dumpAsSql(source: DumpSource, tables: readonly string[]): Promise<void> {
  const entries = await schemaOf(source, tables);
  const hasVirtual = entries.some(({ isVirtual }) => isVirtual);
  await source.write('PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n');
  if (hasVirtual) await source.write('PRAGMA writable_schema=ON;\n');
  for (const entry of entries) {
    await source.write(creationOf(entry, tables));
    if (entry.type !== 'table' || entry.isVirtual) continue;
    const filter = entry.name === 'sqlite_sequence' ? isOneOf('name', tables) : '1';
    await dumpRows(source, entry.name, filter);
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
       OR name = 'sqlite_sequence' AND EXISTS (
         SELECT 1 FROM sqlite_schema WHERE ${isWanted('name')} AND sql LIKE '%AUTOINCREMENT%')
       OR EXISTS (SELECT 1 FROM sqlite_schema AS owner WHERE type = 'table' AND rootpage = 0 AND ${isWanted('name')}
         AND substr(entry.name, 1, length(owner.name) + 1) = owner.name || '_'))
     ORDER BY type <> 'table', name = 'sqlite_sequence', rowid`,
    (row) => {
      const [type = '', name = '', sql = '', isVirtual] = row.map(textIn);
      entries.push({ type, name, sql, isVirtual: isVirtual === '1' });
    },
  );
  return entries;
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

async function dumpRows(source: DumpSource, table: string, filter: string): Promise<void> {
  const columns: string[] = [];
  await source.query(
    `SELECT name FROM pragma_table_xinfo(${quotedText(table)}, 'main') WHERE hidden = 0`,
    ([name]) => void columns.push(quotedName(textIn(name))),
  );
  const start = Buffer.from(`INSERT INTO ${quotedName(table)} VALUES(`);
  await source.query(
    `SELECT ${columns.map(literalOf).join(', ')} FROM main.${quotedName(table)} NOT INDEXED WHERE ${filter}`,
    (row) => {
      const literals = row.flatMap((value) => [comma, value.type === 'blob' ? value.value : comma]);
      return source.write(Buffer.concat([start, ...literals.slice(1), endOfRow]));
    },
    true,
  );
}

const comma = Buffer.from(',');
const endOfRow = Buffer.from(');\n');

/**
 * SQLite writes the literal, and sends it as a blob, so that bytes that are not UTF-8 stay as they are. A text with a zero byte has no
 * literal, and `sqlite3` would drop a carriage return at the end of a line.
 */
function literalOf(column: string): string {
  const bytes = `CAST(${column} AS BLOB)`;
  const isFragile = `typeof(${column}) = 'text' AND (instr(${bytes}, x'00') OR instr(${bytes}, x'0d'))`;
  return `CAST(iif(${isFragile}, 'CAST(' || quote(${bytes}) || ' AS TEXT)', quote(${column})) AS BLOB)`;
}

function textIn(value: Value | undefined): string {
  return value === undefined || value.type === 'null' ? '' : String(value.value);
}
