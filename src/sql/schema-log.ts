import { leadingTokens, type TransactionControl } from '../base/sql-kinds.ts';
import type { SqlText } from '../base/sql-lexer.ts';
import type { DropReport } from './engine.ts';

/** A statement's change to a table. Names are in upper case. */
export type SchemaChange = { readonly schema: string | undefined; readonly table: string } & (
  | { readonly action: 'create'; readonly runsQuery: boolean; readonly mayExist: boolean }
  | { readonly action: 'drop' }
  | { readonly action: 'rename'; readonly to: string }
  | { readonly action: 'other' }
);

/** Throws a `DqliteError` if the transaction must not commit in its current state. */
export type CommitCheck = () => void;

/** The length of `CREATE TEMP TABLE IF NOT EXISTS temp.a AS`. */
const maxTokens = 10;

/** Parses a CREATE, ALTER or DROP statement. Returns undefined for any other statement. */
export function schemaChangeOf(sql: SqlText): SchemaChange | undefined {
  const [verb, ...rest] = leadingTokens(sql, maxTokens);
  if (verb !== 'CREATE' && verb !== 'ALTER' && verb !== 'DROP') return undefined;
  let schema = rest[0] === 'TEMP' || rest[0] === 'TEMPORARY' ? rest.shift() && 'TEMP' : undefined;
  if (rest.shift() !== 'TABLE') return { action: 'other', schema, table: '' };
  const mayExist = rest[0] === 'IF';
  if (mayExist) rest.splice(0, rest.indexOf('EXISTS') + 1);
  if (rest[1] === '.') [schema] = rest.splice(0, 2);
  const [table = '', first, second, to = ''] = rest;
  if (verb === 'CREATE')
    return { action: 'create', schema, table, runsQuery: first === 'AS', mayExist };
  if (verb === 'DROP') return { action: 'drop', schema, table };
  return { action: first === 'RENAME' && second === 'TO' ? 'rename' : 'other', schema, table, to };
}

/** The ON DELETE actions that a child table is still owed. Names are in upper case. */
export interface PostponedActions {
  readonly child: string;
  readonly parent: string;
  /** The references that had no parent even before the drop, as a JSON array. */
  readonly spared: string;
  /** An insert into one of these tables means that the transaction restores the child rows. */
  readonly restoredBy: readonly string[];
}

/** What a transaction has done so far. Tables go by their current names, in upper case. */
export interface History {
  readonly created: readonly string[];
  readonly read: readonly string[];
  /** The tables that had been read when a table in `created` was filled. */
  readonly copied: readonly string[];
  readonly postponed: readonly PostponedActions[];
  /** Whether SQLite has counted a deferred violation while actions were postponed. */
  readonly hasViolated: boolean;
  readonly checks: readonly CommitCheck[];
  readonly reports: readonly DropReport[];
}

const noHistory: History = {
  created: [],
  read: [],
  copied: [],
  postponed: [],
  hasViolated: false,
  checks: [],
  reports: [],
};

/** The history of a connection's explicit transaction, which follows its savepoints. */
export class SchemaLog {
  history = noHistory;
  /** The open savepoints, each with the history before it. BEGIN is an unnamed one. */
  #savepoints: { readonly name: string | undefined; history: History }[] = [];

  update(changes: Partial<History>): void {
    this.history = { ...this.history, ...changes };
  }

  /** Adds to one of the lists. */
  add<List extends Exclude<keyof History, 'hasViolated'>>(list: List, items: History[List]): void {
    this.history = extended(this.history, list, items);
  }

  /** Records tables whose rows the client has received. ROLLBACK TO cannot take those back. */
  addQueried(tables: readonly string[]): void {
    for (const holder of [this, ...this.#savepoints])
      holder.history = extended(holder.history, 'read', tables);
  }

  /** Returns true if the statement would commit the open transaction. */
  commits(control: TransactionControl): boolean {
    if (control.action === 'release') return this.#indexOf(control.name) === 0;
    return control.action === 'commit';
  }

  /** Call this after a transaction control statement has succeeded. */
  after(control: TransactionControl, wasInTransaction: boolean): void {
    const name = 'name' in control ? control.name : undefined;
    if (!wasInTransaction) {
      this.history = noHistory;
      this.#savepoints = [{ name, history: noHistory }];
    } else if (control.action === 'savepoint') {
      this.#savepoints.push({ name, history: this.history });
    } else if (name !== undefined) {
      const index = this.#indexOf(name);
      const savepoint = this.#savepoints[index];
      if (savepoint === undefined) return;
      this.#savepoints.length = control.action === 'release' ? index : index + 1;
      if (control.action === 'rollback-to') this.history = savepoint.history;
    }
  }

  #indexOf(name: string): number {
    return this.#savepoints.findLastIndex((savepoint) => savepoint.name === name);
  }
}

function extended(
  history: History,
  list: Exclude<keyof History, 'hasViolated'>,
  items: readonly unknown[],
): History {
  const known: readonly unknown[] = history[list];
  if (items.every((item) => known.includes(item))) return history;
  return { ...history, [list]: [...new Set([...known, ...items])] };
}
