import { leadingTokens, type TransactionControl } from '../../base/sql-kinds.ts';
import type { Connection, Counts, DropReport } from '../engine.ts';

/** The effect of a CREATE, ALTER or DROP statement on a table. Names are in upper case. */
export interface SchemaChange {
  /** `fill` is CREATE TABLE … AS SELECT. */
  readonly action: 'create' | 'fill' | 'drop' | 'rename' | 'other';
  readonly schema?: string | undefined;
  readonly table: string;
  readonly newName?: string | undefined;
}

/** Parses a CREATE, ALTER or DROP statement. Returns undefined for any other statement. */
export function schemaChangeOf(sql: Uint8Array): SchemaChange | undefined {
  // The longest prefix is `CREATE TEMP TABLE IF NOT EXISTS temp.a AS`.
  const [verb, ...rest] = leadingTokens(sql, 10);
  if (verb !== 'CREATE' && verb !== 'ALTER' && verb !== 'DROP') return undefined;
  let schema = rest[0]?.startsWith('TEMP') ? rest.shift() && 'TEMP' : undefined;
  if (rest.shift() !== 'TABLE') return { action: 'other', table: '' };
  if (rest[0] === 'IF') rest.splice(0, rest.indexOf('EXISTS') + 1);
  if (rest[1] === '.') [schema] = rest.splice(0, 2);
  const [table = '', first, second, newName] = rest;
  if (verb === 'CREATE') return { action: first === 'AS' ? 'fill' : 'create', schema, table };
  if (verb === 'DROP') return { action: 'drop', schema, table };
  return { action: first === 'RENAME' && second === 'TO' ? 'rename' : 'other', table, newName };
}

/** Throws a `DqliteError` if the transaction must not commit in its current state. */
export type CommitCheck = () => void;

/** The ON DELETE actions that a child table is still owed. */
export interface PostponedActions {
  readonly child: string;
  readonly parent: string;
  /** The references that had no parent even before the drop, as a JSON array. */
  readonly spared: string;
  /** An insert into one of these tables means that the transaction restores the child rows. */
  readonly restoredBy: readonly string[];
  /** Once the actions have been applied to all rows, COMMIT only checks for orphans. */
  readonly isApplied?: boolean;
  /** Whether the client had confirmed the drop. See lost-rows.ts. */
  readonly isConfirmed?: boolean;
}

/** A table whose rows the drop of `parent` has deleted or changed. */
export interface AffectedTable {
  /** The name at that time, as the schema spelled it. */
  readonly table: string;
  readonly parent: string;
  /** All names that the table has had since, with the current one last. A copy may take any. */
  readonly names: readonly string[];
  /** The table's foreign keys through which the drop has reached it. */
  readonly keys: readonly { readonly parent: string; readonly from: readonly string[] }[];
  readonly hasDeletions: boolean;
  /** The checksums of the rows before the deletions, if the transaction may be restoring them. */
  readonly oldRows?: Uint32Array | undefined;
  /** Whether it has been read since, so that what it lacks may outlive it in a copy. */
  readonly wasRead?: true;
}

/** What ON DELETE actions have done, for the log and for the end of the transaction. */
export interface DropEffects {
  readonly reports: readonly DropReport[];
  /** Empty if the client had confirmed the drop. */
  readonly affected: readonly AffectedTable[];
}

/** A table that predates the transaction, and that the transaction has inserted into. */
export interface Fill {
  readonly table: string;
  /** The tables that had been read by the last insert, including those dropped since. */
  readonly read: readonly string[];
  /** The other tables that the inserts themselves selected from. */
  readonly selected: readonly string[];
}

/** A drop that becomes part of a rebuild if one of `copies` is renamed to `table`. */
export interface ProvisionalDrop {
  readonly table: string;
  readonly copies: readonly string[];
  /** `SchemaLog.depth` at the time of the drop. */
  readonly depth: number;
  readonly before: History;
}

/** A call that has bound a statement's parameter. */
export type Binding = readonly [
  method: `bind${'Integer' | 'Float' | 'Text' | 'Blob' | 'Null'}`,
  index: number,
  value?: bigint | number | Uint8Array,
];

/** A statement, with all that is needed to repeat it. */
export interface RecordedWrite {
  readonly sql: Uint8Array;
  readonly bindings: readonly Binding[];
  readonly bytes: number;
  readonly isControl: boolean;
  readonly hasFailed?: boolean;
  readonly settings: Connection['settings'];
  readonly counts: Counts;
  readonly seed: ReturnType<Connection['fixSeed']> | undefined;
  /** The part of the history before it that depends on queries and pragmas, which are not repeated. */
  readonly tables: Pick<History, 'copied' | 'read' | 'saved' | 'wantsKeys'>;
}

/** A transaction's changes so far. Tables go by their current names, in upper case. */
interface History {
  created: readonly string[];
  read: readonly string[];
  /** The tables that a statement has read without writing them, and so may have saved. */
  saved: readonly string[];
  /** The tables that had been read when a table in `created` was filled. */
  copied: readonly string[];
  fills: readonly Fill[];
  provisional: readonly ProvisionalDrop[];
  /** The writes since the first provisional drop, which is one of them. */
  writes: readonly RecordedWrite[];
  postponed: readonly PostponedActions[];
  /** Whether SQLite has counted a deferred violation while actions were postponed. */
  hasViolated: boolean;
  /** The references that had no parent before the first postponement, as a JSON array. */
  oldOrphans: string;
  /** The tables that have been dropped as if foreign keys were off. */
  exempt: readonly string[];
  checks: readonly CommitCheck[];
  reports: readonly DropReport[];
  /** The tables that unconfirmed drops have affected, unless they have been dropped unread. */
  affected: readonly AffectedTable[];
  /** The value of the transaction's last `PRAGMA foreign_keys`, which SQLite itself ignores. */
  wantsKeys: boolean | undefined;
}

/** Every transaction starts with a copy. V8 copies a literal much faster than a class instance. */
const emptyHistory: Readonly<History> = {
  created: [],
  read: [],
  saved: [],
  copied: [],
  fills: [],
  provisional: [],
  writes: [],
  postponed: [],
  hasViolated: false,
  oldOrphans: '[]',
  exempt: [],
  checks: [],
  reports: [],
  affected: [],
  wantsKeys: undefined,
};

function addReads(history: History, tables: readonly string[], written?: string): void {
  for (const table of tables) {
    if (!history.read.includes(table)) history.read = [...history.read, table];
    if (table === written) continue;
    if (!history.saved.includes(table)) history.saved = [...history.saved, table];
    if (history.affected.length === 0) continue;
    history.affected = history.affected.map((one) =>
      one.names.at(-1) === table ? { ...one, wasRead: true } : one,
    );
  }
}

/** The history of a connection's explicit transaction, which follows its savepoints. */
export class SchemaLog {
  history: History = { ...emptyHistory };
  /** The open savepoints, each with the history before it. BEGIN is an unnamed one. */
  readonly #savepoints: { readonly name: string | undefined; readonly history: History }[] = [];

  /** The number of open savepoints. */
  get depth(): number {
    return this.#savepoints.length;
  }

  /** Returns the number of savepoints around the one with this name, or -1 if it is not open. */
  depthOf(name: string | undefined): number {
    return this.#savepoints.findLastIndex((one) => one.name === name);
  }

  /** Forgets a drop, and all that has followed it. */
  returnTo({ before, depth }: ProvisionalDrop): void {
    this.history = { ...before };
    this.#savepoints.length = depth;
  }

  /**
   * @param isQuery whether the client has received the rows, which ROLLBACK TO cannot undo
   * @param written the table that the statement writes
   */
  addReads(tables: readonly string[], isQuery: boolean, written?: string): void {
    addReads(this.history, tables, written);
    if (isQuery) for (const { history } of this.#savepoints) addReads(history, tables, written);
  }

  /** Records a `PRAGMA foreign_keys`, which ROLLBACK TO does not undo. */
  setWantsKeys(isOn: boolean): void {
    for (const { history } of [this, ...this.#savepoints]) history.wantsKeys = isOn;
  }

  /** Records what a drop has done. */
  addEffects({ affected, reports }: DropEffects): void {
    const { history } = this;
    history.reports = [...history.reports, ...reports];
    history.affected = [...history.affected, ...affected];
  }

  /** Returns true if the statement would commit the open transaction. */
  commits(control: TransactionControl): boolean {
    if (control.action !== 'release') return control.action === 'commit';
    return this.depthOf(control.name) === 0;
  }

  /** Call this after a transaction control statement has succeeded. */
  after(control: TransactionControl, wasInTransaction: boolean): void {
    const name = 'name' in control ? control.name : undefined;
    if (!wasInTransaction) this.history = { ...emptyHistory };
    const open = this.#savepoints;
    const index = wasInTransaction ? this.depthOf(name) : 0;
    if (control.action === 'rollback-to') this.history = open[index]?.history ?? this.history;
    if (control.action !== 'savepoint' || !wasInTransaction) open.length = Math.max(index, 0);
    if (control.action !== 'release') open.push({ name, history: { ...this.history } });
  }
}
