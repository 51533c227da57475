import type { Database, Sqlite3Static } from '@sqlite.org/sqlite-wasm';
import { addedFunctionNames, addedTableFunctionNames } from '../base/added-sql.ts';
import { quotedName } from '../formats/sql-names.ts';

/** Something that a schema needs, and that plain SQLite lacks. */
export interface MissingFeature {
  readonly kind: 'module' | 'function' | 'collation' | 'tokenizer';
  readonly name: string;
  /** A table or view that needs it, by itself or through an index or a trigger. */
  readonly table: string;
  /** `table` is a virtual table that cannot be opened. That alone affects no other table. */
  readonly isVirtualTable: boolean;
}

/** SQLite's messages for each kind. */
const complaints = {
  module: /no such module: (.+)$/s,
  function: /(?:no such|unknown) function: (.+?)(?:\(\))?$/s,
  collation: /no such collation sequence: (.+)$/s,
  tokenizer: /no such tokenizer: (.+)$/s,
} as const;

/**
 * Finds what a schema lacks: SQLite compiles reads and writes of each table, and with them its indexes, constraints and triggers. Each missing
 * function and collation gets a stand-in on the connection, so that SQLite goes on to the next.
 */
export class MissingFeatures {
  /** A stand-in for a collation was asked for an order, which it cannot know. */
  hasGuessedOrder = false;
  readonly #api: Sqlite3Static;
  readonly #database: Database;
  readonly #found = new Map<string, MissingFeature>();
  readonly #virtualTables = new Set<string>();

  constructor(api: Sqlite3Static, database: Database) {
    this.#api = api;
    this.#database = database;
    const schema = "SELECT name, sql FROM sqlite_schema WHERE type IN ('table', 'view')";
    for (const row of database.selectArrays(schema)) {
      const [name, definition] = [String(row[0]), String(row[1])];
      if (/^create virtual table\b/i.test(definition)) this.#virtualTables.add(name);
      this.#probe(name, definition);
    }
  }

  get all(): MissingFeature[] {
    return [...this.#found.values()];
  }

  #probe(table: string, definition: string): void {
    const database = this.#database;
    const name = quotedName(table);
    const compile = (sql: string): void =>
      this.#attempt(table, () => database.prepare(sql).finalize());
    compile(`SELECT * FROM ${name}`);
    let columns: { name: string; isGenerated: boolean }[] = [];
    this.#attempt(table, () => {
      columns = database
        .selectArrays('SELECT name, hidden FROM pragma_table_xinfo(?) WHERE hidden <> 1', [table])
        .map(([column, hidden]) => ({
          name: quotedName(String(column)),
          isGenerated: hidden !== 0,
        }));
    });
    const assignments = columns.filter((c) => !c.isGenerated).map((c) => `${c.name} = ${c.name}`);
    compile(`SELECT 1 FROM ${name} ORDER BY ${columns.map((column) => column.name).join()}`);
    compile(`INSERT INTO ${name} DEFAULT VALUES`);
    compile(`UPDATE ${name} SET ${assignments.join()}`);
    compile(`DELETE FROM ${name} WHERE 1`);
    // FTS5 looks for its tokenizer only when it has a text.
    if (/^create virtual table\b.*\busing\s+fts5\b/is.test(definition)) {
      this.#attempt(table, () => database.exec(`SELECT 1 FROM ${name}('word') LIMIT 1`));
    }
  }

  /** Other errors are no concern: a view cannot be written, and may name a table that was dropped. */
  #attempt(table: string, work: () => unknown): void {
    for (;;) {
      try {
        work();
        return;
      } catch (error) {
        const missing = this.#missingIn((error as Error).message, table);
        if (missing === undefined) return;
        // Without a stand-in, each table that needs a module or a tokenizer is listed.
        const hasStandIn = missing.kind === 'function' || missing.kind === 'collation';
        const key = `${missing.kind} ${missing.name.toLowerCase()} ${hasStandIn ? '' : table}`;
        if (this.#found.has(key)) return;
        const isVirtualTable = !hasStandIn && this.#virtualTables.has(table);
        this.#found.set(key, { ...missing, isVirtualTable });
        this.#standIn(missing);
      }
    }
  }

  #missingIn(message: string, table: string): Omit<MissingFeature, 'isVirtualTable'> | undefined {
    for (const [kind, complaint] of Object.entries(complaints)) {
      const name = complaint.exec(message)?.[1];
      if (name !== undefined) return { kind: kind as MissingFeature['kind'], name, table };
    }
    // A missing table with arguments, such as generate_series(1, 9), is a module.
    const name = /no such table: (?:main\.)?(\w+)$/.exec(message)?.[1];
    if (name === undefined) return undefined;
    const call = new RegExp(`\\b(from|join|,)\\s*${name}\\s*\\(`, 'i');
    const texts = this.#database.selectValues('SELECT sql FROM sqlite_schema WHERE tbl_name = ?', [
      table,
    ]);
    return texts.some((sql) => call.test(String(sql)))
      ? { kind: 'module', name, table }
      : undefined;
  }

  #standIn({ kind, name }: Pick<MissingFeature, 'kind' | 'name'>): void {
    const { capi } = this.#api;
    if (kind === 'function') {
      this.#database.createFunction(name, () => null, {
        arity: -1,
        deterministic: true,
        innocuous: true,
      });
    } else if (kind === 'collation') {
      const compare = (): number => {
        this.hasGuessedOrder = true;
        return 0;
      };
      capi.sqlite3_create_collation_v2(this.#database, name, capi.SQLITE_UTF8, 0, compare, 0);
    }
  }
}

/** Whether the servers have the feature, unlike plain SQLite. */
export function isAddedByServers({ kind, name }: MissingFeature): boolean {
  if (kind === 'function') return addedFunctionNames.includes(name.toLowerCase());
  return kind === 'module' && addedTableFunctionNames.includes(name.toLowerCase());
}

/** For a message: "the module fts4 (for notes) and …". */
export function describeMissing(missing: readonly MissingFeature[]): string {
  return missing.map(({ kind, name, table }) => `the ${kind} ${name} (for ${table})`).join(' and ');
}
