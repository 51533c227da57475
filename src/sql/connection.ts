import { assertSession } from '../base/assert.ts';
import { DqliteError } from '../base/errors.ts';
import { replacedPragma } from '../base/missing-sql.ts';
import { endOfBeginConcurrent, firstKeyword, leadingTokens, pragmaOf } from '../base/sql-kinds.ts';
import { quotedName } from '../base/sql-names.ts';
import { isOn, switchKeysPragma } from '../base/sql-pragmas.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { Concurrent, MainFile } from '../vfs/files/main-file.ts';
import type { PagedDatabase, SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import type { PragmaResult } from '../vfs/files/vfs.ts';
import type { UncommittedPages } from '../vfs/versions/database-view.ts';
import { TouchedPages } from '../vfs/versions/touched-pages.ts';
import type { Version } from '../vfs/versions/version.ts';
import { Attachments } from './attachments.ts';
import type { PragmaCall } from './authorizer.ts';
import { Confinement } from './confinement.ts';
import {
  corruptionError,
  endlessSchema,
  expandsTooMuch,
  limitError,
  outOfMemory,
} from './connection-errors.ts';
import { ConnectionRecycler } from './connection-recycler.ts';
import type { ConnectionSession } from './connection-session.ts';
import type { Settings } from './connection-settings.ts';
import { applySettings, mayUseTemporary, readState, writeState } from './connection-state.ts';
import { ConnectionUses } from './connection-uses.ts';
import {
  type EmulatedPragma,
  emulatedRow,
  emulatePragma,
  markForDeletion,
} from './emulated-pragmas.ts';
import type {
  ConnectionState,
  Counts,
  ForeignKeyMode,
  InSteps,
  Prepared,
  ReservableTable,
  SqliteTransactionState,
  Statement,
  StatementKeeper,
  StopCheck,
  WriteWatcher,
} from './engine.ts';
import { briefAllocations, maxAllocations } from './engines/compile-budget.ts';
import type {
  AddedStatement,
  ConnectionRecorder,
  CoreConnection,
  FailurePhase,
  SqliteCore,
} from './engines/core.ts';
import type { ReplaySeed } from './engines/host.ts';
import { LoadedSchemas } from './engines/loaded-schemas.ts';
import { enforceForeignKeys, withoutForeignKeys } from './foreign-keys.ts';
import { endHiddenStatements, isLikePragma } from './like-pragma.ts';
import { runOwn, type SqlValue } from './own-sql.ts';
import {
  applyQuotingRule,
  quotingPragma,
  readsQuotedStrings,
  withQuotingAdvice,
  withStoredStrings,
} from './quoted-strings.ts';
import { isRecording, runRecorded } from './rebuild/provisional-drops.ts';
import { SchemaLog } from './rebuild/schema-log.ts';
import { reservableTable } from './reservable-table.ts';
import { ServerStatement } from './server-statement.ts';
import { needsThread, needsThreadError, unlessForeign } from './sqlite-failures.ts';
import { SqliteStatement } from './sqlite-statement.ts';
import { releaseLeftoverSnapshot } from './stale-state.ts';
import { isTraceless } from './statement-cache.ts';
import { excessIn, isBlankFrom } from './statement-text.ts';
import type { TableRowid } from './table-rowid.ts';
import { tableRowid } from './table-rowid.ts';
import { uncommittedPages } from './uncommitted-pages.ts';

interface CompiledText {
  /** The `sqlite3_stmt *`, 0 if the text held no statement, or -1 if compilation failed. */
  readonly pointer: number;
  /** The offset just past the statement. */
  readonly tail: number;
}

/** Wraps an SQL connection: a `sqlite3 *` and its main file. */
export class SqliteConnection implements CoreConnection {
  readonly core: SqliteCore;
  readonly file: MainFile;
  readonly pointer: number;
  readonly uses = new ConnectionUses(() => !this.autocommit);
  readonly schemas: LoadedSchemas;
  readonly attachments: Attachments = new Attachments(this);
  readonly confinement: Confinement = new Confinement(this);
  readonly schemaLog = new SchemaLog();
  readonly statements = new Set<Statement>();
  recorder: ConnectionRecorder | undefined;
  shouldStop: StopCheck | undefined;
  deniesSelects = false;
  hasExtensionState = false;
  isPristine = true;
  caches: readonly StatementKeeper[] = [];
  readonly #recycler = new ConnectionRecycler(this);
  /** The first pragma that SQLite compiled for the current statement, if the server emulates it. */
  #emulated: EmulatedPragma | undefined;
  /** The value of `session.statisticsEpoch` when SQLite last loaded the schema. */
  #statisticsEpoch: number | undefined = 0;
  /** The schema cookie of the newest database version at the time SQLite last loaded the schema. */
  #schemaCookie: number;
  #hasPartialSchema = false;
  #allocations = maxAllocations;
  #readOnlyFor: string | undefined;
  #foreignKeyMode: ForeignKeyMode = 'auto';
  #allowsQuotedStrings = true;
  #closed = false;

  constructor(core: SqliteCore, file: MainFile, pointer: number) {
    this.core = core;
    this.file = file;
    this.pointer = pointer;
    this.schemas = new LoadedSchemas(core.build.memory, pointer);
    this.#schemaCookie = file.database.schemaCookie;
    file.isLockedOut = () => this.session.isLockedOut?.() === true;
  }

  get session(): ConnectionSession {
    return this.uses.session;
  }

  set session(session: ConnectionSession) {
    this.uses.session = session;
  }

  get database(): PagedDatabase {
    return this.file.database;
  }

  get autocommit(): boolean {
    return this.core.build.api.sqlite3_get_autocommit(this.pointer) !== 0;
  }

  transactionState(of: 'main' | 'any'): SqliteTransactionState {
    return this.core.transactionState(this.pointer, of);
  }

  checkTransaction(expected: 'none' | 'local' | 'concurrent'): void {
    const { file } = this;
    assertSession(
      this.autocommit === (expected === 'none'),
      'SQLite agrees that a transaction is open',
    );
    assertSession(
      file.isConcurrent === (expected === 'concurrent'),
      'the file agrees that it is concurrent',
    );
    if (expected === 'none') {
      assertSession(
        this.transactionState('any') === 'none' && file.idle,
        'no snapshot outlives its transaction',
      );
    } else {
      const isWriting = this.transactionState('main') === 'write';
      assertSession(
        isWriting === (file.transaction !== undefined),
        'SQLite and the file agree about writing',
      );
    }
  }

  get idle(): boolean {
    return this.file.idle;
  }

  get customized(): boolean {
    return this.uses.customized;
  }

  get defersForeignKeys(): boolean {
    return this.settings.length > 0 && this.uses.settings.get('defer_foreign_keys') !== undefined;
  }

  set defersForeignKeys(isOn: boolean) {
    if (isOn !== this.defersForeignKeys)
      this.applySettings([`PRAGMA defer_foreign_keys='${isOn}'`]);
  }

  get hasTemporary(): boolean {
    return this.uses.hasTemporary;
  }

  get settings(): Settings {
    const { settings } = this.uses;
    const mayDefer = settings.all.length > 0 && settings.get('defer_foreign_keys') !== undefined;
    // Stop tracking `defer_foreign_keys` if it is no longer set. SQLite turns it off at the end of
    // each transaction.
    if (mayDefer && this.autocommit && !this.holds('PRAGMA defer_foreign_keys')) {
      settings.delete('defer_foreign_keys');
    }
    return settings.all;
  }

  applySettings(settings: Settings): void {
    applySettings(this, settings);
  }

  get foreignKeyMode(): ForeignKeyMode {
    return this.#foreignKeyMode;
  }

  set foreignKeyMode(mode: ForeignKeyMode) {
    if (mode === this.#foreignKeyMode) return;
    this.#foreignKeyMode = mode;
    if (this.uses.settings.get('foreign_keys') === undefined)
      enforceForeignKeys(this, mode !== 'off');
  }

  get keysForSharedWrites(): 'on' | 'off' | undefined {
    const { settings } = this.uses;
    if (settings.affectWrites || this.#readOnlyFor !== undefined) return undefined;
    const chosen = settings.argument('foreign_keys', 'main');
    return (chosen === undefined ? this.#foreignKeyMode !== 'off' : isOn(chosen)) ? 'on' : 'off';
  }

  get allowsQuotedStrings(): boolean {
    return this.#allowsQuotedStrings;
  }

  set allowsQuotedStrings(isAllowed: boolean) {
    if (isAllowed === this.#allowsQuotedStrings) return;
    this.#allowsQuotedStrings = isAllowed;
    applyQuotingRule(this);
  }

  noteQueried(tables: readonly string[]): void {
    this.schemaLog.addReads(tables, true);
  }

  get busyTimeoutMs(): number {
    return Number(emulatedRow(this, 'busy_timeout')[0]);
  }

  get isQueryOnly(): boolean {
    return this.uses.settings.get('query_only') !== undefined && this.holds('PRAGMA query_only');
  }

  get ignoresSchemaErrors(): boolean {
    return this.uses.settings.get('writable_schema') !== undefined;
  }

  get mayHavePartialSchema(): boolean {
    return this.file.hasInterrupted && this.ignoresSchemaErrors;
  }

  discardPartialSchema(): boolean {
    if (!this.mayHavePartialSchema) return false;
    this.file.hasInterrupted = false;
    // Only note that the schema must be reloaded. The interrupted statement has not been reset yet,
    // so the reload itself is left to `refreshSchema`.
    this.#hasPartialSchema = true;
    return true;
  }

  /** Runs an internal query, and returns true if its first value is nonzero. */
  holds(sql: string): boolean {
    return this.forServer(() => this.core.holds(this, sql));
  }

  interceptPragma(call: PragmaCall): boolean {
    const { core, uses } = this;
    if (call.name === 'compile_options' && core.threadsHave?.isOtherBuild === true)
      core.verdict = needsThreadError();
    // After this, a rollback no longer makes SQLite forget the tables that it removes.
    if (call.name === 'writable_schema' && call.argument === 'reset' && this.file.transaction)
      this.file.schemaEpoch = undefined;
    if (uses.paused) return false;
    const emulated = emulatePragma(this, call);
    uses.notePragma(call, emulated !== undefined);
    if (uses.pragmaCount === 1) this.#emulated = emulated;
    if (call.name === quotingPragma && call.argument !== undefined) {
      applyQuotingRule(this);
      return true;
    }
    if (call.name === switchKeysPragma && call.argument !== undefined) {
      const isDefault = call.argument === 'default';
      enforceForeignKeys(this, isDefault ? this.foreignKeyMode !== 'off' : isOn(call.argument));
    }
    // For a client that may only read, more tables to check could only make the pragma fail.
    if (call.name === 'optimize' && !this.file.readOnly)
      this.schemas.markPlanned(this.session.plannedTables);
    // Virtual tables read pragmas too, and need SQLite's own values.
    return emulated !== undefined && call.argument !== undefined;
  }

  /** Called through the VFS for a pragma on the main database. Returns undefined to leave it to SQLite. */
  handlePragma(name: string): PragmaResult | undefined {
    if (name === replacedPragma && this.core.threadsHave !== undefined)
      return { code: resultCode.ok, text: JSON.stringify(this.core.threadsHave.replaced) };
    if (name === 'delete_database') {
      this.core.verdict ??= this.session.refusalToDrop?.();
      if (this.core.verdict !== undefined) return { code: resultCode.error };
      const result = markForDeletion(this.file);
      if (typeof result === 'string') return { code: resultCode.error, text: result };
      this.#emulated = result;
      return { code: resultCode.ok };
    }
    if (name === quotingPragma)
      return { code: resultCode.ok, text: readsQuotedStrings(this) ? 'on' : 'off' };
    // A build without `pragmaFunctions` can at least show the emulated settings as text.
    const isReal = name === 'data_version' || name === 'page_size' || this.uses.paused;
    const [value] = isReal || this.core.build.extensions ? [] : emulatedRow(this, name);
    return value === undefined ? undefined : { code: resultCode.ok, text: String(value) };
  }

  get stateChanged(): boolean {
    return this.uses.changed;
  }

  readState(skipsTemporary = false): InSteps<ConnectionState> {
    return readState(this, skipsTemporary);
  }

  mayUseTemporary(sql: Uint8Array): boolean {
    return mayUseTemporary(this, sql);
  }

  uncommittedPages(maxPages: number): UncommittedPages | undefined {
    return uncommittedPages(this, maxPages);
  }

  writeState(state: ConnectionState): InSteps<void> {
    return writeState(this, state);
  }

  fixSeed(seed = this.core.replayableHost.next()): ReplaySeed {
    this.core.repeat(seed);
    return seed;
  }

  releaseSeed(): void {
    this.core.repeat(undefined);
  }

  get writing(): boolean {
    return this.file.writing;
  }

  get readOnlyFor(): string | undefined {
    return this.#readOnlyFor;
  }

  set readOnlyFor(name: string | undefined) {
    this.#readOnlyFor = name;
    this.file.readOnly = name !== undefined;
  }

  checkWrites(): void {
    if (this.#readOnlyFor !== undefined) throw this.#refusal(this.#readOnlyFor);
  }

  #refusal(name: string): DqliteError {
    return DqliteError.refusal('mayOnlyRead', name, textOfName(this.database.name));
  }

  prepareBriefly(sql: Uint8Array, offset = 0): Prepared | undefined {
    this.#allocations = briefAllocations;
    try {
      return this.prepare(sql, offset);
    } catch (error) {
      if (expandsTooMuch(error) || needsThread(error)) return undefined;
      // A C extension can add functions and tables to its connection at any time.
      const isMissing = error instanceof DqliteError && error.message.startsWith('no such ');
      if (isMissing && this.core.threadsHave?.hasState === true) return undefined;
      throw error;
    } finally {
      this.#allocations = maxAllocations;
    }
  }

  prepare(sql: Uint8Array, offset = 0, isRest = false): Prepared {
    const { file } = this;
    // Check the limits on SQL complexity only for the first statement, because that
    // check covers the whole SQL text, including the later statements in it.
    const excess = offset === 0 && !isRest ? excessIn(sql) : undefined;
    if (excess !== undefined) throw DqliteError.of('tooDeep', excess);
    const mayBeReused = this.isPristine && !this.uses.paused;
    if (mayBeReused && !isTraceless(sql, offset) && !isBlankFrom(sql, offset))
      this.#recycler.spoil();
    if (!this.autocommit && isLikePragma(sql, offset)) endHiddenStatements(this);
    // Compile against the newest version's schema, since most statements run on that version.
    if (file.idle) file.startsOnHead = true;
    this.refreshSchema();
    // Loading the schema later would end a transaction of its own, and so reset this setting.
    if (pragmaOf(sql, offset)?.name === 'defer_foreign_keys' && this.autocommit) this.#loadSchema();
    let compiled = this.#compile(sql, offset);
    if (compiled.pointer < 0 && this.#hasOldSchema()) compiled = this.#compile(sql, offset);
    if (compiled.pointer < 0 && this.#replacesModule(sql, offset))
      compiled = this.#compile(sql, offset);
    if (compiled.pointer < 0 && this.#foreignKeyMode === 'auto' && isDropTable(sql, offset))
      compiled = this.#compileWithoutActions(sql, offset);
    const prepared =
      compiled.pointer < 0
        ? this.#prepareExtension(sql, offset)
        : this.#prepared(compiled, sql, offset);
    const { statement } = prepared;
    if (mayBeReused && statement?.introspects === true) this.#recycler.spoil();
    if (statement?.readOnly === false && this.#readOnlyFor !== undefined) {
      statement.finalize();
      this.checkWrites();
    }
    return prepared;
  }

  /**
   * Wraps a successfully compiled statement. Some statements are emulated or executed by the server
   * instead of SQLite.
   */
  #prepared({ pointer, tail }: CompiledText, sql: Uint8Array, offset: number): Prepared {
    if (pointer === 0) return { statement: undefined, tail };
    const { core } = this;
    const isPragma = this.uses.pragmaCount > 0 && firstKeyword(sql, offset) === 'PRAGMA';
    // Only the first pragma that SQLite compiled belongs to the client. Later pragmas, and any
    // compiled for other kinds of statement, were issued by virtual tables.
    const result = isPragma ? this.#emulated : undefined;
    const replacement = result ?? core.extensions?.override(this, sql, offset, tail);
    if (replacement === undefined)
      return { statement: new SqliteStatement(this, pointer, isPragma), tail };
    core.finalize(pointer);
    if ('tail' in replacement) return this.#preparedAdded(replacement, sql, offset);
    const text = Buffer.from(sql.subarray(offset, tail));
    return { statement: new ServerStatement(text, replacement, core.statementFingerprint), tail };
  }

  /** Wraps a write that the server executes, so that a rebuild can repeat it like any other. */
  #preparedAdded(added: AddedStatement, sql: Uint8Array, offset: number): Prepared {
    const { tail } = added;
    const text = Buffer.from(sql.subarray(offset, tail));
    const run = (): boolean => {
      withStoredStrings(this, text, () => added.run(text));
      return false;
    };
    const write = (): void => {
      this.file.noteIntent('adds');
      if (isRecording(this)) runRecorded(this, { sql: text }, run);
      else run();
    };
    return { statement: new ServerStatement(text, write, this.core.statementFingerprint), tail };
  }

  /**
   * Handles SQL that SQLite failed to compile but that this server supports as an extension.
   * @throws DqliteError SQLite's error, unless the statement is BEGIN CONCURRENT or one of the
   * `SqlExtensions`
   */
  #prepareExtension(sql: Uint8Array, offset: number): Prepared {
    const failure = this.failure('compile');
    const end = endOfBeginConcurrent(sql, offset);
    if (end !== undefined) {
      // Have SQLite compile a plain BEGIN. The executor recognizes BEGIN CONCURRENT from the
      // original SQL text.
      const { pointer } = this.#compile(Buffer.from('BEGIN'), 0);
      if (pointer < 0) throw this.failure('compile');
      const text = Buffer.from(sql.subarray(offset, end));
      return { statement: new SqliteStatement(this, pointer, false, text), tail: end };
    }
    const added =
      failure.code === 'sqlite' ? this.core.extensions?.parse(this, sql, offset) : undefined;
    if (added === undefined) throw failure;
    return this.#preparedAdded(added, sql, offset);
  }

  #loadSchema(): void {
    const { pointer } = this.#compile(Buffer.from('SELECT 1 FROM main.sqlite_schema'), 0);
    if (pointer > 0) this.core.finalize(pointer);
  }

  #compile(sql: Uint8Array, offset: number): CompiledText {
    const { core } = this;
    const start = core.text.place(sql, offset);
    if (start === 0) throw outOfMemory(core);
    this.#emulated = undefined;
    this.file.hasInterrupted = false;
    this.uses.begin('compile');
    core.compileBudget.begin(this.shouldStop, this.#allocations, sql.length - offset);
    const pointer = core.prepare(this.pointer, start, sql.length - offset + 1);
    if (core.verdict !== undefined) {
      const failure = this.failure('compile');
      if (pointer > 0) core.finalize(pointer);
      throw failure;
    }
    if (core.isSchemaEndless(this)) {
      if (pointer > 0) core.finalize(pointer);
      this.#hasPartialSchema = true;
      throw endlessSchema(this);
    }
    if (this.discardPartialSchema()) {
      if (pointer > 0) core.finalize(pointer);
      throw DqliteError.of('interrupted');
    }
    return { pointer, tail: offset + core.tail - start };
  }

  /**
   * Reloads the schema if another connection has changed it, and returns true if SQLite may have
   * compiled against a stale schema. SQLite reloads the schema automatically when a statement names
   * an unknown object, but not when a new name collides with a cached object that has since been
   * dropped.
   */
  #hasOldSchema(): boolean {
    if (this.database.schemaCookie === this.#schemaCookie) return false;
    if (this.file.idle) this.catchUp();
    // BEGIN IMMEDIATE does not check the cached schema against the database, but any query does.
    else this.holds('SELECT 1 FROM main.sqlite_schema WHERE 0');
    return true;
  }

  /**
   * If a DROP TABLE failed because of a missing module, registers a placeholder for that module and
   * returns true.
   */
  #replacesModule(sql: Uint8Array, offset: number): boolean {
    const name = /^no such module: (.+)$/s.exec(this.core.errorMessage(this.pointer))?.[1];
    if (name === undefined) return false;
    return isDropTable(sql, offset) && this.core.placeholder.register(this.pointer, name);
  }

  /**
   * SQLite cannot compile a drop's actions while a child table's other parent is missing, but a
   * rebuild does not run them. If they are needed, the statement fails when it is run.
   */
  #compileWithoutActions(sql: Uint8Array, offset: number): CompiledText {
    const compile = (): CompiledText => this.#compile(sql, offset);
    return this.holds('PRAGMA foreign_keys') ? withoutForeignKeys(this, compile) : compile();
  }

  catchUp(): void {
    const { schemaCookie } = this.database;
    if (schemaCookie === this.#schemaCookie || !this.file.idle) return;
    this.#schemaCookie = schemaCookie;
    this.forgetSchema();
  }

  lastInsertRowid(): bigint {
    return this.core.build.lastInsertRowid(this.pointer);
  }

  counts(): Counts {
    return this.core.counts.read(this.pointer);
  }

  setCounts(counts: Counts): void {
    this.core.counts.write(this.pointer, counts);
  }

  get version(): Version | undefined {
    return this.file.version;
  }

  trackPages(touched: TouchedPages | undefined): void {
    this.file.trackPages(touched);
  }

  get touched(): TouchedPages | undefined {
    return this.file.touched;
  }

  get concurrent(): Concurrent | undefined {
    return this.file.concurrent;
  }

  beginConcurrent(): void {
    this.file.beginConcurrent();
  }

  continueOnHead(): void {
    this.file.continueOnHead();
  }

  endConcurrent(): void {
    this.file.endConcurrent();
  }

  startOn<Result>(version: Version, begin: () => Result): Result {
    this.file.startsOn = version;
    try {
      this.refreshSchema();
      const result = begin();
      if (!this.autocommit && this.file.idle) this.holds('PRAGMA main.schema_version');
      return result;
    } finally {
      this.file.startsOn = undefined;
      // SQLite may go on to load a schema that is not the newest.
      const cookie = this.database.schemaCookieIn(version);
      if (cookie !== this.database.schemaCookie) this.#schemaCookie = cookie;
    }
  }

  get violatesForeignKeys(): boolean {
    return this.core.statusOf(this.pointer, 'deferredForeignKeys') !== 0;
  }

  rowidOf(table: string): TableRowid | undefined {
    return unlessForeign(() =>
      tableRowid((pragma) => this.#schemaRows(`PRAGMA ${pragma}`), quotedName(table)),
    );
  }

  reservableTable(table: string): ReservableTable | undefined {
    return unlessForeign(() =>
      reservableTable((sql, ...values) => this.#schemaRows(sql, ...values), table),
    );
  }

  /** Runs one of the server's queries about a table, which have no time limit. */
  #schemaRows(sql: string, ...values: string[]): SqlValue[][] {
    // This pragma compiles every view just to count its columns, and carries on if that fails.
    this.deniesSelects = sql.startsWith('PRAGMA main.table_list');
    try {
      return this.forServer(() => runOwn(this, sql, ...values));
    } finally {
      this.deniesSelects = false;
    }
  }

  watchWrites<Result>(watcher: WriteWatcher, compile: () => Result): Result {
    this.uses.watcher = watcher;
    try {
      return compile();
    } finally {
      this.uses.watcher = undefined;
    }
  }

  changes(): bigint {
    return this.core.build.changes(this.pointer);
  }

  takeCaptured(): SpeculativeTransaction | undefined {
    return this.file.captured.shift();
  }

  takeDependency(): number {
    const version = this.file.newestRead;
    this.file.newestRead = 0;
    return version;
  }

  get confined(): boolean {
    return this.confinement.isActive;
  }

  set confined(confined: boolean) {
    this.confinement.set(confined);
  }

  takeLostSnapshot(): Version | undefined {
    return this.confinement.takeLostSnapshot();
  }

  get interruptsOnPageFault(): boolean {
    return this.file.interruptsOnPageFault;
  }

  set interruptsOnPageFault(leaves: boolean) {
    this.file.interruptsOnPageFault = leaves;
  }

  takeFaultedSlot(): number {
    const slot = this.file.faultedSlot;
    this.file.faultedSlot = 0;
    return slot;
  }

  abandon(what: 'statement' | 'transaction'): void {
    const { core, pointer } = this;
    const { api } = core.build;
    this.onProgress(undefined);
    for (
      let one = api.sqlite3_next_stmt(pointer, 0);
      one !== 0;
      one = api.sqlite3_next_stmt(pointer, one)
    ) {
      if (api.sqlite3_stmt_busy(one) !== 0) core.reset(one);
    }
    if (what === 'transaction' && !this.autocommit) this.holds('ROLLBACK');
    releaseLeftoverSnapshot(this);
  }

  dropPageCache(): void {
    const { touched } = this.file;
    this.file.trackPages(new TouchedPages());
    this.file.trackPages(touched);
  }

  shrink(): number {
    this.holds('PRAGMA shrink_memory');
    return this.core.statusOf(this.pointer, 'schemaUsed');
  }

  isReusable(settings: Settings = []): boolean {
    return this.#recycler.isReusable(settings);
  }

  memoryBytes(): number {
    return this.#recycler.memoryBytes();
  }

  recycle(): void {
    this.#recycler.recycle();
  }

  onProgress(shouldStop: StopCheck | undefined): void {
    const hadHandler = this.shouldStop !== undefined;
    this.shouldStop = shouldStop;
    this.file.shouldStop =
      shouldStop && (() => !this.core.checks.isReloadingSchema && shouldStop());
    const hasHandler = shouldStop !== undefined;
    if (hadHandler !== hasHandler) this.core.watchProgress(this, hasHandler);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.core.close(this);
  }

  /**
   * Makes SQLite reload the schema unless it has cached that of the epoch which it is about to read
   * (see `Version.schemaEpoch`). New statistics do not change the schema cookie either.
   */
  refreshSchema(): void {
    if (this.#hasPartialSchema) this.forgetSchema();
    const { file } = this;
    if (!file.idle) return;
    const { schemaEpoch } = file.nextVersion;
    const { statisticsEpoch } = this.session;
    if (schemaEpoch === file.schemaEpoch && statisticsEpoch === this.#statisticsEpoch) return;
    this.#statisticsEpoch = statisticsEpoch;
    file.schemaEpoch = schemaEpoch;
    this.forgetSchema();
  }

  expireStatistics(): void {
    this.#statisticsEpoch = undefined;
  }

  /** Makes SQLite reload the schema. */
  forgetSchema(): void {
    this.#hasPartialSchema = false;
    this.#recycler.schemaMayChange();
    const writable = this.uses.settings.get('writable_schema');
    this.forServer(() => {
      this.core.forgetSchema(this);
      // Resetting the schema also turns `writable_schema` off, so restore it.
      if (writable !== undefined) this.core.holds(this, writable);
    });
  }

  /** Runs the server's internal SQL without recording it in `uses`. */
  untracked<Result>(run: () => Result): Result {
    const { paused } = this.uses;
    this.uses.paused = true;
    try {
      return run();
    } finally {
      this.uses.paused = paused;
    }
  }

  /**
   * Runs the server's internal SQL without recording it in `uses`, like `untracked`, and also
   * exempts it from the time limit of the client's statement.
   */
  forServer<Result>(run: () => Result): Result {
    const { shouldStop } = this;
    this.shouldStop = undefined;
    try {
      return this.untracked(run);
    } finally {
      this.shouldStop = shouldStop;
    }
  }

  /** Returns the error from the last call into SQLite. */
  failure(doing: FailurePhase = 'run'): DqliteError {
    const { verdict } = this.core;
    // If this was a query within a step, the outer statement must fail too.
    if (this.core.checks.statement === 0) this.core.verdict = undefined;
    if (needsThread(verdict)) this.session.hasReachedForeignCode = true;
    if (verdict !== undefined) return verdict;
    const code = this.core.build.api.sqlite3_extended_errcode(this.pointer);
    if (code === resultCode.notLeader) return DqliteError.of('notLeader');
    if (code === resultCode.leadershipLost) return DqliteError.of('leadershipLost');
    if (code === resultCode.readOnly) this.checkWrites();
    const limit = limitError(this, code, doing);
    if (limit !== undefined) return limit;
    const position = this.core.build.api.sqlite3_error_offset(this.pointer);
    const message = this.core.errorMessage(this.pointer);
    return (
      corruptionError(this, code, message) ??
      (position < 0
        ? DqliteError.fromSqlite(code, withQuotingAdvice(this, message))
        : DqliteError.fromSqlite(code, message, position))
    );
  }
}

function isDropTable(sql: Uint8Array, offset: number): boolean {
  return leadingTokens(sql, 2, offset).join() === 'DROP,TABLE';
}
