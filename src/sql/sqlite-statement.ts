import { assertSession } from '../base/assert.ts';
import { DqliteError } from '../base/errors.ts';
import {
  changesRows,
  firstKeyword,
  foldCase,
  mainKeyword,
  pragmaOf,
  type TransactionControl,
  transactionControlOf,
} from '../base/sql-kinds.ts';
import { outcomesTable } from '../base/sql-names.ts';
import { isOn } from '../base/sql-pragmas.ts';
import { textOfName } from '../protocol/kinds.ts';
import { type PackedRows, RowShape } from '../protocol/row-writer.ts';
import type { Writer } from '../protocol/words.ts';
import { cStringLength } from '../vfs/files/linear-memory.ts';
import type { WriteIntent } from '../vfs/files/main-file.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import { outOfMemory } from './connection-errors.ts';
import { addPlanned } from './connection-session.ts';
import type { TableRead } from './connection-uses.ts';
import { type Statement, type StorageClass, storageClass, type Work } from './engine.ts';
import type { CoreConnection, Stepper } from './engines/core.ts';
import { limitReached } from './engines/row-packer.ts';
import { endHiddenStatements, isLikePragma } from './like-pragma.ts';
import { withStoredStrings } from './quoted-strings.ts';
import { isRecording, runRecorded } from './rebuild/provisional-drops.ts';
import { type Binding, type SchemaChange, schemaChangeOf } from './rebuild/schema-log.ts';
import { dropTable, finishDrops, runInTransaction } from './rebuild/table-rebuild.ts';
import { tablesRead, tablesVisited } from './rebuild/tables-read.ts';
import { editSchema } from './schema-edits.ts';
import {
  refreshFullTextIndexes,
  refreshPlannedTables,
  refreshSchemaPragmas,
  releaseLeftoverSnapshot,
} from './stale-state.ts';
import type { StatementFingerprint } from './statement-fingerprint.ts';
import { withinTemporaryLimit } from './temporary-limit.ts';

const removals: ReadonlySet<string> = new Set(['DELETE', 'DROP', 'VACUUM']);

const nothing = new Uint8Array(0);

/** SQLITE_TRANSIENT, which makes SQLite copy the bound value. */
const transient = -1;

/**
 * SQLITE_STMTSTATUS_REPREPARE counts how often a schema change made SQLite recompile the statement.
 * SQLITE_STMTSTATUS_MEMUSED is the memory used by the statement and its SQL.
 */
const status = {
  fullScanStep: 1,
  sort: 2,
  autoIndex: 3,
  vmStep: 4,
  reprepare: 5,
  memoryUsed: 99,
} as const;

/** Wraps a prepared statement, a `sqlite3_stmt *`. */
export class SqliteStatement implements Statement {
  readonly readOnly: boolean;
  readonly parameterCount: number;
  connectionBound: boolean;
  plannedTables: readonly string[] = [];
  overruns = 0;
  foreignStops = 0;
  hasRun = false;
  sharedText: string | undefined;
  #takenVmSteps = 0;
  readonly controls: boolean;
  readonly control: TransactionControl | undefined;
  readonly volatile: boolean;
  readonly analyzes: boolean;
  readonly confirms: boolean;
  readonly repeats: boolean;
  readonly explains: boolean;
  readonly introspects: boolean;
  readonly writesTemporaryOnly: boolean;
  readonly inserts: boolean;
  readonly table: string | undefined;
  readonly schemaChange: SchemaChange | undefined;
  readonly #connection: CoreConnection;
  /** See `ConnectionUses.insertsInto`. */
  #insertsInto: readonly string[];
  /** The same tables in upper case, once a transaction has needed them. */
  #filled: readonly string[] | undefined;
  #changesRows: boolean | undefined;
  readonly #showsSchema: boolean;
  readonly #checksIntegrity: boolean;
  readonly #setsLike: boolean;
  readonly #attaches: boolean;
  readonly #isAnalyze: boolean;
  /** See `withStoredStrings`. */
  readonly #reparsesTables: boolean;
  /** True for a write such as VACUUM, whose database the authorizer does not report. */
  readonly #mayWriteAnywhere: boolean;
  /** False for the server's own SQL, and for EXPLAIN. */
  readonly #usesTables: boolean;
  /** Undefined for the server's own SQL, which is part of a client's statement. */
  readonly #intent: WriteIntent | undefined;
  /** True if it writes to a temporary database, or may make a full-text index there do so. */
  readonly #mayFillTemporary: boolean;
  /** What the authorizer has reported, and after how many recompilations. */
  #reported: readonly TableRead[];
  #reportedOf = 0;
  #reads: readonly string[] | undefined;
  /** The parameters of the next run, if that will be recorded. */
  #bindings: Binding[] | undefined;
  /** True while the statement is partway through its rows. */
  #hasBegun = false;
  readonly #changesSchema: boolean;
  /** True if it writes `sqlite_schema` or the schema's version directly. */
  readonly #editsSchema: boolean;
  /** The value that the statement gives `PRAGMA foreign_keys`, if any. */
  readonly #wantsKeys: boolean | undefined;
  /** True if, outside a transaction, a step needs nothing but SQLite's own. */
  readonly #isPlain: boolean;
  readonly #stepper: Stepper | undefined;
  /** The `sqlite3_stmt *`, or 0 after `finalize`. */
  #pointer: number;
  #sql: Uint8Array | undefined;
  #sqlBytes: number | undefined;
  #fingerprint: StatementFingerprint | undefined;
  /** See `ConnectionUses.names`. Kept until the fingerprint has been computed. */
  #names: readonly number[] | undefined;
  #shape: RowShape | undefined;
  /**
   * How many times SQLite had recompiled the statement when its columns were cached in `#shape`. If
   * the count changes, the cache is stale.
   */
  #shapeOf = 0;
  /** See `StopChecks.programBytes`. */
  #programBytes: number;

  /** @param sql the client's original SQL, if SQLite compiled something else in its place */
  constructor(connection: CoreConnection, pointer: number, isPragma: boolean, sql?: Uint8Array) {
    this.#sql = sql;
    this.#connection = connection;
    this.#pointer = pointer;
    this.#programBytes = connection.core.checks.programBytes;
    const { api } = connection.core.build;
    this.readOnly = api.sqlite3_stmt_readonly(pointer) !== 0;
    this.parameterCount = api.sqlite3_bind_parameter_count(pointer);
    this.connectionBound = connection.uses.bound;
    this.controls = connection.uses.controls;
    this.volatile = connection.uses.volatile;
    this.confirms = connection.uses.confirms;
    this.#insertsInto = [...connection.uses.insertsInto];
    this.inserts = this.#insertsInto.length > 0;
    this.table = connection.uses.table;
    this.#names = connection.uses.names;
    const { attaches, checksIntegrity, introspects, showsSchema } = connection.uses;
    const explains = api.sqlite3_stmt_isexplain(pointer) !== 0;
    this.explains = explains;
    this.introspects = introspects;
    this.writesTemporaryOnly = connection.uses.writesTemporary && !connection.uses.writesMain;
    // A statement that shows the schema, including any EXPLAIN, refreshes the cached schema before
    // it runs. The exception is an EXPLAIN that the server runs internally (`uses.paused`), because
    // that happens in the middle of a client's statement.
    this.#showsSchema = (explains && !connection.uses.paused) || (showsSchema && this.readOnly);
    this.#checksIntegrity = checksIntegrity && this.readOnly;
    const showsConnection = (isPragma || introspects) && this.readOnly && this.columnCount > 0;
    // The authorizer does not report `ANALYZE sqlite_schema`, which reloads the statistics.
    const mayBeAnalyze = !this.readOnly && (this.table?.startsWith('sqlite_') ?? true);
    this.#isAnalyze = mayBeAnalyze && firstKeyword(this.#sqlInPlace()) === 'ANALYZE';
    this.analyzes = !explains && (this.#isAnalyze || connection.uses.analyzes);
    this.repeats = this.analyzes || !(attaches || explains || showsConnection);
    this.#attaches = attaches;
    this.#mayWriteAnywhere =
      this.analyzes || !(this.readOnly || this.controls || connection.uses.writesMain);
    // Looking for the planner's marks visits every table, which each row of a dump would pay for.
    const isPlainInsert =
      this.inserts && !connection.uses.queries && !connection.uses.changesSchema;
    if ((this.table !== undefined && !isPlainInsert) || this.analyzes) this.#notePlanned();
    this.control = this.controls ? transactionControlOf(this.sql) : undefined;
    // DROP TABLE IF EXISTS names no table to the authorizer if it is prepared before there is one.
    const mayChangeSchema = connection.uses.changesSchema || this.table === undefined;
    this.#usesTables = !explains && !connection.uses.paused;
    this.#reported = connection.uses.takeReads() ?? [];
    const isClientWrite = !this.readOnly && this.#usesTables;
    this.schemaChange = isClientWrite && mayChangeSchema ? schemaChangeOf(this.sql) : undefined;
    this.#intent = connection.uses.paused ? undefined : this.#findIntent();
    this.#mayFillTemporary = connection.uses.writesTemporary || this.controls;
    this.#reparsesTables =
      !this.readOnly &&
      mayChangeSchema &&
      /^(ALTER|VACUUM)$/.test(firstKeyword(this.#sqlInPlace()) ?? '');
    this.#setsLike = isPragma && isLikePragma(this.sql);
    const { argument, name } = (isPragma && pragmaOf(this.sql)) || {};
    this.#wantsKeys =
      name === 'foreign_keys' && argument !== undefined ? isOn(argument) : undefined;
    this.#changesSchema = connection.uses.changesSchema;
    const setsVersion = name === 'schema_version';
    this.#editsSchema = isClientWrite && (setsVersion || (this.#changesSchema && this.changesRows));
    const refreshes = this.#showsSchema || this.#checksIntegrity || this.analyzes;
    const changesTables = this.#reparsesTables || this.#editsSchema || !!this.schemaChange;
    this.#isPlain = !(refreshes || changesTables || this.#setsLike || this.controls);
    this.#stepper = this.readOnly
      ? undefined
      : connection.recorder?.stepperFor(() => this.#sqlInPlace());
    connection.statements.add(this);
  }

  get memoryBytes(): number {
    // Return 0 once the engine has failed. Callers may still read this property then, but SQLite
    // must not be called.
    if (this.#connection.core.broken) return 0;
    return this.#api().sqlite3_stmt_status(this.#live(), status.memoryUsed, 0);
  }

  get sql(): Uint8Array {
    this.#sql ??= this.#sqlInPlace().slice();
    return this.#sql;
  }

  get changesRows(): boolean {
    this.#changesRows ??= changesRows(this.sql);
    return this.#changesRows;
  }

  get reads(): readonly string[] {
    if (this.#reads !== undefined) return this.#reads;
    const change = this.schemaChange;
    const selects = change === undefined || change.action === 'fill';
    const sql = this.#sql ?? this.#sqlInPlace();
    this.#reads =
      selects && this.#usesTables
        ? tablesRead(this.#connection, sql, this.#reported, this.columnCount > 0)
        : [];
    return this.#reads;
  }

  /** See `tablesVisited`. */
  get visits(): readonly string[] {
    return tablesVisited(this.#reported);
  }

  get fingerprint(): StatementFingerprint {
    if (this.#fingerprint === undefined) {
      this.#fingerprint = this.#connection.core.statementFingerprint(
        this.#sql ?? this.#sqlInPlace(),
        this.readOnly,
        this.#names,
      );
      this.#names = undefined;
    }
    return this.#fingerprint;
  }

  /** The authorizer cannot tell a statement's own writes from those of foreign keys and modules. */
  #findIntent(): WriteIntent {
    if (this.analyzes) return 'adds';
    if (this.readOnly || this.controls || this.explains || this.writesTemporaryOnly) return 'none';
    // The records of `exactlyOnce` must not keep a full database from deleting.
    if (this.inserts && this.table === outcomesTable) return 'none';
    const { action, table } = this.schemaChange ?? {};
    if (action === 'create' && table === foldCase(outcomesTable)) return 'none';
    return removals.has(mainKeyword(this.#sqlInPlace())) ? 'removes' : 'adds';
  }

  #sqlInPlace(): Uint8Array {
    const pointer = this.#api().sqlite3_sql(this.#live()) >>> 0;
    const { bytes } = this.#connection.core.build.memory;
    this.#sqlBytes ??= cStringLength(bytes, pointer);
    return bytes.subarray(pointer, pointer + this.#sqlBytes);
  }

  takeWork(work: Work): void {
    const pointer = this.#pointer;
    if (pointer === 0 || this.#connection.core.broken) return;
    const api = this.#api();
    work.fullScanSteps = api.sqlite3_stmt_status(pointer, status.fullScanStep, 1) >>> 0;
    work.sorts = api.sqlite3_stmt_status(pointer, status.sort, 1) >>> 0;
    work.autoIndexRows = api.sqlite3_stmt_status(pointer, status.autoIndex, 1) >>> 0;
    // This counter is not reset, because SQLite also uses it to schedule the progress handler.
    const vmSteps = api.sqlite3_stmt_status(pointer, status.vmStep, 0);
    work.vmSteps = (vmSteps - this.#takenVmSteps) >>> 0;
    this.#takenVmSteps = vmSteps;
  }

  get mayGainColumn(): boolean {
    const { customized, settings } = this.#connection.uses;
    return (
      customized &&
      settings.get('count_changes') !== undefined &&
      !this.readOnly &&
      !this.#changesSchema &&
      this.table !== undefined
    );
  }

  get columnCount(): number {
    return this.#api().sqlite3_column_count(this.#live());
  }

  bindInteger(index: number, value: bigint): void {
    this.#recordedBindings()?.push(['bindInteger', index, value]);
    this.#bound(this.#connection.core.build.bindInteger(this.#live(), index, value));
  }

  bindFloat(index: number, value: number): void {
    this.#recordedBindings()?.push(['bindFloat', index, value]);
    this.#bound(this.#api().sqlite3_bind_double(this.#live(), index, value));
  }

  bindText(index: number, value: Uint8Array): void {
    this.#recordedBindings()?.push(['bindText', index, new Uint8Array(value)]);
    const { core } = this.#connection;
    const pointer = core.text.place(value, 0);
    if (pointer === 0) throw outOfMemory(core);
    const { length } = value;
    this.#connection.confinement.noteValue(length);
    this.#bound(this.#api().sqlite3_bind_text(this.#live(), index, pointer, length, transient));
  }

  bindBlob(index: number, value: Uint8Array): void {
    this.#recordedBindings()?.push(['bindBlob', index, new Uint8Array(value)]);
    const { core } = this.#connection;
    const pointer = core.text.place(value, 0);
    if (pointer === 0) throw outOfMemory(core);
    const { length } = value;
    this.#connection.confinement.noteValue(length);
    this.#bound(this.#api().sqlite3_bind_blob(this.#live(), index, pointer, length, transient));
  }

  bindNull(index: number): void {
    this.#recordedBindings()?.push(['bindNull', index]);
    this.#bound(this.#api().sqlite3_bind_null(this.#live(), index));
  }

  #recordedBindings(): Binding[] | undefined {
    if (!this.#isRecorded()) return undefined;
    this.#bindings ??= [];
    return this.#bindings;
  }

  /** Returns true if a rebuild may have to repeat this statement. See provisional-drops.ts. */
  #isRecorded(): boolean {
    if ((this.readOnly && !this.controls) || !this.#usesTables || this.#hasBegun) return false;
    return (
      isRecording(this.#connection) || (this.schemaChange?.action === 'drop' && this.#isTracked())
    );
  }

  clearBindings(): void {
    this.#bindings = undefined;
    this.#api().sqlite3_clear_bindings(this.#live());
  }

  step(): boolean {
    const connection = this.#connection;
    if (this.#intent === undefined) return this.#stepUnlimited();
    connection.file.noteIntent(this.#intent);
    // DETACH frees a pager, and a statement that writes does all of that in its first step.
    const mayWrite = (!this.readOnly || this.controls) && !this.#attaches && !this.#hasBegun;
    if (!mayWrite || !connection.hasTemporary) return this.#stepUnlimited();
    return withinTemporaryLimit(connection, this.#mayFillTemporary, () => this.#stepUnlimited());
  }

  #stepUnlimited(): boolean {
    if (this.#isPlain && this.#connection.autocommit) return this.#step();
    if (!this.#reparsesTables) return this.#stepRecorded();
    return withStoredStrings(this.#connection, this.sql, () => this.#stepRecorded());
  }

  #stepRecorded(): boolean {
    if (this.#showsSchema || this.#checksIntegrity || this.analyzes) this.#refreshCaches();
    // SQLite recompiles a pragma on every run, and the authorizer denies `case_sensitive_like`
    // while any statement is active. So first end any internal statement that an R*Tree has left
    // active (see like-pragma.ts).
    if (this.#setsLike) endHiddenStatements(this.#connection);
    if (!this.#isRecorded()) return this.#stepTracked();
    const { schemaChange: change, sql } = this;
    const write = { sql, bindings: this.#bindings, control: this.control, change };
    this.#bindings = undefined;
    return runRecorded(this.#connection, write, () => this.#stepTracked());
  }

  #stepTracked(): boolean {
    if (this.control !== undefined) return this.#stepControl(this.control);
    if (!this.#isTracked()) return this.#run();
    if (this.#wantsKeys !== undefined) this.#connection.schemaLog.setWantsKeys(this.#wantsKeys);
    this.#filled ??= this.#insertsInto.map((name) => foldCase(textOfName(name)));
    return runInTransaction(this.#connection, this, this.#filled, () => this.#run());
  }

  #run(): boolean {
    const connection = this.#connection;
    if (this.#editsSchema && connection.session.lacksPages?.() === true) {
      editSchema(connection, this, () => this.#step());
      return false;
    }
    const change = this.schemaChange;
    if (change?.action !== 'drop' || !connection.holds('PRAGMA foreign_keys')) return this.#step();
    const effects = dropTable(connection, change, this.sql, () => this.#step());
    if (connection.autocommit) connection.session.dropReports.push(...effects.reports);
    else connection.schemaLog.addEffects(effects);
    return false;
  }

  /** Returns true if the next step starts a statement that may be part of a table's rebuild. */
  #isTracked(): boolean {
    if (this.#hasBegun || !this.#usesTables) return false;
    return this.#connection.foreignKeyMode === 'auto' && !this.#connection.autocommit;
  }

  #stepControl(control: TransactionControl): boolean {
    const connection = this.#connection;
    const { autocommit, schemaLog } = connection;
    const commits = !autocommit && schemaLog.commits(control);
    if (commits) {
      finishDrops(connection);
      for (const check of schemaLog.history.checks) check();
    }
    const more = this.#step();
    if (commits) connection.session.dropReports.push(...schemaLog.history.reports);
    schemaLog.after(control, !autocommit);
    connection.recorder?.follow(control);
    return more;
  }

  #refreshCaches(): void {
    if (this.#api().sqlite3_stmt_busy(this.#live()) !== 0) return;
    if (this.analyzes && !this.#isAnalyze) refreshPlannedTables(this.#connection);
    if (this.#showsSchema) refreshSchemaPragmas(this.#connection);
    if (this.#checksIntegrity) refreshFullTextIndexes(this.#connection);
  }

  #step(): boolean {
    this.#willStep();
    const { core, session, shouldStop, uses } = this.#connection;
    if (this.#changesSchema) core.compileBudget.beginSchemaChange(shouldStop);
    const known = uses.insertsInto.length;
    const code = this.#stepper?.step(this.#live()) ?? core.step(this.#live(), this.#connection);
    // If SQLite has recompiled the statement, it may fire a new trigger.
    if (uses.insertsInto.length > known) {
      this.#insertsInto = [...new Set([...this.#insertsInto, ...uses.insertsInto.splice(known)])];
      this.#filled = undefined;
    }
    this.#noteProgress(code === resultCode.row);
    for (const table of this.#insertsInto) session.insertedTables.add(table);
    // SQLite may have recompiled the statement after a view was redefined, so it may now depend on
    // the connection.
    if (this.#connection.uses.bound) this.connectionBound = true;
    if (this.#isAnalyze) session.hasAnalyzed = true;
    if (this.#mayWriteAnywhere) uses.changed ||= uses.hasTemporary;
    if (this.#attaches && code === resultCode.done) this.#connection.attachments.update();
    return this.#onRow(code);
  }

  /** Call this whenever SQLite may have planned a query for this statement. */
  #notePlanned(): void {
    const tables = this.#connection.schemas.takePlanned();
    if (tables.length === 0) return;
    this.plannedTables = tables;
    addPlanned(this.#connection.session, tables);
  }

  #noteProgress(hasMore: boolean): void {
    this.#hasBegun = hasMore;
    const reported = this.#connection.uses.takeReads();
    if (reported === undefined) return;
    this.#notePlanned();
    // Unless SQLite has recompiled the statement, these are the reads of a virtual table.
    const compiled = this.#api().sqlite3_stmt_status(this.#live(), status.reprepare, 0);
    if (compiled === this.#reportedOf) return;
    this.#reported = reported;
    this.#reportedOf = compiled;
    this.#reads = undefined;
  }

  reset(discards = false): void {
    this.#hasBegun = false;
    if (this.#pointer !== 0) this.#connection.core.reset(this.#pointer, discards);
    if (discards && !this.#connection.core.broken) releaseLeftoverSnapshot(this.#connection);
  }

  finalize(): void {
    if (this.#pointer === 0) return;
    const pointer = this.#pointer;
    this.#pointer = 0;
    this.#connection.statements.delete(this);
    this.#connection.core.finalize(pointer);
  }

  columnName(column: number): Uint8Array {
    return this.#bytesAt(this.#api().sqlite3_column_name(this.#live(), column) >>> 0);
  }

  columnDeclaredType(column: number): string | undefined {
    const { build } = this.#connection.core;
    const pointer = build.columnDeclaredType(this.#live(), column) >>> 0;
    if (pointer === 0) return undefined;
    const { bytes } = build.memory;
    const length = cStringLength(bytes, pointer);
    return Buffer.from(bytes.buffer, pointer, length).toString();
  }

  get shape(): RowShape {
    const compiled = this.#api().sqlite3_stmt_status(this.#live(), status.reprepare, 0);
    if (this.#shape === undefined || compiled !== this.#shapeOf) {
      this.#shape = RowShape.of(this);
      this.#shapeOf = compiled;
    }
    return this.#shape;
  }

  packRows(shape: RowShape, onRow: boolean, limitBytes: number, to: Writer): PackedRows {
    const { core } = this.#connection;
    const { packer } = core;
    if (packer?.fits(shape) !== true) return valueByValue(this, onRow);
    const isTracked = this.#isTracked();
    this.#willStep();
    const code = core.packRows(this.#connection, this.#live(), shape, onRow, limitBytes);
    this.#noteProgress(code === limitReached || code === resultCode.row);
    const end = code === limitReached ? 'limit' : this.#onRow(code) ? 'row' : 'done';
    if (isTracked) this.#connection.noteQueried(this.reads);
    return { rowCount: packer.appendTo(to), end };
  }

  columnType(column: number): StorageClass {
    return this.#api().sqlite3_column_type(this.#live(), column) as StorageClass;
  }

  columnInteger(column: number): bigint {
    return this.#connection.core.build.columnInteger(this.#live(), column);
  }

  columnFloat(column: number): number {
    return this.#api().sqlite3_column_double(this.#live(), column);
  }

  columnBytes(column: number): Uint8Array {
    const api = this.#api();
    const isText = api.sqlite3_column_type(this.#live(), column) === storageClass.text;
    // sqlite3_column_text converts UTF-16 to UTF-8, so it must be called before
    // sqlite3_column_bytes, which then returns the converted length.
    const read = isText ? api.sqlite3_column_text : api.sqlite3_column_blob;
    const pointer = read(this.#live(), column) >>> 0;
    const length = api.sqlite3_column_bytes(this.#live(), column);
    if (pointer === 0) {
      if (length > 0) throw outOfMemory(this.#connection.core);
      return nothing;
    }
    return this.#connection.core.build.memory.bytes.subarray(pointer, pointer + length);
  }

  /** Copies a C string. Returns an empty array for a null pointer. */
  #bytesAt(pointer: number): Uint8Array {
    if (pointer === 0) return nothing;
    const { bytes } = this.#connection.core.build.memory;
    return bytes.slice(pointer, pointer + cStringLength(bytes, pointer));
  }

  #api() {
    return this.#connection.core.build.api;
  }

  #live(): number {
    assertSession(this.#pointer !== 0, 'a finalized statement is not used');
    return this.#pointer;
  }

  /**
   * Prepares for a step. If the step starts a transaction, chooses whether that transaction sees
   * the newest version or the committed one.
   */
  #willStep(): void {
    const connection = this.#connection;
    const { file } = connection;
    file.hasInterrupted = false;
    connection.core.replayableHost.touched = file.touched;
    if (file.idle) file.startsOnHead = !this.readOnly || !connection.autocommit;
    connection.refreshSchema();
    connection.confinement.admitProgram(this.#programBytes);
    if (!file.idle) return;
    connection.uses.begin('run');
    file.hasCommitted = false;
  }

  #onRow(code: number): boolean {
    const { confinement, core, file } = this.#connection;
    const { hasCommitted } = file;
    const hasInterrupted =
      file.hasInterrupted || (confinement.hasStopped && this.readOnly && !this.controls);
    // SQLite may have recompiled the statement.
    this.#programBytes = Math.max(this.#programBytes, core.checks.programBytes);
    const wasPartial = this.#connection.discardPartialSchema();
    const hasEnded = code === resultCode.row || code === resultCode.done;
    // Report the interrupt explicitly. PRAGMA integrity_check carries on after an interrupt,
    // and would otherwise report a page or a virtual table as corrupt.
    if (hasEnded && hasInterrupted && !hasCommitted) throw DqliteError.of('interrupted');
    if (code === resultCode.row) return true;
    if (code === resultCode.done) return false;
    // Do not let a check that this statement made due interrupt the statements that clean up.
    core.meter.reset();
    const isMasked = wasPartial && core.verdict === undefined;
    const failure = isMasked ? DqliteError.of('interrupted') : this.#connection.failure();
    releaseLeftoverSnapshot(this.#connection);
    throw failure;
  }

  #bound(code: number): void {
    if (code !== resultCode.ok) throw this.#connection.failure();
  }
}

/**
 * The fallback for `packRows` when rows cannot be encoded in bulk. It encodes nothing, and only
 * steps the statement to a row if it is not on one already, so that the caller can read that row
 * one value at a time.
 */
export function valueByValue(statement: Statement, onRow: boolean): PackedRows {
  return { rowCount: 0, end: onRow || statement.step() ? 'row' : 'done' };
}
