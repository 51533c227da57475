import { randomUUID } from 'node:crypto';
import { assert } from '../base/assert.ts';
import { DqliteError } from '../base/errors.ts';
import { foldedName, quotedName } from '../base/sql-names.ts';
import { SqliteConnection } from '../sql/connection.ts';
import type { Engine } from '../sql/engine.ts';
import { ownRows, runOwn, type SqlValue } from '../sql/own-sql.ts';
import { scratchDatabase } from '../sql/schema-queries.ts';
import type { PlanStep, Schema, SchemaObject } from './schema.ts';
import { type Measure, Stubs } from './stubs.ts';

/** One column or expression of an index. */
export interface Term {
  /** A column's name as declared, or the SQL of an expression. */
  readonly text: string;
  readonly isExpression?: boolean;
  readonly collation?: string | undefined;
  readonly isDescending?: boolean;
}

/** An index that exists, or one that might. */
export interface Index {
  readonly table: string;
  readonly terms: readonly Term[];
}

export interface ExistingIndex extends Index {
  readonly name: string;
  readonly isPartial: boolean;
  readonly isPrimary: boolean;
}

/** An ordinary table, which can have indexes. */
export interface Table {
  readonly name: string;
  readonly columns: readonly string[];
  readonly hasRowid: boolean;
  /** The columns that refer to other tables. */
  readonly foreignKeys: readonly string[];
  /** The first column of the primary key. */
  readonly leadingKey: string | undefined;
  /** The terms of each index stop at its first expression. */
  readonly indexes: readonly ExistingIndex[];
}

/** An object's definition, rewritten without double-quoted strings. */
export type Requoted = Omit<SchemaObject, 'table'>;

/** SQLITE_DBCONFIG_TRIGGER_EQP makes a plan include triggers and foreign key actions. */
const triggerPlans = 1008;

/** A private, in-memory database with another one's schema and planner statistics, but no rows. */
export class SchemaCopy {
  /** Why objects could not be created, by their folded names. */
  readonly failures = new Map<string, string>();
  readonly stubs: Stubs;
  readonly #connection: SqliteConnection;

  constructor(
    engine: Engine,
    { allowsQuotedStrings = true, objects, statistics }: Schema,
    foreignKeys: boolean,
    measure: Measure = () => [],
  ) {
    const connection = engine.connect(scratchDatabase());
    assert(connection instanceof SqliteConnection, 'an engine has one kind of connection');
    this.#connection = connection;
    this.stubs = new Stubs(connection, measure);
    connection.core.build.configure(connection.pointer, triggerPlans, 1);
    this.#run(`PRAGMA foreign_keys=${foreignKeys}`);
    this.#run('BEGIN');
    // Virtual tables come first, because they create their own shadow tables.
    const rank = ({ sql, type }: (typeof objects)[number]): number =>
      sql.startsWith('CREATE VIRTUAL') ? -1 : ['table', 'view', 'index', 'trigger'].indexOf(type);
    for (const { name, sql } of objects.toSorted((a, b) => rank(a) - rank(b))) {
      let failure = this.attempt(sql);
      while (failure !== undefined && this.stubs.addFor(failure, [sql]))
        failure = this.attempt(sql);
      if (failure !== undefined) this.failures.set(foldedName(name), failure);
    }
    connection.allowsQuotedStrings = allowsQuotedStrings;
    if (statistics.length === 0) return;
    // The first ANALYZE creates sqlite_stat1, and the second loads it.
    this.#run('ANALYZE sqlite_schema');
    for (const row of statistics) {
      this.#run("INSERT INTO sqlite_stat1 VALUES (?, nullif(?, ''), ?)", ...row);
    }
    this.#run('ANALYZE sqlite_schema');
  }

  /** Runs a statement. Returns SQLite's message if it rejects the statement. */
  attempt(sql: string): string | undefined {
    try {
      this.#run(sql);
      return undefined;
    } catch (error) {
      // Any other error, such as a lack of memory, may have rolled back the whole copy.
      if (error instanceof DqliteError && error.wire % 256 === 1) return error.message;
      throw error;
    }
  }

  /** Gives the double-quoted strings in the schema single quotes, and returns the changed objects. */
  requote(): Requoted[] {
    const read = (): Requoted[] =>
      this.#run('SELECT type, name, sql FROM sqlite_schema').map((row) => {
        const [type = '', name = '', sql = ''] = row.map(String);
        return { type, name, sql };
      });
    const before = new Set(read().map(({ sql }) => sql));
    // SQLite does this for the whole schema whenever it renames a column. A failed attempt can leave
    // its changes in the cached schema, which is therefore reloaded.
    const rename = (): string | undefined => {
      const table = quotedName(randomUUID());
      this.#run(`CREATE TABLE ${table} (a)`);
      const failure = this.attempt(`ALTER TABLE ${table} RENAME a TO b`);
      this.#run('PRAGMA writable_schema=RESET');
      this.#run(`DROP TABLE ${table}`);
      return failure;
    };
    const causeOf = (failure: string): string => failure.replace(/^error in .*?: /s, '');
    let failure = rename();
    while (failure !== undefined && this.stubs.addFor(causeOf(failure), [...before]))
      failure = rename();
    if (failure !== undefined) {
      // This makes SQLite skip the objects that it cannot compile.
      this.#run('PRAGMA writable_schema=ON');
      rename();
    }
    return read().filter(({ sql }) => !before.has(sql));
  }

  /**
   * Compiles a statement and returns its plan.
   * @throws DqliteError
   */
  plan(sql: string): PlanStep[] {
    const plan: PlanStep[] = [];
    let top = plan;
    let stepsById = new Map<SqlValue | undefined, PlanStep[]>();
    const programs: PlanStep[] = [];
    for (const [id, parent, , detail] of this.#run(`EXPLAIN QUERY PLAN ${sql}`)) {
      const steps: PlanStep[] = [];
      if (id === 0n) {
        // A trigger or foreign key action begins, and numbers its steps anew.
        programs.push({
          detail: String(detail ?? 'FOREIGN KEY ACTION').replace(/^-- /, ''),
          steps,
        });
        top = steps;
        stepsById = new Map();
      } else {
        (stepsById.get(parent) ?? top).push({ detail: String(detail), steps });
        stepsById.set(id, steps);
      }
    }
    return [...plan, ...programs.filter(({ steps }) => steps.length > 0)];
  }

  /** Returns the ordinary tables that a statement or its triggers open. */
  tablesOf(sql: string): Table[] {
    const rootPages = new Set<SqlValue | undefined>();
    ownRows(this.#connection, `EXPLAIN ${sql}`, [], ([, opcode, , rootPage]) => {
      if (['OpenRead', 'OpenWrite', 'ReopenIdx'].includes(String(opcode))) rootPages.add(rootPage);
    });
    const names = this.#column(
      `SELECT name FROM pragma_table_list
       WHERE schema = 'main' AND type = 'table' AND name NOT LIKE 'sqlite!_%' ESCAPE '!'
         AND name COLLATE NOCASE IN (SELECT tbl_name FROM sqlite_schema WHERE rootpage IN (${[...rootPages].join()}))
       ORDER BY name`,
    );
    return names.map((name) => ({
      name,
      columns: this.#column('SELECT name FROM pragma_table_xinfo(?)', name),
      hasRowid: this.#column('SELECT wr FROM pragma_table_list(?)', name)[0] === '0',
      foreignKeys: this.#column('SELECT "from" FROM pragma_foreign_key_list(?)', name),
      leadingKey: this.#column('SELECT name FROM pragma_table_xinfo(?) WHERE pk = 1', name)[0],
      indexes: this.#run('SELECT name, partial, origin FROM pragma_index_list(?)', name).map(
        ([index, partial, origin]) => ({
          name: String(index),
          table: name,
          isPartial: partial === 1n,
          isPrimary: origin === 'pk',
          terms: this.#termsOf(String(index)),
        }),
      ),
    }));
  }

  /** Returns a name as SQL, with quotes unless SQLite reads the bare word as that name. */
  spelled(name: string): string {
    const quoted = quotedName(name);
    if (!/^[a-z_]\w*$/i.test(name)) return quoted;
    const probe = `SELECT ${name} FROM (SELECT 'column' AS ${quoted}) AS ${name}`;
    const isPlain = this.attempt(probe) === undefined && this.#column(probe)[0] === 'column';
    return isPlain ? name : quoted;
  }

  #termsOf(index: string): Term[] {
    const rows = this.#run('SELECT name, coll FROM pragma_index_xinfo(?) WHERE key', index);
    const end = rows.findIndex(([name]) => name === null);
    return rows
      .slice(0, end < 0 ? undefined : end)
      .map(([name, collation]) => ({ text: String(name), collation: String(collation) }));
  }

  #column(sql: string, ...values: string[]): string[] {
    return this.#run(sql, ...values).map(([value]) => String(value));
  }

  #run(sql: string, ...values: string[]): SqlValue[][] {
    return runOwn(this.#connection, sql, ...values);
  }
}

/** Returns the statement that creates an index, with names written by `spell`. */
export function createIndexSql(
  name: string,
  { table, terms }: Index,
  spell: (name: string) => string = quotedName,
): string {
  const parts = terms.map(
    ({ collation, isDescending, isExpression, text }) =>
      `${isExpression ? text : spell(text)}${collation ? ` COLLATE ${spell(collation)}` : ''}${isDescending ? ' DESC' : ''}`,
  );
  return `CREATE INDEX ${spell(name)} ON ${spell(table)} (${parts.join(', ')});`;
}
