import type { TransactionControl } from '../base/sql-kinds.ts';
import type { DatabaseSettingValues } from '../protocol/database-settings.ts';
import type { ParameterSink } from '../protocol/parameters.ts';
import { type PackedRows, type RowShape, storageClass } from '../protocol/row-writer.ts';
import type { Writer } from '../protocol/words.ts';
import type { Concurrent } from '../vfs/files/main-file.ts';
import type { PagedDatabase, SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import type { UncommittedPages } from '../vfs/versions/database-view.ts';
import type { TouchedPages } from '../vfs/versions/touched-pages.ts';
import type { Version } from '../vfs/versions/version.ts';
import type { ConnectionSession } from './connection-session.ts';
import type { Settings } from './connection-settings.ts';
import type { ReplaySeed } from './engines/host.ts';
import type { StatementFingerprint } from './statement-fingerprint.ts';
import type { TableRowid } from './table-rowid.ts';

export type { ReplaySeed, Settings };

/** The interface through which the rest of the server uses SQLite. All calls are synchronous. */
export interface Engine {
  /**
   * The build name and SQLite version, such as "sqlite-wasm 3.55.0", for `--version`, logs and
   * metrics.
   */
  readonly build: string;
  /**
   * Opens an SQL connection with the default settings (docs/reference/compatibility.md,
   * "Pragmas"). A shared connection has a larger page cache, and a `reader` cannot write.
   */
  connect(database: PagedDatabase, use?: ConnectionUse): Connection;
  /**
   * Returns the fields by which SQLite sorts the WITHOUT ROWID table that `sql` creates. They can
   * differ from the declared primary key: if the table declares several keys on the same columns,
   * SQLite builds only the first of them. Returns undefined if SQLite cannot parse the definition,
   * or if the table has rowids.
   * @throws DqliteError if the engine is out of memory
   */
  storedKeyOf(table: string, sql: string): readonly KeyField[] | undefined;
  /**
   * Returns the values that SQLite reads for columns that were added after a row was written, or
   * undefined if it cannot parse them. SQLite evaluates such defaults by rules of their own, and
   * converts numbers to text differently from release to release.
   * @param columns column declarations without a name, such as `TEXT DEFAULT 1.5`
   * @throws DqliteError if the engine is out of memory
   */
  defaultsOf(columns: readonly string[]): readonly DefaultValue[] | undefined;
  /** True once a call into the engine has thrown. Every later call throws `EngineBroken`. */
  readonly broken: boolean;
  /** The size of the engine's memory. It never shrinks. */
  readonly memoryBytes: number;
  /**
   * Releases the write locks and versions that the engine holds in the page store, without calling
   * into SQLite. Its connections and statements become unusable, and a new engine can take over the
   * page store.
   */
  discard(): void;
  /** Passes the large free blocks of the engine's memory to `release`, which may erase them. */
  releaseFreeMemory(release: (bytes: Uint8Array) => void): void;
}

/** One field of a key, as `PRAGMA index_xinfo` reports it. */
export interface KeyField {
  /** The column's index among all declared columns. */
  readonly column: number;
  /** The name of the collation, in lower case. */
  readonly collation: string;
  readonly isDescending: boolean;
}

/**
 * Thrown when the engine is unusable because an earlier call raised an exception inside SQLite. The
 * owner must call `discard`, create a new engine on the same page store, and end the sessions that
 * used the old one.
 */
export class EngineBroken extends Error {
  override readonly name = 'EngineBroken';
}

/** SQLite's storage classes, numbered as in `sqlite3_column_type`. */
export { storageClass };
export type StorageClass = (typeof storageClass)[keyof typeof storageClass];

/**
 * A `session` connection is owned by one session. A `reader` connection is shared by all sessions
 * of a database, for plain reads, and a `writer` for row changes outside transactions.
 */
export type ConnectionUse = 'session' | 'reader' | 'writer';

export type SqliteTransactionState = 'none' | 'read' | 'write';

export type ForeignKeyMode = DatabaseSettingValues['foreign-keys'];

export type { DropReport } from './connection-session.ts';

/** The values of `changes()`, `total_changes()` and `last_insert_rowid()`. */
export interface Counts {
  readonly changes: bigint;
  readonly totalChanges: bigint;
  readonly lastInsertRowid: bigint;
}

/**
 * An SQL connection to one replicated database. Calls that run SQL throw a `DqliteError` with
 * SQLite's extended result code and message.
 *
 * Writes and explicit transactions see the newest version of the database, even if Raft has not
 * committed it yet. Plain reads see the committed version.
 */
export interface Connection {
  readonly database: PagedDatabase;
  /**
   * True if no explicit transaction is open. Check this after every error, because some errors roll
   * back the transaction.
   */
  readonly autocommit: boolean;
  /** Returns `sqlite3_txn_state` for the main database, or the highest state of any database. */
  transactionState(of: 'main' | 'any'): SqliteTransactionState;
  /**
   * Asserts, between statements, that both SQLite and the VFS file are in the transaction state
   * that the caller expects.
   * @throws SessionBug
   */
  checkTransaction(expected: 'none' | 'local' | 'concurrent'): void;
  /** True if no transaction is open and no statement is partway through its rows. */
  readonly idle: boolean;
  /**
   * True once the client has changed the connection with a setting, a temporary table or ATTACH, so
   * that a plain read might return a different result on another connection. It is never reset.
   */
  readonly customized: boolean;
  /**
   * True once the client may have created temporary tables or attached databases. It is never
   * reset.
   */
  readonly hasTemporary: boolean;
  /**
   * All settings that the client has changed. The same array instance is returned until one of them
   * changes.
   */
  readonly settings: Settings;
  session: ConnectionSession;
  /** Reloads the planner's statistics before the next transaction. */
  expireStatistics(): void;
  /** True if `PRAGMA defer_foreign_keys` is on. The end of any transaction, even a read, resets it. */
  defersForeignKeys: boolean;
  /** The value of `PRAGMA busy_timeout`, which is 0 unless the client has set it. */
  readonly busyTimeoutMs: number;
  /** Applies these settings, leaving all others unchanged. */
  applySettings(settings: Settings): void;
  /**
   * The database's `foreign-keys` setting. Change it only outside a transaction. The client's own
   * `PRAGMA foreign_keys` takes precedence over the enforcement that it implies.
   */
  foreignKeyMode: ForeignKeyMode;
  /**
   * The `foreignKeyMode` with which a new connection changes rows as this one does. Undefined if the
   * client's settings or permissions make any other difference to a write.
   */
  readonly keysForSharedWrites: 'on' | 'off' | undefined;
  /**
   * Whether a double-quoted name that matches no column is read as a string, as it is on a new
   * connection. A change also applies to the statements that have been compiled. The client's own
   * `PRAGMA double_quoted_strings` takes precedence.
   */
  allowsQuotedStrings: boolean;
  /** Tells the transaction about queries that its replay leaves out. See `Statement.reads`. */
  noteQueried(tables: readonly string[]): void;
  /**
   * Captures the state that the client has built up on this connection. No transaction may be open.
   * @param skipsTemporary leaves out the temporary databases, and so works in any transaction
   */
  readState(skipsTemporary?: boolean): InSteps<ConnectionState>;
  /**
   * Returns false if the first statement of `sql` does the same without the temporary databases,
   * provided that it is not `connectionBound`.
   */
  mayUseTemporary(sql: Uint8Array): boolean;
  /**
   * Copies the pages of the main database that the open transaction has changed. Returns undefined if
   * there are more than `maxPages`. No statement may be running.
   */
  uncommittedPages(maxPages: number): UncommittedPages | undefined;
  /** Applies state captured from another connection. */
  writeState(state: ConnectionState): InSteps<void>;
  /** True if the state has changed since `writeState`, or since the connection was opened. */
  readonly stateChanged: boolean;
  /**
   * Freezes the time and seeds the random number generator for all connections of the engine, so
   * that a statement can be replayed with the same values. Uses `seed` if given, creates one
   * otherwise, and returns it. Call `releaseSeed` before another session runs.
   */
  fixSeed(seed?: ReplaySeed): ReplaySeed;
  releaseSeed(): void;
  /**
   * The client's name if it has read-only access, or undefined if it may write. While this is set,
   * statements that SQLite does not consider read-only fail to compile. As a second line of
   * defense, the VFS denies the write lock.
   */
  readOnlyFor: string | undefined;
  /** True if the client may have enabled `writable_schema`. */
  readonly ignoresSchemaErrors: boolean;
  /** True if the client has enabled `PRAGMA query_only`. */
  readonly isQueryOnly: boolean;
  /**
   * Checks that the client may write. Call this before running a write.
   * @throws DqliteError `mayOnlyRead`
   */
  checkWrites(): void;
  /**
   * True if this connection has an open write transaction, and therefore holds the database's write
   * lock.
   */
  readonly writing: boolean;
  /**
   * Compiles the statement that starts at byte `offset` of `sql`. For multi-statement SQL, call
   * this with offset 0 first and then with each `tail`, without modifying the bytes in between.
   * @param isRest true if `sql` is the end of a text whose first statement has been compiled
   */
  prepare(sql: Uint8Array, offset?: number, isRest?: boolean): Prepared;
  /** Like `prepare`, but gives up and returns undefined if that would block the thread for long. */
  prepareBriefly(sql: Uint8Array, offset?: number): Prepared | undefined;
  /**
   * Makes SQLite reload the schema if it differs from that of the newest database version. SQLite
   * does this automatically when it runs a statement, so this is only needed before preparing a
   * statement that will not run, for example to describe its columns.
   */
  catchUp(): void;
  /** Returns `sqlite3_last_insert_rowid`, which statements that insert nothing leave unchanged. */
  lastInsertRowid(): bigint;
  /** Returns the values of `changes()`, `total_changes()` and `last_insert_rowid()`. */
  counts(): Counts;
  /**
   * Overwrites the counters, after another connection has run a statement on behalf of this one.
   */
  setCounts(counts: Counts): void;
  /** The snapshot of the open transaction, or undefined if there is none. */
  readonly version: Version | undefined;
  /**
   * Starts recording in `touched` every page that SQLite reads or writes, including pages that it
   * had already cached. No transaction may be open.
   */
  trackPages(touched: TouchedPages | undefined): void;
  /**
   * The pages recorded since `trackPages` was called, or undefined if pages are not being tracked.
   */
  readonly touched: TouchedPages | undefined;
  /**
   * The open concurrent transaction, if any. It and the next three methods, which begin, rebase and
   * end such a transaction, are documented in `MainFile`.
   */
  readonly concurrent: Concurrent | undefined;
  beginConcurrent(): void;
  continueOnHead(): void;
  endConcurrent(): void;
  /**
   * Calls `begin`, and gives the transaction that it opens `version` as its snapshot. The caller
   * must keep that version pinned.
   */
  startOn<Result>(version: Version, begin: () => Result): Result;
  /** True if a COMMIT would currently fail because of a deferred foreign key violation. */
  readonly violatesForeignKeys: boolean;
  /** Looks up how a table's rows get their rowids. See `tableRowid`. */
  rowidOf(table: string): TableRowid | undefined;
  /** See `reservableTable`. */
  reservableTable(table: string): ReservableTable | undefined;
  /** Compiles or runs the server's own SQL, whose use of tables does not count as the client's. */
  untracked<Result>(run: () => Result): Result;
  /** Reports every write that SQLite compiles during `compile`, including those of triggers. */
  watchWrites<Result>(watcher: WriteWatcher, compile: () => Result): Result;
  /** Returns the result of `sqlite3_changes64`. */
  changes(): bigint;
  /**
   * Dequeues the oldest transaction that SQLite has committed on this connection and that has yet
   * to be proposed to Raft. A single step can commit several (`PRAGMA optimize` does), so call this
   * until it returns undefined, even after an error or an engine failure.
   */
  takeCaptured(): SpeculativeTransaction | undefined;
  /**
   * Returns the newest version that this connection has read since the last call, or 0. The
   * response to the client must wait until that version is committed.
   */
  takeDependency(): number;
  /**
   * Set this before each statement that can move to an SQL thread. While it is true, a large value
   * fails with SQLITE_TOOBIG, and the progress handler can stop SQLite in the middle of a VM step.
   */
  confined: boolean;
  /**
   * A stop in the middle of a VM step makes SQLite roll back the transaction, even for a read.
   * Returns the snapshot that it had then, if any, which the caller must unpin. Call this before
   * `confined` is next set.
   */
  takeLostSnapshot(): Version | undefined;
  /**
   * While true, a statement that needs a page from disk fails with SQLITE_INTERRUPT, and
   * `takeFaultedSlot` identifies the page. While false, the thread blocks on the disk read.
   */
  interruptsOnPageFault: boolean;
  /**
   * If the last statement was interrupted because a page was not in memory, returns that page's
   * slot in the page store and clears the record. Otherwise returns 0.
   */
  takeFaultedSlot(): number;
  /**
   * Installs `shouldStop` as the progress handler, which is called as `WorkMeter` decides. If it
   * returns true, the statement fails with SQLITE_INTERRUPT (9, "interrupted"), and if the
   * statement is a write, SQLite rolls back the whole transaction. `shouldStop` must not throw.
   */
  onProgress(shouldStop: StopCheck | undefined): void;
  /** Set once an SQL thread keeps a connection for the same session. See `ForeignCodeKind`. */
  hasExtensionState: boolean;
  /**
   * Resets the statements and blob handles that foreign code has left running after an error. With
   * `transaction`, also rolls back. Removes the progress handler.
   */
  abandon(what: 'statement' | 'transaction'): void;
  /** Makes the next transaction read every page again. */
  dropPageCache(): void;
  /** Frees the page cache of an idle connection, and returns the memory that its schema uses. */
  shrink(): number;
  /** False once the connection has compiled a statement that may leave a trace in it. */
  isPristine: boolean;
  /** The caches whose statements outlast a session. */
  caches: readonly StatementKeeper[];
  /** Returns true if a session with these settings could not tell the connection from a new one. */
  isReusable(settings?: Settings): boolean;
  /** Returns the approximate memory that the connection uses. */
  memoryBytes(): number;
  /** Lets go of the session, and frees its statements except for those in `caches`. */
  recycle(): void;
  /** Rolls back any open transaction, and frees the connection and its statements. Never throws. */
  close(): void;
}

/** A cache of one connection's compiled statements. */
export interface StatementKeeper {
  has(statement: Statement): boolean;
  /** Finalizes all statements. */
  clear(): void;
}

/** A table in which an explicit, unused rowid has the same effect as one that SQLite chooses. */
export interface ReservableTable {
  /** The name as it is stored in the schema. */
  readonly name: string;
  readonly rootPage: number;
  /** The root page of `sqlite_sequence`, if the table uses AUTOINCREMENT. */
  readonly sequenceRootPage: number | undefined;
  /** The columns that an INSERT without a column list fills. */
  readonly columns: readonly string[];
  /** All names that refer to the rowid, as `foldedName` returns them. */
  readonly rowidNames: readonly string[];
  /** One of `rowidNames`, quoted. */
  readonly rowid: string;
  /** True if a constraint of the table may have an ON CONFLICT clause. */
  readonly resolvesConflicts: boolean;
}

/** Called for each INSERT with its table, and for each column that an UPDATE sets. */
export type WriteWatcher = (table: string, column: string | undefined) => void;

/**
 * Returns true if the running statement must stop.
 * @param beforeLongStep true if SQLite may be about to run for milliseconds without checking again
 */
export type StopCheck = (beforeLongStep?: boolean) => boolean;

/**
 * The contents of a temporary database, either `temp` (which holds the temporary tables) or an
 * attached one.
 */
export interface TemporaryDatabase {
  readonly name: string;
  /** See `Attachments.isMemory`. */
  readonly isMemory: boolean;
  /** The value of `PRAGMA schema_version`, which copying the pages changes. */
  readonly schemaVersion: number;
  /** All pages in order, in shared memory. */
  readonly pages: Uint8Array;
}

/**
 * The state that a client has built up on its SQL connection. Any connection with the same state
 * runs statements identically.
 */
export interface ConnectionState {
  /**
   * True if the client has changed the connection in a way that can affect reads. See
   * `Connection.customized`.
   */
  readonly customized: boolean;
  readonly settings: Settings;
  readonly foreignKeyMode: ForeignKeyMode;
  readonly allowsQuotedStrings: boolean;
  readonly temporary: readonly TemporaryDatabase[];
}

/** Work that is done incrementally, so that other sessions can run between its steps. */
export type InSteps<Result> = Generator<undefined, Result, undefined>;

/** The description of a statement that was compiled on a different connection. */
export interface StatementDetails {
  /** These fields have the same meaning as in `Statement`. */
  readonly readOnly: boolean;
  readonly explains: boolean;
  readonly connectionBound: boolean;
  readonly analyzes: boolean;
  readonly writesTemporaryOnly?: boolean;
  readonly reads?: readonly string[] | undefined;
  readonly fingerprint: StatementFingerprint;
  readonly parameterNames: readonly (string | undefined)[];
  readonly columns: readonly {
    readonly name: string;
    readonly declaredType: string | undefined;
  }[];
}

/** The work that SQLite counts for a statement (`sqlite3_stmt_status`). */
export interface Work {
  fullScanSteps: number;
  sorts: number;
  autoIndexRows: number;
  vmSteps: number;
}

export interface Prepared {
  /**
   * The compiled statement, or undefined if the remaining SQL consists only of whitespace and
   * comments.
   */
  readonly statement: Statement | undefined;
  /** The offset of the first byte after the statement. */
  readonly tail: number;
}

/**
 * A compiled statement. Column values are valid from when `step` returns true until it is called
 * again.
 */
export interface Statement extends ParameterSink {
  /** How many runs in a row have been too long for the main thread. The executor counts them. */
  overruns?: number;
  /** Likewise, how many have reached foreign code. */
  foreignStops?: number;
  /** For a write, whether it has run outside a transaction, and its key on the shared connection. */
  hasRun?: boolean;
  sharedText?: string | undefined;
  /** The memory that the compiled statement uses. */
  readonly memoryBytes: number;
  /** The SQL text, without parameter values. The caller must not modify it. */
  readonly sql: Uint8Array;
  /** The normalized statement, which is computed on first use. */
  readonly fingerprint: StatementFingerprint;
  readonly parameterCount: number;
  /** True for an EXPLAIN statement. */
  readonly explains: boolean;
  readonly columnCount: number;
  /**
   * The result of `sqlite3_stmt_readonly`. This is also true for COMMIT and a plain BEGIN, but not
   * for BEGIN IMMEDIATE.
   */
  readonly readOnly: boolean;
  /**
   * True if the result depends on the SQL connection, for example through `changes()` or
   * `pragma_data_version`. This can become true on the first step, if SQLite recompiles the
   * statement after a view has changed.
   */
  readonly connectionBound: boolean;
  /** True if the statement reads a virtual table that exposes the connection's state. */
  readonly introspects?: boolean;
  /** True for transaction control statements, such as BEGIN, COMMIT, ROLLBACK and SAVEPOINT. */
  readonly controls: boolean;
  /** The statement's effect on the transaction or on a savepoint, if any. */
  readonly control?: TransactionControl | undefined;
  /** True for INSERT, REPLACE, UPDATE and DELETE. */
  readonly changesRows: boolean;
  /**
   * True if the statement may return a different result when rerun on the same data, because it
   * uses the clock or random numbers.
   */
  readonly volatile: boolean;
  /**
   * True if the statement may collect statistics for the query planner (ANALYZE,
   * `PRAGMA optimize`).
   */
  readonly analyzes: boolean;
  /**
   * True if the statement sets a value and its result row, if any, merely echoes it, as with
   * `PRAGMA busy_timeout = 5000`.
   */
  readonly confirms: boolean;
  /**
   * True if the statement is replayed along with its transaction. This is false for ATTACH and
   * DETACH, which a rollback does not undo, and for statements that only report connection state.
   */
  readonly repeats: boolean;
  /** True if the statement writes only to temporary or attached databases. */
  readonly writesTemporaryOnly?: boolean;
  /** True if the statement, or a trigger that it may fire, inserts rows. */
  readonly inserts?: boolean;
  /** The first table that the statement refers to, decoded as Latin-1. */
  readonly table?: string | undefined;
  /** The tables that the statement selects rows from. See `tablesRead`. */
  readonly reads?: readonly string[];
  /** True if `PRAGMA count_changes` may give it a column when SQLite recompiles it. */
  readonly mayGainColumn?: boolean;
  /** The tables that its plan adds to `ConnectionSession.plannedTables`. */
  readonly plannedTables?: readonly string[];
  /** Overwrites `work` with the work done since the last call, if SQLite has run the statement. */
  takeWork(work: Work): void;
  clearBindings(): void;
  /**
   * Advances to the next row. Returns true if there is one, and false when the statement is done.
   */
  step(): boolean;
  /**
   * Resets the statement so that it can run again, keeping its bindings. Does not rethrow the error
   * from the last run.
   * @param discards outside a transaction, rolls back an unfinished write instead of committing it
   */
  reset(discards?: boolean): void;
  finalize(): void;
  /** Returns the name of a result column. Column indexes start at 0. */
  columnName(column: number): Uint8Array;
  /**
   * Returns a table column's declared type. The result is undefined for an expression, and in some
   * builds of SQLite it is always undefined.
   */
  columnDeclaredType(column: number): string | undefined;
  /**
   * The names and declared types of the columns. This is a new object after SQLite recompiles the
   * statement.
   */
  readonly shape: RowShape;
  /** Steps the statement and appends the rows to a message. See `RowSource`. */
  packRows(shape: RowShape, onRow: boolean, limitBytes: number, to: Writer): PackedRows;
  columnType(column: number): StorageClass;
  columnInteger(column: number): bigint;
  columnFloat(column: number): number;
  /**
   * Returns the bytes of a TEXT or BLOB value. They point into the engine's memory, so copy them
   * before the next call into the engine.
   */
  columnBytes(column: number): Uint8Array;
}

/**
 * Returns whether running a statement can write. An EXPLAIN never writes, but needs a special case
 * because SQLite reports the read-only flag of the statement being explained.
 */
export function isWrite({ explains, readOnly }: Pick<Statement, 'explains' | 'readOnly'>): boolean {
  return !readOnly && !explains;
}

/** Like `isWrite`, but also true for `PRAGMA optimize`, which decides only while it runs. */
export function mayWrite({
  analyzes,
  explains,
  readOnly,
}: Pick<Statement, 'analyzes' | 'explains' | 'readOnly'>): boolean {
  return (!readOnly || analyzes) && !explains;
}

/** A column's default. Text is given as bytes, because it need not be valid UTF-8. */
export type DefaultValue = null | bigint | number | Uint8Array | { readonly text: Uint8Array };
