import type { SchemaChange, Scope, SqlValue } from './change.ts';
import { Cursor } from './cursor.ts';
import type { DatabaseFile } from './database-file.ts';
import type { Wait } from './pages.ts';
import { valuesOf } from './record.ts';
import { shadowOwners } from './shadow-tables.ts';
import { type StoredKeyOf, type TableDefinition, tableDefinitionOf } from './table-definition.ts';
import { foldedName } from './tokens.ts';

const types = ['table', 'index', 'view', 'trigger'] as const;

/** SQLite keeps the counters of AUTOINCREMENT here. */
const sequenceTable = 'sqlite_sequence';

/** A row of `sqlite_schema`. */
export class SchemaEntry {
  readonly type: SchemaChange['type'];
  readonly name: string;
  readonly table: string;
  /** 0 for what has no b-tree: views, triggers and virtual tables. */
  readonly root: number;
  /** Empty for the index of a key. */
  readonly sql: string;
  /** The virtual table whose data this table holds. */
  shadowOf: string | undefined;
  readonly #storedKeyOf: StoredKeyOf;
  #definition: TableDefinition | undefined;

  constructor([type, name, table, root, sql]: readonly SqlValue[], storedKeyOf: StoredKeyOf) {
    this.#storedKeyOf = storedKeyOf;
    this.type = types.find((known) => known === type) ?? 'view';
    this.name = String(name);
    this.table = String(table);
    this.root = typeof root === 'bigint' ? Number(root) : 0;
    this.sql = String(sql ?? '');
  }

  /** SQLite makes such tables and indexes by itself. */
  get isInternal(): boolean {
    return this.name.startsWith('sqlite_');
  }

  get isVirtual(): boolean {
    return this.type === 'table' && this.root === 0;
  }

  /** A copy that follows a virtual table needs its shadow tables, too. */
  get scope(): Scope | undefined {
    return this.shadowOf === undefined ? undefined : { tables: [this.name, this.shadowOf] };
  }

  /** Whether the rows are part of the content. Statistics are not: ANALYZE makes them again. */
  get hasRows(): boolean {
    if (this.type !== 'table' || this.root === 0) return false;
    return !this.isInternal || this.name === sequenceTable;
  }

  /** Only for tables. */
  get definition(): TableDefinition {
    // The rowids of the counters differ between copies of a database, so their names are the key.
    const sql = this.name === sequenceTable ? '(name PRIMARY KEY, seq)' : this.sql;
    this.#definition ??= tableDefinitionOf(this.name, sql, this.#storedKeyOf);
    return this.#definition;
  }

  /** Takes over the definition from the entry of an earlier version if it is the same, so that SQLite is not asked again. */
  reuseDefinition(earlier: SchemaEntry | undefined): void {
    if (earlier?.sql === this.sql) this.#definition = earlier.#definition;
  }
}

/** The schema is a table, too. */
export const schemaTable = new SchemaEntry(
  [
    'table',
    'sqlite_schema',
    'sqlite_schema',
    1n,
    'CREATE TABLE sqlite_schema (type, name, tbl_name, rootpage, sql)',
  ],
  () => undefined,
);

/** The entries in their order, but the counters last: a copy that inserts rows changes its own counters. */
export function* readSchema(
  file: DatabaseFile,
  storedKeyOf: StoredKeyOf,
): Generator<Wait, SchemaEntry[]> {
  const entries: SchemaEntry[] = [];
  for (const cursor = new Cursor(file, schemaTable.root); !cursor.isAtEnd; ) {
    if (cursor.subtree !== 0) {
      yield* cursor.enter();
      continue;
    }
    entries.push(
      new SchemaEntry(valuesOf(cursor.record ?? (yield* cursor.readRecord())), storedKeyOf),
    );
    cursor.next();
  }
  const owners = shadowOwners(entries);
  for (const entry of entries)
    if (entry.hasRows) entry.shadowOf = owners.get(foldedName(entry.name));
  return entries.sort(
    (a, b) => Number(a.name === sequenceTable) - Number(b.name === sequenceTable),
  );
}
