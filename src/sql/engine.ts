import type { ParameterSink } from '../protocol/parameters.ts';
import { type PackedRows, type RowShape, storageClass } from '../protocol/row-writer.ts';
import type { Writer } from '../protocol/words.ts';
import type { Concurrent } from '../vfs/files/main-file.ts';
import type { PagedDatabase, SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import type { TouchedPages } from '../vfs/versions/touched-pages.ts';
import type { Version } from '../vfs/versions/version.ts';
import type { Settings } from './connection-settings.ts';
import type { ReplaySeed } from './engines/host.ts';
import type { TableRowid } from './table-rowid.ts';

export type { ReplaySeed, Settings };

/** SQLite: the interface through which the rest of the server uses it. All calls are synchronous. */
export interface Engine {
  /** The name of the build and the version of SQLite, for `--version`, logs and metrics: "sqlite-wasm 3.55.0". */
  readonly build: string;
  /**
   * Opens an SQL connection with the default settings (docs/configuration.md, "Connection defaults").
   * A connection for a `reader` has a larger page cache and cannot write.
   */
  connect(database: PagedDatabase, use?: ConnectionUse): Connection;
  /**
   * The fields by which SQLite sorts a table WITHOUT ROWID with this definition. They can differ from the declared key: of several keys with
   * the same columns, SQLite builds only the first. Returns undefined if SQLite cannot read the definition, or if the table has rowids.
   * @throws DqliteError if the engine has no memory left
   */
  storedKeyOf(table: string, sql: string): readonly KeyField[] | undefined;
  /** A call into the engine ended with an exception. Every later call throws `EngineBroken`. */
  readonly broken: boolean;
  /** The size of the engine's memory. It never shrinks. */
  readonly memoryBytes: number;
  /**
   * Releases the write locks and versions that the engine holds in the page store, without a call into SQLite. Its SQL
   * connections and statements cannot be used any more. A new engine can take over the same page store.
   */
  discard(): void;
}

/** One field of a key, as `PRAGMA index_xinfo` reports it. */
export interface KeyField {
  /** The position among all declared columns. */
  readonly column: number;
  /** In lower case. */
  readonly collation: string;
  readonly isDescending: boolean;
}

/**
 * The engine cannot be used any more, because an earlier call ended with an exception inside SQLite. The owner calls
 * `discard`, creates a new engine with the same page store, and ends the sessions that used the old engine.
 */
export class EngineBroken extends Error {
  override readonly name = 'EngineBroken';
}

/** SQLite's storage classes, with the numbers of `sqlite3_column_type`. */
export { storageClass };
export type StorageClass = (typeof storageClass)[keyof typeof storageClass];

/** The purpose of an SQL connection. `session`: one session owns it. `reader`: all sessions of a database share it, for plain reads. */
export type ConnectionUse = 'session' | 'reader';

export type SqliteTransactionState = 'none' | 'read' | 'write';

/** What `changes()`, `total_changes()` and `last_insert_rowid()` return. */
export interface Counts {
  readonly changes: bigint;
  readonly totalChanges: bigint;
  readonly lastInsertRowid: bigint;
}

/**
 * An SQL connection to one replicated database. Calls that run SQL throw a `DqliteError` with SQLite's extended result code
 * and message.
 *
 * Statements that write, and explicit transactions, see the head of the database. Plain reads see the committed version.
 */
export interface Connection {
  readonly database: PagedDatabase;
  /** No explicit transaction is open. Some errors roll back the transaction: check this after every error. */
  readonly autocommit: boolean;
  /** `sqlite3_txn_state`, of the main database or the highest of all databases. */
  transactionState(of: 'main' | 'any'): SqliteTransactionState;
  /**
   * Checks between two statements that SQLite and the file agree with the caller about the open transaction.
   * @throws SessionBug
   */
  checkTransaction(expected: 'none' | 'local' | 'concurrent'): void;
  /** No transaction is open, and no statement is between two rows. */
  readonly idle: boolean;
  /**
   * A client has changed the connection with a setting, a temporary table or ATTACH, so that a plain read may have another
   * answer on other connections. Never becomes false again.
   */
  readonly customized: boolean;
  /** A client may have made temporary tables or attached databases. Never becomes false again. */
  readonly hasTemporary: boolean;
  /** All settings that a client has made. The same array until one changes. */
  readonly settings: Settings;
  /** Makes these settings, and keeps the others. */
  applySettings(settings: Settings): void;
  /** Tables that were dropped without the actions of foreign keys: see table-rebuild.ts. The caller removes them. */
  readonly rebuiltTables: string[];
  /** What the client has made of the connection. No transaction may be open. */
  readState(): InSteps<ConnectionState>;
  /** Gives the connection the state of another one. */
  writeState(state: ConnectionState): InSteps<void>;
  /** The state has changed since `writeState`, or since the connection was opened. */
  readonly stateChanged: boolean;
  /**
   * All connections of the engine see this time and these random numbers from now on, or new ones that can be repeated.
   * Returns them. Call `releaseSeed` before another session runs.
   */
  fixSeed(seed?: ReplaySeed): ReplaySeed;
  releaseSeed(): void;
  /**
   * The name of a client that may only read the database. Statements that SQLite does not call read-only are not compiled,
   * and the file takes no write lock, whatever a statement does. Undefined: the client may write.
   */
  readOnlyFor: string | undefined;
  /** The client has switched on `PRAGMA query_only`. */
  readonly isQueryOnly: boolean;
  /** Call it before a statement that writes. @throws DqliteError `mayOnlyRead` */
  checkWrites(): void;
  /** This connection has an open write transaction, and so holds the write lock of the database. */
  readonly writing: boolean;
  /**
   * Compiles the first statement of `sql` from byte `offset` on. For an SQL text with several statements, call it with offset
   * 0 first and then with each `tail`. Do not change the bytes between these calls.
   */
  prepare(sql: Uint8Array, offset?: number): Prepared;
  /** Like `prepare`, but gives up and returns undefined if that would block the thread for long. */
  prepareBriefly(sql: Uint8Array, offset?: number): Prepared | undefined;
  /**
   * Makes SQLite read the schema again if the head has another one. SQLite does so by itself when it runs a statement. Call
   * this before `prepare` when a statement is only compiled, for example to describe its columns.
   */
  catchUp(): void;
  /** `sqlite3_last_insert_rowid`. Statements that insert nothing do not change it. */
  lastInsertRowid(): bigint;
  /** What SQL functions tell of earlier statements. */
  counts(): Counts;
  /** Another connection has run a statement for this one: takes over its counts. */
  setCounts(counts: Counts): void;
  /** The version that the open transaction sees. Undefined: none is open. */
  readonly version: Version | undefined;
  /** Adds each page that SQLite reads or writes from now on to `touched`, also those that its cache would have had. No transaction may be open. */
  notePages(touched: TouchedPages | undefined): void;
  /** See `notePages`. */
  readonly touched: TouchedPages | undefined;
  /** See `MainFile` for these four. */
  readonly concurrent: Concurrent | undefined;
  beginConcurrent(): void;
  continueOnHead(): void;
  endConcurrent(): void;
  /** A COMMIT would fail now, because of a deferred foreign key. */
  readonly violatesForeignKeys: boolean;
  /** See `tableRowid`. */
  rowidOf(table: string): TableRowid | undefined;
  /** `sqlite3_changes64`. */
  changes(): bigint;
  /**
   * Returns and removes the oldest speculative transaction that this connection has committed. One step can commit several
   * (`PRAGMA optimize`): call this until it returns undefined, also after an error and after the engine broke.
   */
  takeCaptured(): SpeculativeTransaction | undefined;
  /**
   * The newest version that this connection has read since the last call, or 0. The answer to the client must wait until
   * that version is committed.
   */
  takeDependency(): number;
  /**
   * While true, SQL functions take only short arguments and patterns, so that each step of a statement is short. Others fail
   * with 18 ("string or blob too big") or "LIKE or GLOB pattern too complex".
   */
  confined: boolean;
  /**
   * While true, a statement that needs a page from the disk fails with SQLITE_INTERRUPT, and `takeAbsentSlot` names the page. Otherwise the
   * thread waits for the disk.
   */
  leavesForPages: boolean;
  /** The slot of the page that has interrupted the last statement, or 0. The next call returns 0. */
  takeAbsentSlot(): number;
  /**
   * Calls `shouldStop` regularly while a statement runs: every thousand steps of SQLite's virtual machine. When it returns
   * true, the statement fails with SQLITE_INTERRUPT (9, "interrupted"). If the statement writes, SQLite rolls back the whole
   * transaction. `shouldStop` must not throw.
   */
  onProgress(shouldStop: StopCheck | undefined): void;
  /** Rolls back the open transaction and frees the connection and its statements. Never throws. */
  close(): void;
}

/**
 * Tells whether the running statement has to stop.
 * @param beforeLongStep an added SQL function is about to work for milliseconds without asking again
 */
export type StopCheck = (beforeLongStep?: boolean) => boolean;

/** The content of a temporary database: that of temporary tables, which is named `temp`, or an attached one. */
export interface TemporaryDatabase {
  readonly name: string;
  /** All pages in order, in shared memory. */
  readonly pages: Uint8Array;
}

/** What a client has made of its SQL connection. Another connection with the same state runs statements as this one does. */
export interface ConnectionState {
  /** See `Connection.customized`. */
  readonly customized: boolean;
  readonly settings: Settings;
  readonly temporary: readonly TemporaryDatabase[];
}

/** Work in steps. Other sessions may run between two steps. */
export type InSteps<Result> = Generator<undefined, Result, undefined>;

/** What one connection knows of a statement that another one has compiled. */
export interface StatementDetails {
  /** See `Statement`. */
  readonly readOnly: boolean;
  readonly explains: boolean;
  readonly connectionBound: boolean;
  readonly analyzes: boolean;
  readonly parameterNames: readonly (string | undefined)[];
  readonly columns: readonly {
    readonly name: string;
    readonly declaredType: string | undefined;
  }[];
}

export interface Prepared {
  /** Undefined when the rest of the SQL text holds only blanks and comments. */
  readonly statement: Statement | undefined;
  /** The offset of the first byte behind the statement. */
  readonly tail: number;
}

/** A compiled statement. The values of columns are valid after `step` has returned true, until the next call. */
export interface Statement extends ParameterSink {
  /** The memory that the compiled statement uses. */
  readonly memoryBytes: number;
  /** The SQL text, without the values of parameters. Do not change it. */
  readonly sql: Uint8Array;
  readonly parameterCount: number;
  /** The name of a parameter, with the character before it: `:id`, `?2`. Undefined for `?`. The first one has the index 1. */
  parameterName(index: number): string | undefined;
  /** An EXPLAIN. */
  readonly explains: boolean;
  readonly columnCount: number;
  /** `sqlite3_stmt_readonly`. Also true for COMMIT and a plain BEGIN, but not for BEGIN IMMEDIATE. */
  readonly readOnly: boolean;
  /**
   * The result depends on the SQL connection, for example through `changes()` or `pragma_data_version`. May become true at
   * the first step, when SQLite compiles the statement again and a view has changed.
   */
  readonly connectionBound: boolean;
  /** BEGIN, COMMIT, ROLLBACK, SAVEPOINT and their like. */
  readonly controls: boolean;
  /** One step of SQLite's virtual machine can take long, so that nothing can stop the statement there. */
  readonly hasLongSteps: boolean;
  /** The statement can have another result when it runs again on the same version. */
  readonly volatile: boolean;
  /** The statement may collect statistics for the query planner (ANALYZE, `PRAGMA optimize`). */
  readonly analyzes: boolean;
  /** The statement sets a value, and its row (if it has one) only repeats that value: `PRAGMA busy_timeout = 5000`. */
  readonly confirms: boolean;
  /**
   * The statement runs again when its transaction does. Not so ATTACH and DETACH, which no rollback undoes, and statements that
   * only show the connection.
   */
  readonly repeats: boolean;
  /** The statement writes, but only to temporary or attached databases. */
  readonly writesTemporaryOnly?: boolean;
  /** The first table that the statement names, one character for each byte. */
  readonly table?: string | undefined;
  clearBindings(): void;
  /** Runs the statement up to the next row. Returns true when there is a row, and false at the end. */
  step(): boolean;
  /** Prepares the statement to run again. Keeps the bound values. Does not throw the error of the last run again. */
  reset(): void;
  finalize(): void;
  /** The first column has the number 0. */
  columnName(column: number): Uint8Array;
  /** The type in the CREATE TABLE statement of a plain column. Undefined for expressions, and in some builds of SQLite. */
  columnDeclaredType(column: number): string | undefined;
  /** The names and declared types of the columns. Another object after SQLite has compiled the statement again. */
  readonly shape: RowShape;
  /** Makes steps and appends their rows to a message: see `RowSource`. */
  packRows(shape: RowShape, onRow: boolean, limitBytes: number, to: Writer): PackedRows;
  columnType(column: number): StorageClass;
  columnInteger(column: number): bigint;
  columnFloat(column: number): number;
  /** The bytes of a text or a blob. They lie in the engine's memory: copy them before the next call into the engine. */
  columnBytes(column: number): Uint8Array;
}

/** Whether running a statement can write. SQLite calls an EXPLAIN read-only only if the explained statement is. */
export function isWrite({ explains, readOnly }: Pick<Statement, 'explains' | 'readOnly'>): boolean {
  return !readOnly && !explains;
}
