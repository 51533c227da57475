import { foldedName } from '../../base/sql-names.ts';
import type { SchemaChange, Scope, SqlValue } from './change.ts';
import { Cursor } from './cursor.ts';
import type { DatabaseFile } from './database-file.ts';
import type { Wait } from './pages.ts';
import { valuesOf } from './record.ts';
import { shadowOwners } from './shadow-tables.ts';
import {
  noQueries,
  type SchemaQueries,
  type TableDefinition,
  tableDefinitionOf,
} from './table-definition.ts';

const types = ['table', 'index', 'view', 'trigger'] as const;

/** The table in which SQLite stores the AUTOINCREMENT counters. */
const sequenceTable = 'sqlite_sequence';

/** A row of `sqlite_schema`. */
export class SchemaEntry {
  readonly type: SchemaChange['type'];
  readonly name: string;
  readonly table: string;
  /** The root page, or 0 for views, triggers and virtual tables, which have no b-tree. */
  readonly root: number;
  /**
   * The CREATE statement. Empty for an index that SQLite creates automatically for a PRIMARY KEY or
   * UNIQUE constraint.
   */
  readonly sql: string;
  /** For a shadow table, the virtual table whose data it stores. */
  shadowOf: string | undefined;
  /** See `SchemaQueries.omitsVectors`. */
  isOmitted = false;
  readonly #schemaQueries: SchemaQueries;
  #definition: TableDefinition | undefined;

  constructor([type, name, table, root, sql]: readonly SqlValue[], schemaQueries: SchemaQueries) {
    this.#schemaQueries = schemaQueries;
    this.type = types.find((known) => known === type) ?? 'view';
    this.name = String(name);
    this.table = String(table);
    this.root = typeof root === 'bigint' ? Number(root) : 0;
    this.sql = String(sql ?? '');
  }

  /** Whether this is a table or index that SQLite creates automatically. */
  get isInternal(): boolean {
    return this.name.startsWith('sqlite_');
  }

  get isVirtual(): boolean {
    return this.type === 'table' && this.root === 0;
  }

  /**
   * The scope of this table's changes. A shadow table's scope includes its virtual table, because a
   * downstream copy of the virtual table needs the shadow tables too.
   */
  get scope(): Scope | undefined {
    return this.shadowOf === undefined ? undefined : { tables: [this.name, this.shadowOf] };
  }

  /**
   * Whether the table's rows count as database content. Statistics do not, since ANALYZE can
   * regenerate them.
   */
  get hasRows(): boolean {
    if (this.type !== 'table' || this.root === 0 || this.isOmitted) return false;
    return !this.isInternal || this.name === sequenceTable;
  }

  /** The parsed CREATE TABLE statement. Valid only for tables. */
  get definition(): TableDefinition {
    // Treat the `name` column as the primary key of `sqlite_sequence`, which declares none. Its
    // rowids cannot serve as the key, because they differ between copies of a database.
    const sql = this.name === sequenceTable ? '(name PRIMARY KEY, seq)' : this.sql;
    this.#definition ??= tableDefinitionOf(this.name, sql, this.#schemaQueries);
    return this.#definition;
  }

  /**
   * Reuses the parsed definition from an earlier version if the SQL is unchanged, to avoid querying
   * SQLite again.
   */
  reuseDefinition(earlier: SchemaEntry | undefined): void {
    if (earlier?.sql === this.sql) this.#definition = earlier.#definition;
  }
}

/** The entry for `sqlite_schema` itself. */
export const schemaTable = new SchemaEntry(
  [
    'table',
    'sqlite_schema',
    'sqlite_schema',
    1n,
    'CREATE TABLE sqlite_schema (type, name, tbl_name, rootpage, sql)',
  ],
  noQueries,
);

/**
 * Reads the schema entries in order, except that `sqlite_sequence` comes last. Inserting rows into
 * a downstream copy advances that copy's AUTOINCREMENT counters, so the counters have to be set
 * afterwards.
 */
export function* readSchema(
  file: DatabaseFile,
  schemaQueries: SchemaQueries,
): Generator<Wait, SchemaEntry[]> {
  const entries: SchemaEntry[] = [];
  for (const cursor = new Cursor(file, schemaTable.root); !cursor.isAtEnd; ) {
    if (cursor.subtree !== 0) {
      yield* cursor.enter();
      continue;
    }
    entries.push(
      new SchemaEntry(valuesOf(cursor.record ?? (yield* cursor.readRecord())), schemaQueries),
    );
    cursor.next();
  }
  const owners = shadowOwners(entries);
  for (const entry of entries) {
    const owner = entry.hasRows ? owners.get(foldedName(entry.name)) : undefined;
    entry.shadowOf = owner?.name;
    entry.isOmitted = owner?.module === 'vec0' && schemaQueries.omitsVectors === true;
  }
  return entries.sort(
    (a, b) => Number(a.name === sequenceTable) - Number(b.name === sequenceTable),
  );
}
