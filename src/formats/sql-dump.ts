import { hasKeyword } from '../base/sql-kinds.ts';
import { statementSpans } from '../base/sql-statements.ts';
import type { Value } from '../protocol/values.ts';
import { RowDumper, selectionOf } from './sql-dump-rows.ts';
import { isOneOf, quotedName, quotedText } from './sql-names.ts';

/** Reads a database within a single transaction, and receives the generated script. */
export interface DumpSource {
  /** @param isLong whether the query scans a whole table */
  query(
    sql: string,
    onRow: (row: readonly Value[]) => Promise<void> | void,
    isLong?: boolean,
  ): Promise<unknown>;
  write(piece: string | Buffer): Promise<void>;
  /** Maps the definitions that have double-quoted strings to equivalents that load anywhere. */
  singleQuoted(): Promise<ReadonlyMap<string, string>>;
  /**
   * Called before any output if there is nothing to dump. Throws if an empty dump would be an
   * error.
   */
  checkEmpty(): Promise<void>;
}

/** Selects what a dump contains. */
export interface DumpOptions {
  /** Table names or patterns. If empty, the whole database is dumped. */
  readonly tables: readonly string[];
  /** Whether to write rowids even if loading the rows in order would assign the same ones. */
  readonly preservesRowids: boolean;
}

interface SchemaEntry {
  readonly type: string;
  readonly name: string;
  readonly sql: string;
  readonly isVirtual: boolean;
}

/**
 * Writes the database, or some of its tables, as a script that `sqlite3` and `dqlited sql` can run.
 */
export async function dumpAsSql(
  source: DumpSource,
  { preservesRowids, tables }: DumpOptions,
): Promise<void> {
  const entries = await schemaOf(source, tables);
  if (entries.length === 0) await source.checkEmpty();
  const hasVirtual = entries.some(({ isVirtual }) => isVirtual);
  const header = tables.length === 0 ? await headerPragmasOf(source) : '';
  const ignoresChecks = await violatesChecks(source, entries);
  const rows = new RowDumper((piece) => source.write(piece));
  await source.write(`PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n${header}`);
  if (ignoresChecks) await source.write('PRAGMA ignore_check_constraints=ON;\n');
  if (hasVirtual) await source.write('PRAGMA writable_schema=ON;\n');
  for (const entry of entries) {
    await source.write(createStatementFor(entry, tables));
    if (entry.type !== 'table' || entry.isVirtual) continue;
    const filter = entry.name === 'sqlite_sequence' ? isOneOf('name', tables) : '1';
    await dumpRows(source, rows, { table: entry.name, filter, preservesRowids });
  }
  await rows.end();
  if (ignoresChecks) await source.write('PRAGMA ignore_check_constraints=OFF;\n');
  if (hasVirtual) await source.write('PRAGMA writable_schema=RESET;\n');
  await source.write('COMMIT;\n');
}

/** Returns the statements that set the application's fields in the database header. */
async function headerPragmasOf(source: DumpSource): Promise<string> {
  let script = '';
  for (const pragma of ['user_version', 'application_id']) {
    await source.query(`PRAGMA main.${pragma}`, ([value]) => {
      if (textIn(value) !== '0') script += `PRAGMA ${pragma}=${textIn(value)};\n`;
    });
  }
  return script;
}

/** Returns whether any row was stored in spite of a CHECK constraint, and so would fail to load. */
async function violatesChecks(
  source: DumpSource,
  entries: readonly SchemaEntry[],
): Promise<boolean> {
  for (const { isVirtual, name, sql, type } of entries) {
    if (type !== 'table' || isVirtual || !hasKeyword(sql, 'CHECK')) continue;
    const query = `SELECT 1 FROM pragma_quick_check(${quotedText(name)}, 'main') WHERE quick_check LIKE 'CHECK %'`;
    const isViolated = await queryBoolean(source, query, true).catch((error: Error) => {
      // The rows can be dumped even if the check needs something that only the application has.
      if (!/^(unknown function|no such (function|collation))/.test(error.message)) throw error;
    });
    if (isViolated) return true;
  }
  return false;
}

/**
 * Returns the schema entries to dump. Tables come first, so that their rows are loaded without
 * updating indexes or firing triggers. Of the query planner's statistics, only sqlite_stat1 is
 * included, because the servers, like most builds of SQLite, cannot create the other tables.
 */
async function schemaOf(source: DumpSource, tables: readonly string[]): Promise<SchemaEntry[]> {
  const isWanted = (column: string): string => isOneOf(column, tables);
  const entries: SchemaEntry[] = [];
  const singleQuoted = await source.singleQuoted();
  await source.query(
    `SELECT type, name, sql, type = 'table' AND rootpage = 0 FROM sqlite_schema AS entry
     WHERE sql NOT NULL AND name NOT GLOB 'sqlite_stat[2-9]' AND (${isWanted('tbl_name')}
       OR name = 'sqlite_sequence'
       OR EXISTS (SELECT 1 FROM sqlite_schema AS owner WHERE type = 'table' AND rootpage = 0 AND ${isWanted('name')}
         AND substr(entry.name, 1, length(owner.name) + 1) = owner.name || '_'))
     ORDER BY type <> 'table', name = 'sqlite_sequence', rowid`,
    (row) => {
      const [type = '', name = '', sql = '', isVirtual] = row.map(textIn);
      entries.push({ type, name, sql: singleQuoted.get(sql) ?? sql, isVirtual: isVirtual === '1' });
    },
  );
  // Leave out sqlite_sequence if the dump has no AUTOINCREMENT table. SQLite keeps sqlite_sequence
  // after the last such table is dropped, but loading the dump would not create it, so the inserts
  // into it would fail.
  const hasSequence = entries.some(
    ({ isVirtual, sql, type }) =>
      type === 'table' && !isVirtual && hasKeyword(sql, 'AUTOINCREMENT'),
  );
  return entries.filter(({ name }) => hasSequence || name !== 'sqlite_sequence');
}

function createStatementFor(
  { isVirtual, name, sql }: SchemaEntry,
  tables: readonly string[],
): string {
  if (name === 'sqlite_sequence') {
    return `DELETE FROM sqlite_sequence${tables.length > 0 ? ` WHERE ${isOneOf('name', tables)}` : ''};\n`;
  }
  // The statistics tables cannot be created with CREATE TABLE, so have ANALYZE create them.
  if (name.startsWith('sqlite_stat')) return 'ANALYZE sqlite_schema;\n';
  if (isVirtual) {
    // Insert the schema row directly. CREATE VIRTUAL TABLE would create and populate the shadow
    // tables, which the dump already contains.
    const values = ["'table'", quotedText(name), quotedText(name), 0, quotedText(sql)].join(',');
    return `INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql) VALUES(${values});\n`;
  }
  // Strip any trailing comment from a view's definition, because it would swallow the semicolon.
  const [span] = statementSpans(sql);
  return `${sql.slice(0, span?.end)};\n`;
}

async function dumpRows(
  source: DumpSource,
  rows: RowDumper,
  { filter, preservesRowids, table }: { table: string; filter: string; preservesRowids: boolean },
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
  // Find a name by which to select the rowid. If the table has columns with all three of these
  // names, the rowid is inaccessible.
  const rowid = ['rowid', '_rowid_', 'oid'].find((name) => !taken.has(name));
  const writesRowid =
    rowid !== undefined &&
    (await hasHiddenRowid(source, table)) &&
    (preservesRowids || (await wouldBeRenumbered(source, table, rowid)));
  if (writesRowid) columns.unshift(rowid);
  const names = writesRowid ? `(${columns.join()})` : '';
  const start = Buffer.from(`INSERT INTO ${quotedName(table)}${names} VALUES(`);
  await source.query(
    `SELECT ${columns.map(selectionOf).join(', ')} FROM main.${quotedName(table)} NOT INDEXED WHERE ${filter}`,
    (row) => rows.insert(start, row),
    true,
  );
}

/** Whether a user's table has a rowid that is not an INTEGER PRIMARY KEY. */
async function hasHiddenRowid(source: DumpSource, table: string): Promise<boolean> {
  if (table.startsWith('sqlite_')) return false;
  const name = quotedText(table);
  // The rowid is hidden if the table has no primary key, or if the key has its own index that
  // includes the rowid (`cid = -1`). An INTEGER PRIMARY KEY has no such index, and a WITHOUT ROWID
  // table has no rowid.
  return queryBoolean(
    source,
    `SELECT NOT EXISTS (SELECT 1 FROM pragma_table_xinfo(${name}, 'main') WHERE pk) OR EXISTS (
       SELECT 1 FROM pragma_index_list(${name}, 'main') AS list, pragma_index_xinfo(list.name, 'main')
       WHERE origin = 'pk' AND cid = -1)`,
  );
}

/**
 * Reports whether a table's rowids differ from the sequence 1, 2, 3, ... that a load would assign.
 * If so, they must be dumped, because a full-text index, a view or an application may refer to them
 * in ways that the schema does not reveal.
 */
function wouldBeRenumbered(source: DumpSource, table: string, rowid: string): Promise<boolean> {
  const of = (aggregate: string): string => `(SELECT ${aggregate} FROM main.${quotedName(table)})`;
  const sql = `SELECT ${of(`min(${rowid})`)} <> 1 OR ${of(`max(${rowid})`)} <> ${of('count(*)')}`;
  return queryBoolean(source, sql, true);
}

async function queryBoolean(source: DumpSource, sql: string, isLong = false): Promise<boolean> {
  let response = '';
  const take = ([value]: readonly Value[]): void => {
    response = textIn(value);
  };
  await source.query(sql, take, isLong);
  return response === '1';
}

function textIn(value: Value | undefined): string {
  return value === undefined || value.type === 'null' ? '' : String(value.value);
}
