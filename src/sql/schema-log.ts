import { leadingTokens, pragmaOf, type TransactionControl } from '../base/sql-kinds.ts';
import type { SqlText } from '../base/sql-lexer.ts';
import { isOn } from '../base/sql-pragmas.ts';

/** A statement's change to the schema. Names are in upper case. */
export type SchemaChange =
  | { readonly action: 'create'; readonly table: string; readonly runsQuery: boolean }
  | { readonly action: 'drop'; readonly schema: string | undefined; readonly table: string }
  | { readonly action: 'rename'; readonly table: string; readonly to: string }
  | { readonly action: 'other' };

/** Throws a `DqliteError` if the transaction must not commit in its current state. */
export type CommitCheck = () => void;

/** The length of `CREATE TEMP TABLE IF NOT EXISTS temp.a AS`. */
const maxTokens = 10;

/** Parses a CREATE, ALTER or DROP statement. Returns undefined for any other statement. */
export function schemaChangeOf(sql: SqlText): SchemaChange | undefined {
  const [verb, ...rest] = leadingTokens(sql, maxTokens);
  if (verb !== 'CREATE' && verb !== 'ALTER' && verb !== 'DROP') return undefined;
  if (rest[0] === 'TEMP' || rest[0] === 'TEMPORARY') rest.shift();
  if (rest.shift() !== 'TABLE') return { action: 'other' };
  if (rest[0] === 'IF') rest.splice(0, rest.indexOf('EXISTS') + 1);
  const schema = rest[1] === '.' ? rest.splice(0, 2)[0] : undefined;
  const [table = '', first, second, to = ''] = rest;
  if (verb === 'CREATE') return { action: 'create', table, runsQuery: first === 'AS' };
  if (verb === 'DROP') return { action: 'drop', schema, table };
  return first === 'RENAME' && second === 'TO'
    ? { action: 'rename', table, to }
    : { action: 'other' };
}

/** Returns true for `PRAGMA foreign_keys=OFF`, in any spelling. */
export function turnsForeignKeysOff(sql: SqlText): boolean {
  const { argument, name } = pragmaOf(sql) ?? {};
  return name === 'foreign_keys' && argument !== undefined && !isOn(argument);
}

/**
 * The schema changes of a connection's explicit transaction, and the checks that they have deferred
 * to its commit. A transaction that moves to another thread rebuilds this log as it is replayed.
 */
export class SchemaLog {
  /**
   * Whether the transaction has run `PRAGMA foreign_keys=OFF`. SQLite ignores it there, but it shows
   * that the client expects no cascades.
   */
  disablesForeignKeys = false;
  readonly #entries: { change: SchemaChange; check: CommitCheck | undefined }[] = [];
  /** The open savepoints, each with the number of entries before it. BEGIN is an unnamed one. */
  readonly #savepoints: { name: string | undefined; entries: number }[] = [];

  get changes(): SchemaChange[] {
    return this.#entries.map(({ change }) => change);
  }

  add(change: SchemaChange, check?: CommitCheck): void {
    this.#entries.push({ change, check });
  }

  /**
   * Call this before a transaction control statement runs.
   * @throws DqliteError if the statement commits and a check fails. As after a violation of a
   * deferred foreign key, the transaction stays open
   */
  before(control: TransactionControl, inTransaction: boolean): void {
    if (!inTransaction) {
      this.disablesForeignKeys = false;
      this.#entries.length = 0;
      this.#savepoints.length = 0;
    }
    const { action } = control;
    if (action === 'commit' || (action === 'release' && this.#indexOf(control.name) === 0)) {
      for (const { check } of this.#entries) check?.();
    }
  }

  /** Call this after a transaction control statement has succeeded. */
  after(control: TransactionControl): void {
    const entries = this.#entries.length;
    if (control.action === 'begin') this.#savepoints.push({ name: undefined, entries });
    else if (control.action === 'savepoint') this.#savepoints.push({ name: control.name, entries });
    else if ('name' in control) {
      const index = this.#indexOf(control.name);
      const savepoint = this.#savepoints[index];
      if (savepoint === undefined) return;
      this.#savepoints.length = control.action === 'release' ? index : index + 1;
      if (control.action === 'rollback-to') this.#entries.length = savepoint.entries;
    }
  }

  #indexOf(name: string): number {
    return this.#savepoints.findLastIndex((savepoint) => savepoint.name === name);
  }
}
