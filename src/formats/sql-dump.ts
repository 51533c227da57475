import { hasKeyword } from '../base/sql-kinds.ts';
import { isOneOf, quotedName, quotedText } from '../base/sql-names.ts';
import { statementSpans } from '../base/sql-statements.ts';
import type { Value } from '../protocol/values.ts';
import { RowDumper, selectionOf } from './sql-dump-rows.ts';
import { type DamagedTable, salvage } from './sql-dump-salvage.ts';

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
  /** Recognizes the error of a query that met a damaged page. Without this, it ends the dump. */
  isDamage?(error: unknown): boolean;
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

interface Layout {
  /** The quoted names of the columns that an INSERT sets. */
  readonly columns: string[];
  /** The names of all columns, in lower case. */
  readonly taken: Set<string>;
  /** Whether it is a user's table with a rowid that is not an INTEGER PRIMARY KEY. */
  readonly hasHiddenRowid: boolean;
}

/**
 * Writes the database, or some of its tables, as a script that `sqlite3` and `dqlited sql` can run.
 * Returns the tables that lack rows in it, because they are damaged.
 */
export async function dumpAsSql(
  source: DumpSource,
  { preservesRowids, tables }: DumpOptions,
): Promise<string[]> {
  const entries = await schemaOf(source, tables);
  if (entries.length === 0) await source.checkEmpty();
  const hasVirtual = entries.some(({ isVirtual }) => isVirtual);
  const header = tables.length === 0 ? await headerPragmasOf(source) : '';
  const ignoresChecks = await violatesChecks(source, entries);
  const layouts = await layoutsOf(source);
  const damaged: string[] = [];
  const rows = new RowDumper((piece) => source.write(piece));
  await source.write(`PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n${header}`);
  if (ignoresChecks) await source.write('PRAGMA ignore_check_constraints=ON;\n');
  if (hasVirtual) await source.write('PRAGMA writable_schema=ON;\n');
  for (const entry of entries) {
    await source.write(createStatementFor(entry, tables));
    if (entry.type !== 'table' || entry.isVirtual) continue;
    const filter = entry.name === 'sqlite_sequence' ? isOneOf('name', tables) : '1';
    const wanted = { table: entry.name, filter, preservesRowids };
    if (await dumpRows(source, rows, layouts.get(entry.name) as Layout, wanted)) continue;
    damaged.push(entry.name);
    await source.write('-- This table is damaged, so some of its rows are missing.\n');
  }
  await rows.end();
  if (ignoresChecks) await source.write('PRAGMA ignore_check_constraints=OFF;\n');
  if (hasVirtual) await source.write('PRAGMA writable_schema=RESET;\n');
  await source.write('COMMIT;\n');
  return damaged;
}

/**
 * Writes the CREATE statements of the named objects, or of all, as a script. SQLite creates its
 * internal tables and the shadow tables of virtual tables by itself, so these are left out, or are
 * written as comments if they were asked for.
 */
export async function dumpSchema(
  source: Pick<DumpSource, 'query' | 'singleQuoted' | 'write'>,
  names: readonly string[],
): Promise<void> {
  const singleQuoted = await source.singleQuoted();
  // SQLite lists the tables that hold the vectors of `vec0` as ordinary ones.
  await source.query(
    `SELECT sql, name GLOB 'sqlite_*' OR name IN (SELECT name FROM pragma_table_list WHERE schema = 'main' AND type = 'shadow')
       OR substr(name, 1, length(name) - 2) IN (SELECT name || '_vector_chunks' FROM sqlite_schema WHERE type = 'table' AND rootpage = 0 AND sql LIKE '%vec0%')
     FROM sqlite_schema WHERE sql NOT NULL AND (${isOneOf('name', names)} OR ${isOneOf('tbl_name', names)}) ORDER BY rowid`,
    async (row) => {
      const [sql = '', isImplied] = row.map(textIn);
      const statement = terminated(singleQuoted.get(sql) ?? sql);
      if (isImplied !== '1') await source.write(statement);
      else if (names.length > 0) await source.write(statement.replace(/^(?=.)/gm, '-- '));
    },
  );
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
      if (source.isDamage?.(error)) return true;
      // The rows can be dumped even if the check needs something that only the application has.
      if (!/^(unknown function|no such (function|collation))/.test(error.message)) throw error;
      return false;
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
  return terminated(sql);
}

function terminated(sql: string): string {
  // Strip any trailing comment from a view's definition, because it would swallow the semicolon.
  const [span] = statementSpans(sql);
  return `${sql.slice(0, span?.end)};\n`;
}

/** Returns false if the table is damaged, in which case only its readable rows are written. */
async function dumpRows(
  source: DumpSource,
  rows: RowDumper,
  { columns, hasHiddenRowid, taken }: Layout,
  { filter, preservesRowids, table }: { table: string; filter: string; preservesRowids: boolean },
): Promise<boolean> {
  // Find a name by which to select the rowid. If the table has columns with all three of these
  // names, the rowid is inaccessible.
  const rowid = ['rowid', '_rowid_', 'oid'].find((name) => !taken.has(name));
  const hidden = hasHiddenRowid ? rowid : undefined;
  const select = async (
    selected: string,
    clauses: string,
    onRow: Parameters<DumpSource['query']>[1],
  ): Promise<boolean> => {
    const sql = `SELECT ${selected} FROM main.${quotedName(table)} NOT INDEXED ${clauses}`;
    return (
      (await unlessDamaged(
        source,
        source.query(sql, onRow, true).then(() => true),
      )) ?? false
    );
  };
  const dump = async (clauses: string, id: string | undefined, verb = 'INSERT') => {
    const written = id === undefined ? columns : [id, ...columns];
    const names = id === undefined ? '' : `(${written.join()})`;
    const start = Buffer.from(`${verb} INTO ${quotedName(table)}${names} VALUES(`);
    let count = 0;
    const isWhole = await select(written.map(selectionOf).join(', '), clauses, (row) => {
      count++;
      return rows.insertSelected(start, row);
    });
    return { count, isWhole };
  };
  const writesRowid =
    hidden !== undefined &&
    (preservesRowids ||
      ((await unlessDamaged(source, wouldBeRenumbered(source, table, hidden))) ?? true));
  const { count, isWhole } = await dump(`WHERE ${filter}`, writesRowid ? hidden : undefined);
  if (isWhole) return true;
  const key = await primaryKeyOf(source, table);
  const hasRowid = key.length === 0;
  const damaged: DamagedTable = {
    key: hasRowid && rowid !== undefined ? [{ term: rowid, isDescending: false }] : key,
    select,
    // A row that is dumped twice, or one from a stale page, must not keep the others from loading.
    dump: (clauses) => dump(clauses, hidden, 'INSERT OR IGNORE'),
  };
  // Without rowids, the scan may have followed another index, in spite of NOT INDEXED.
  await salvage(damaged, hasRowid ? count : 0);
  return false;
}

function unlessDamaged<T>(source: DumpSource, reading: Promise<T>): Promise<T | undefined> {
  return reading.catch((error: unknown) => {
    if (source.isDamage?.(error) !== true) throw error;
    return undefined;
  });
}

/** Returns the key of a WITHOUT ROWID table, or no columns for any other table. */
async function primaryKeyOf(source: DumpSource, table: string): Promise<DamagedTable['key']> {
  const key: DamagedTable['key'][number][] = [];
  await source.query(
    `SELECT name, coll, "desc" FROM pragma_index_xinfo(${quotedText(table)}, 'main') WHERE key`,
    (row) => {
      const [name = '', collation = '', isDescending] = row.map(textIn);
      const term = `${quotedName(name)} COLLATE ${quotedName(collation)}`;
      key.push({ term, isDescending: isDescending === '1' });
    },
  );
  return key;
}

/** Describes every ordinary table. One query for all costs far less than one for each. */
async function layoutsOf(source: DumpSource): Promise<Map<string, Layout>> {
  const layouts = new Map<string, Layout>();
  const isOrdinary = "entry.type = 'table' AND entry.rootpage IS NOT 0";
  // The rowid is hidden if the table has no primary key, or if the key has its own index that
  // includes the rowid (`cid = -1`). An INTEGER PRIMARY KEY has no such index, and a WITHOUT ROWID
  // table has no rowid.
  await source.query(
    `SELECT entry.name, NOT EXISTS (SELECT 1 FROM pragma_table_xinfo(entry.name, 'main') WHERE pk) OR EXISTS (
       SELECT 1 FROM pragma_index_list(entry.name, 'main') AS list, pragma_index_xinfo(list.name, 'main')
       WHERE origin = 'pk' AND cid = -1)
     FROM sqlite_schema AS entry WHERE ${isOrdinary}`,
    (row) => {
      const [table = '', isHidden] = row.map(textIn);
      const hasHiddenRowid = isHidden === '1' && !table.startsWith('sqlite_');
      layouts.set(table, { columns: [], taken: new Set(), hasHiddenRowid });
    },
  );
  await source.query(
    `SELECT entry.name, info.name, info.hidden
     FROM sqlite_schema AS entry CROSS JOIN pragma_table_xinfo(entry.name, 'main') AS info WHERE ${isOrdinary}`,
    (row) => {
      const [table = '', name = '', hidden] = row.map(textIn);
      const { columns, taken } = layouts.get(table) as Layout;
      taken.add(name.toLowerCase());
      if (hidden === '0') columns.push(quotedName(name));
    },
  );
  return layouts;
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
