import type { Database, Sqlite3Static } from '@sqlite.org/sqlite-wasm';
import { flagFor, labelOf } from '../base/missing-sql.ts';
import { quotedName } from '../base/sql-names.ts';

/** A feature that a schema needs and plain SQLite lacks. */
export interface MissingFeature {
  readonly kind: 'module' | 'function' | 'collation' | 'tokenizer';
  readonly name: string;
  /** A table or view that needs the feature, directly or through an index or trigger. */
  readonly table: string;
  /**
   * Whether `table` is a virtual table that cannot be opened without the feature. Such a table does
   * not by itself prevent the other tables from being used.
   */
  readonly isVirtualTable: boolean;
}

/** The error message that SQLite reports for each kind of missing feature. */
const errorPatterns = {
  module: /no such module: (.+)$/s,
  function: /(?:no such|unknown) function: (.+?)(?:\(\))?$/s,
  collation: /no such collation sequence: (.+)$/s,
  tokenizer: /no such tokenizer: (.+)$/s,
} as const;

/**
 * Finds the features that a schema needs and SQLite lacks. It compiles reads and writes of each
 * table, which also compiles the table's indexes, constraints and triggers. Each missing function
 * or collation is replaced with a stub, so that SQLite proceeds to the next error.
 */
export class MissingFeatures {
  /**
   * Set when a stub collation has been asked to compare values. The stub can only guess at the real
   * collation's order.
   */
  hasGuessedOrder = false;
  readonly #api: Sqlite3Static;
  readonly #database: Database;
  readonly #found = new Map<string, MissingFeature>();
  readonly #virtualTables = new Set<string>();

  constructor(api: Sqlite3Static, database: Database) {
    this.#api = api;
    this.#database = database;
    const schema =
      "SELECT name, type = 'table' AND rootpage = 0 FROM sqlite_schema WHERE type IN ('table', 'view')";
    for (const row of database.selectArrays(schema)) {
      const name = String(row[0]);
      if (row[1] === 1) this.#virtualTables.add(name);
      this.#probe(name);
    }
  }

  get all(): MissingFeature[] {
    return [...this.#found.values()];
  }

  #probe(table: string): void {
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
    // Run a search as well, because FTS5 loads its tokenizer only when it has text to tokenize.
    if (this.#virtualTables.has(table)) {
      this.#attempt(table, () => database.exec(`SELECT 1 FROM ${name}('word') LIMIT 1`));
    }
  }

  /**
   * Runs `work` and records the missing features that it reveals. Other errors are ignored, because
   * a view is read-only and may refer to a dropped table.
   */
  #attempt(table: string, work: () => unknown): void {
    for (;;) {
      try {
        work();
        return;
      } catch (error) {
        const missing = this.#missingIn((error as Error).message, table, work);
        if (missing === undefined) return;
        // A missing function or collation is replaced with a stub and reported once. Modules and
        // tokenizers cannot be stubbed, so they are reported once for each table that needs them.
        const hasStandIn = missing.kind === 'function' || missing.kind === 'collation';
        const key = `${labelOf(missing.kind, missing.name)} ${hasStandIn ? '' : table}`;
        if (this.#found.has(key)) return;
        const isVirtualTable = !hasStandIn && this.#virtualTables.has(table);
        this.#found.set(key, { ...missing, isVirtualTable });
        this.#installStub(missing);
      }
    }
  }

  #missingIn(
    message: string,
    table: string,
    work: () => unknown,
  ): Omit<MissingFeature, 'isVirtualTable'> | undefined {
    for (const [kind, complaint] of Object.entries(errorPatterns)) {
      const name = complaint.exec(message)?.[1];
      if (name !== undefined) return { kind: kind as MissingFeature['kind'], name, table };
    }
    // SQLite reports a missing table-valued function, such as generate_series(1, 9), as "no such
    // table".
    const name = /no such table: (?:main\.)?(.+)$/s.exec(message)?.[1];
    return name !== undefined && this.#isCalled(name, work)
      ? { kind: 'module', name, table }
      : undefined;
  }

  /** Returns true if `work` passes arguments to a missing table, which SQLite refuses for a view. */
  #isCalled(name: string, work: () => unknown): boolean {
    this.#database.exec('BEGIN');
    try {
      this.#database.exec(`CREATE VIEW main.${quotedName(name)} AS SELECT 1`);
      work();
      return false;
    } catch (error) {
      return (error as Error).message.endsWith(`'${name}' is not a function`);
    } finally {
      if (!this.#api.capi.sqlite3_get_autocommit(this.#database)) this.#database.exec('ROLLBACK');
    }
  }

  #installStub({ kind, name }: Pick<MissingFeature, 'kind' | 'name'>): void {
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

/** Formats the features for a message, as in "the module fts4 (for notes) and …". */
export function describeMissing(missing: readonly MissingFeature[]): string {
  return missing.map(({ kind, name, table }) => `the ${kind} ${name} (for ${table})`).join(' and ');
}

/** Names the flags of `dqlited start` that supply the features. */
export function flagsFor(missing: readonly MissingFeature[]): string {
  return [...new Set(missing.map(({ kind, name }) => flagFor(kind, name)))].join(' and ');
}
