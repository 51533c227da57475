import { assert } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import type { TransactionControl } from '../../base/sql-kinds.ts';
import type { Annotation } from '../../protocol/annotation.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type { RowShape } from '../../protocol/row-writer.ts';
import { cStringLength } from '../../vfs/files/linear-memory.ts';
import type { MainFile } from '../../vfs/files/main-file.ts';
import type { PagedDatabase } from '../../vfs/files/paged-database.ts';
import { batchAtomic, openFlag, resultCode } from '../../vfs/files/sqlite-codes.ts';
import { chunkBytes, TemporarySpace } from '../../vfs/files/temporary-space.ts';
import type { PragmaResult } from '../../vfs/files/vfs.ts';
import { Vfs } from '../../vfs/files/vfs.ts';
import type { Attachments } from '../attachments.ts';
import { allow, deny, ignore, isSelect, type PragmaCall, pragmaCallOf } from '../authorizer.ts';
import type { Confinement } from '../confinement.ts';
import type { ConnectionUses } from '../connection-uses.ts';
import type { Connection, SqliteTransactionState, Statement, StopCheck } from '../engine.ts';
import { EngineBroken } from '../engine.ts';
import type { SchemaLog } from '../rebuild/schema-log.ts';
import { type StatementFingerprinter, uncounted } from '../statement-fingerprint.ts';
import { hookAttach } from './attach-hook.ts';
import type { SqliteBuild } from './build.ts';
import { type CompileWatcher, callbacksFor } from './callbacks.ts';
import { CompileBudget } from './compile-budget.ts';
import { hookCompiler } from './compile-hooks.ts';
import { ConnectionCounts } from './connection-counts.ts';
import { guardFunctions } from './function-guards.ts';
import type { PrivateLayout } from './function-locations.ts';
import { type EngineHost, RepeatableHost, type ReplaySeed } from './host.ts';
import type { EngineLimits } from './limits.ts';
import type { LoadedSchemas } from './loaded-schemas.ts';
import { PlaceholderModule } from './placeholder-module.ts';
import { beforeRandomFunctions } from './random-functions.ts';
import { hookRawPages } from './raw-pages-hook.ts';
import { packerFor, type RowPacker } from './row-packer.ts';
import { StopChecks } from './stop-checks.ts';
import { TextArea } from './text-area.ts';
import { ioMethodsBytes, registerVfs } from './vfs-structs.ts';
import { WorkMeter } from './work-meter.ts';

/** https://www.sqlite.org/c3ref/c_dbstatus_options.html */
const connectionStatus = { cacheUsed: 1, schemaUsed: 2, deferredForeignKeys: 10 } as const;

/**
 * Loading a valid schema takes less than one VM step per byte of the database. These further steps
 * allow for the schemas of temporary databases.
 */
const spareSchemaSteps = 250_000;

/** Indexed by the result of `sqlite3_txn_state`. */
const transactionStates = ['none', 'read', 'write'] as const;

/** What SQLite was doing when it failed. */
export type FailurePhase = 'compile' | 'run';

/**
 * The internal interface of an SQL connection, which exposes the `sqlite3 *` and its main file to
 * the code in this directory. Implemented by `SqliteConnection`.
 */
export interface CoreConnection extends Connection {
  readonly core: SqliteCore;
  readonly file: MainFile;
  /** The `sqlite3 *`. */
  readonly pointer: number;
  readonly uses: ConnectionUses;
  readonly schemas: LoadedSchemas;
  readonly attachments: Attachments;
  readonly schemaLog: SchemaLog;
  readonly confinement: Confinement;
  recorder: ConnectionRecorder | undefined;
  /** The statements that have not been finalized. */
  readonly statements: Set<Statement>;
  readonly shouldStop: StopCheck | undefined;
  /** While true, the authorizer denies every SELECT. */
  readonly deniesSelects: boolean;
  /**
   * True if SQLite may have loaded only part of the schema. With `writable_schema`, it ignores an
   * interrupt during loading and carries on with the objects read so far. A write would then miss
   * indexes and triggers, so all compilation is denied until `discardPartialSchema` has been
   * called.
   */
  readonly mayHavePartialSchema: boolean;
  /**
   * Call this after a call into SQLite returns. If that call may have left the schema partially
   * loaded, this schedules a reload and returns true, and the caller must treat the call as
   * interrupted.
   */
  discardPartialSchema(): boolean;
  /** Called by the authorizer. Returns true if SQLite must not apply the pragma. */
  interceptPragma(call: PragmaCall): boolean;
  handlePragma(name: string): PragmaResult | undefined;
  holds(sql: string): boolean;
  forServer<Result>(run: () => Result): Result;
  refreshSchema(): void;
  forgetSchema(): void;
  failure(doing?: FailurePhase): DqliteError;
}

/** The memory that the server's SQL functions hold outside the WebAssembly instance. */
interface FunctionMemory {
  statementEnded(): void;
  close(): void;
}

/** A write in a syntax that SQLite lacks. */
export interface AddedStatement {
  /** The offset just past the statement. */
  readonly tail: number;
  /** @param text a copy of the statement, since the original may be gone by now */
  run(text: Buffer): void;
}

/** The functions and statements that an engine offers beyond SQLite's own. */
export interface SqlExtensions {
  /** Called once per engine. The result registers the functions on each connection. */
  functions(core: SqliteCore): { addTo(connection: CoreConnection): void } | undefined;
  /** Returns a statement to run in place of the one that SQLite has compiled up to `tail`. */
  override(
    connection: CoreConnection,
    sql: Uint8Array,
    offset: number,
    tail: number,
  ): AddedStatement | undefined;
  /** Parses a statement that SQLite has rejected. */
  parse(connection: CoreConnection, sql: Uint8Array, offset: number): AddedStatement | undefined;
}

/**
 * Observes the writes of an engine, and annotates their transactions in the log. It is called once
 * per engine, and its result once per connection.
 */
export type WriteRecorder = (
  core: SqliteCore,
) => (connection: CoreConnection) => ConnectionRecorder;

/** The part of a `WriteRecorder` that belongs to one connection. */
export interface ConnectionRecorder {
  /**
   * Called when a statement that writes has just been compiled, so that `uses` describes it.
   * @param sql returns the statement's text, which is valid until the next call into SQLite
   */
  stepperFor(sql: () => Uint8Array): Stepper | undefined;
  /** Called when a statement that controls the transaction has succeeded. */
  follow(control: TransactionControl): void;
  /** Called from within SQLite when a write transaction commits. */
  annotate(): Annotation;
}

/** Steps a statement through `SqliteCore.step`, and returns SQLite's result code. */
export interface Stepper {
  step(statement: number): number;
}

type MakeConnection = (core: SqliteCore, file: MainFile, pointer: number) => CoreConnection;

/** Identifies a database on an SQL connection: `main`, `temp`, or an attached one. */
export interface DatabaseRef {
  readonly connection: CoreConnection;
  readonly name: string;
}

/**
 * Wraps one WebAssembly instance of SQLite, and guards the calls that can throw inside it. After
 * such an exception the state of the instance is unknown, so `broken` is set and every later call
 * throws `EngineBroken`.
 */
export class SqliteCore {
  readonly build: SqliteBuild;
  readonly text: TextArea;
  readonly counts: ConnectionCounts;
  readonly vfs: Vfs;
  readonly placeholder: PlaceholderModule;
  /** The source of the time and the random numbers that statements see. */
  readonly replayableHost: RepeatableHost;
  /** The address just past the last statement that `prepare` compiled. */
  tail = 0;
  broken = false;
  /** True while `reset` discards a write. */
  isDiscarding = false;
  /** Encodes result rows inside the WebAssembly instance. Set by `patch`. */
  packer: RowPacker | undefined;
  /**
   * The memory held by the SQL functions that the server adds. Undefined if this build of SQLite
   * does not support adding them.
   */
  functionMemory: FunctionMemory | undefined;
  extensions: SqlExtensions | undefined;
  /**
   * The error with which the current call into SQLite fails, whatever SQLite reports. It is set by
   * callbacks that cannot rely on SQLite to pass an error on, and taken by `CoreConnection.failure`.
   */
  verdict: DqliteError | undefined;
  /** Set if this engine has stand-ins for the foreign code of the SQL threads. */
  threadsHave:
    | {
        readonly isOtherBuild: boolean;
        readonly hasState: boolean;
        readonly replaced: readonly string[];
      }
    | undefined;
  statementFingerprint: StatementFingerprinter = () => uncounted;
  readonly compileBudget: CompileBudget;
  readonly checks: StopChecks;
  readonly meter: WorkMeter;
  readonly limits: EngineLimits;
  /** The open connections, keyed by their `sqlite3 *`. */
  readonly #connections = new Map<number, CoreConnection>();
  readonly #byFile = new Map<MainFile, CoreConnection>();
  readonly #callbacks: Readonly<Record<'authorize' | 'progress' | 'refusesCommit', number>>;
  readonly #makeConnection: MakeConnection;
  /** A pointer to the string "main", which serves as both the file name and the schema name. */
  readonly #fileName: number;
  /** The address of two pointer-sized slots for the output parameters of C functions. */
  readonly #results: number;

  constructor(
    build: SqliteBuild,
    host: EngineHost,
    limits: EngineLimits,
    makeConnection: MakeConnection,
  ) {
    this.#makeConnection = makeConnection;
    this.build = build;
    this.limits = limits;
    this.compileBudget = new CompileBudget(limits.now, () => this.checks.loadingSchema?.database);
    this.checks = new StopChecks(this, this.#connections);
    this.meter = new WorkMeter(build, limits, this.checks.callbacks);
    this.counts = new ConnectionCounts(build);
    const { memory } = build;
    this.replayableHost = new RepeatableHost(host);
    const space = new TemporarySpace(limits.temporaryBytes, limits.temporaryUse);
    if (limits.countsMemory) memory.growWithin(space);
    memory.mayGrow = (moreBytes, sizeBytes, spareBytes) => {
      const isAllowed = limits.mayGrow?.(moreBytes, sizeBytes, spareBytes) ?? true;
      if (!isAllowed) space.refuse('memoryLimit');
      return isAllowed;
    };
    this.vfs = new Vfs(space, build.batchAtomic ? batchAtomic : 0);
    this.vfs.attach(memory);
    if (host.openScratchFile !== undefined) {
      space.filesOnDisk = {
        memoryChunks: Math.floor(limits.temporaryFileBytes / chunkBytes),
        open: host.openScratchFile,
        isWriting: () => this.vfs.isWriting,
      };
    }
    this.vfs.onPragma = (file, name) => this.#byFile.get(file)?.handlePragma(name);
    const ioMethods = memory.allocate(ioMethodsBytes);
    const compiles: CompileWatcher = (pointer, code, first, second, database, through) => {
      const connection = this.#connections.get(pointer);
      const pragma = pragmaCallOf(memory, code, first, second, database);
      if (pragma?.name === 'case_sensitive_like' && this.isRunning(pointer)) {
        // Deny `PRAGMA case_sensitive_like` while a statement is active, because it would then
        // affect all connections rather than just this one. See like-pragma.ts.
        return deny;
      }
      if (connection?.deniesSelects === true && isSelect(code)) return deny;
      if (this.checks.refusesAction(connection)) return deny;
      connection?.uses.note(memory, code, first, second, database, through);
      if (connection?.mayHavePartialSchema === true) return deny;
      return pragma !== undefined && connection?.interceptPragma(pragma) ? ignore : allow;
    };
    this.placeholder = new PlaceholderModule(build);
    const pointers = build.install({
      ...callbacksFor(this.vfs, memory, this.replayableHost, ioMethods, compiles, this),
      progress: this.meter.tick,
    });
    registerVfs(build, pointers, ioMethods);
    this.placeholder.setMethods(pointers);
    this.#callbacks = pointers;
    this.text = new TextArea(memory);
    // Use the same file name for every database. Passing the client's name would be unsafe, because
    // SQLite gives special meaning to names such as ":memory:".
    this.#fileName = memory.permanentCString('main');
    this.#results = memory.allocate(8);
  }

  /** Opens an SQL connection with SQLite's default settings. */
  open(database: PagedDatabase): CoreConnection {
    const { api, memory } = this.build;
    const flags = openFlag.readWrite | openFlag.create;
    let code: number = resultCode.ok;
    const file = this.vfs.opening(database, () => {
      this.#check();
      try {
        code = api.sqlite3_open_v2(this.#fileName, this.#results, flags, 0);
      } catch (error) {
        throw this.#brokenBy(error);
      }
    });
    const pointer = memory.readUint32(this.#results);
    if (code === resultCode.ok && file !== undefined) {
      const connection = this.#makeConnection(this, file, pointer);
      this.#connections.set(pointer, connection);
      return connection;
    }
    const message = pointer === 0 ? 'out of memory' : this.errorMessage(pointer);
    if (pointer !== 0) api.sqlite3_close_v2(pointer);
    throw DqliteError.fromSqlite(code, message);
  }

  /** Wraps SQLite's SQL functions and compiler. Call this once, before any statement of a client. */
  patch({ attachIndex, locations, rawModule, stride }: PrivateLayout): void {
    const { build } = this;
    this.packer = packerFor(build, stride);
    beforeRandomFunctions(build, locations, () => this.beforeDraw());
    guardFunctions(build, locations);
    this.meter.wrap(locations);
    hookAttach(build, attachIndex, (pointer, isMemory) => {
      this.connectionAt(pointer).attachments.lastIsMemory = isMemory;
    });
    if (rawModule !== undefined)
      hookRawPages(build, rawModule, (pointer) => this.connectionAt(pointer));
    hookCompiler(build, this.compileBudget, (pointer) =>
      this.checks.refusesAction(this.#connections.get(pointer)),
    );
    // Only the first instance is probed, and all must check at the same points in a simulation.
    this.meter.reset();
  }

  /**
   * Installs the authorizer and the commit hook. Must be called before any client statement runs.
   */
  admitClients(connection: CoreConnection): void {
    this.#byFile.set(connection.file, connection);
    const { api } = this.build;
    const { pointer } = connection;
    api.sqlite3_set_authorizer(pointer, this.#callbacks.authorize, pointer);
    api.sqlite3_commit_hook(pointer, this.#callbacks.refusesCommit, 0);
  }

  /**
   * Forces SQLite to recompile every statement of a connection before its next run, which is a side
   * effect of setting the authorizer.
   */
  expireStatements({ pointer }: CoreConnection): void {
    this.build.api.sqlite3_set_authorizer(pointer, this.#callbacks.authorize, pointer);
  }

  /** Returns `sqlite3_txn_state` for the main database, or the highest state of any database. */
  transactionState(connection: number, of: 'main' | 'any'): SqliteTransactionState {
    const schema = of === 'main' ? this.#fileName : 0;
    return transactionStates[this.build.api.sqlite3_txn_state(connection, schema)] ?? 'none';
  }

  /**
   * Returns true if the last `prepare` read more of the schema than the file can hold. SQLite does
   * not notice b-tree pages with several parents, so a few corrupt pages can yield billions of rows.
   */
  isSchemaEndless({ database, file }: CoreConnection): boolean {
    const steps = this.checks.schemaSteps - spareSchemaSteps;
    return steps > 0 && steps > Math.max(file.sizeBytes, database.head.pageCount * pageBytes);
  }

  /** Returns true if the running statement must stop. See `StopCheck`. */
  mustStop(connection: CoreConnection, beforeLongStep: boolean): boolean {
    // Never stop after a commit. SQLite still calls the progress handler then, and stopping would
    // report a successful write as failed.
    if (connection.file.hasCommitted) return false;
    const stops =
      (this.verdict !== undefined || connection.shouldStop?.(beforeLongStep) === true) &&
      this.#canStop(connection.pointer);
    if (stops && connection.ignoresSchemaErrors) connection.file.hasInterrupted = true;
    if (stops && connection.confined) connection.confinement.hasStopped = true;
    return stops;
  }

  /** Enables or disables the calls to the connection's `shouldStop` between VM steps. */
  watchProgress({ pointer }: CoreConnection, isOn: boolean): void {
    const { api } = this.build;
    const steps = isOn ? this.meter.stepsPerTick : 0;
    api.sqlite3_progress_handler(pointer, steps, this.#callbacks.progress, pointer);
  }

  /**
   * Makes statements see the time and random numbers of `seed`, or real ones again if `seed` is
   * undefined.
   */
  repeat(seed: ReplaySeed | undefined): void {
    if (this.replayableHost.repeat(seed)) this.#forgetSeed();
  }

  /**
   * Fills instance memory with random bytes as `randomblob()` would, so that a replayed statement
   * gets the same bytes.
   */
  drawRandom(pointer: number, length: number): void {
    this.beforeDraw();
    this.build.api.sqlite3_randomness(length, pointer);
  }

  /** Looks up a connection by its `sqlite3 *`. */
  connectionAt(pointer: number): CoreConnection {
    const connection = this.#connections.get(pointer);
    assert(connection !== undefined, 'SQLite runs statements of open connections');
    return connection;
  }

  /** Call this before anything draws from SQLite's generator for a statement that may be replayed. */
  beforeDraw(): void {
    if (this.replayableHost.draws()) this.#forgetSeed();
  }

  /** Makes SQLite reseed from the host when it next needs a random number. */
  #forgetSeed(): void {
    if (!this.broken) this.build.api.sqlite3_randomness(0, 0);
  }

  /**
   * Compiles a statement and sets `tail`. Returns the `sqlite3_stmt *`, 0 if there was no
   * statement, or -1 on error.
   */
  prepare(connection: number, start: number, lengthWithNul: number): number {
    this.#check();
    const { api, memory } = this.build;
    const results = this.#results;
    let code: number;
    this.checks.compiling = connection;
    this.checks.programBytes = 0;
    // SQLite also calls the progress handler while it compiles a long statement, so allow for that.
    this.checks.schemaSteps = -lengthWithNul;
    try {
      code = api.sqlite3_prepare_v3(connection, start, lengthWithNul, 0, results, results + 4);
    } catch (error) {
      throw this.#brokenBy(error);
    } finally {
      this.checks.compiling = 0;
      this.compileBudget.end();
    }
    if (code !== resultCode.ok) return -1;
    this.tail = memory.readUint32(results + 4);
    return memory.readUint32(results);
  }

  /** @param on the statement's connection. If omitted, its `Confinement` never fails an allocation */
  step(statement: number, on?: CoreConnection): number {
    this.#check();
    const { checks } = this;
    const { connection, statement: outer } = checks;
    checks.programBytes = 0;
    checks.track(on, statement);
    try {
      return this.#unlessOverruled(statement, this.build.api.sqlite3_step(statement));
    } catch (error) {
      throw this.#brokenBy(error);
    } finally {
      checks.track(connection, outer);
      this.compileBudget.end();
    }
  }

  /**
   * Steps a statement and encodes its rows inside the WebAssembly instance. See `RowPacker.run`.
   */
  packRows(
    on: CoreConnection,
    statement: number,
    shape: RowShape,
    onRow: boolean,
    limitBytes: number,
  ): number {
    this.#check();
    const { checks, packer } = this;
    assert(packer !== undefined, 'the engine is patched');
    checks.programBytes = 0;
    checks.track(on, statement);
    try {
      return this.#unlessOverruled(statement, packer.run(statement, shape, onRow, limitBytes));
    } catch (error) {
      throw this.#brokenBy(error);
    } finally {
      checks.track(undefined, 0);
      this.compileBudget.end();
    }
  }

  /** SQLite may return one more row after a `verdict`, and that row may be wrong. */
  #unlessOverruled(statement: number, code: number): number {
    if (this.verdict === undefined) return code;
    this.build.api.sqlite3_reset(statement);
    return resultCode.noMemory;
  }

  reset(statement: number, discards = false): void {
    this.#check();
    this.isDiscarding = discards;
    try {
      this.build.api.sqlite3_reset(statement);
    } catch (error) {
      throw this.#brokenBy(error);
    }
    this.isDiscarding = false;
    this.functionMemory?.statementEnded();
  }

  finalize(statement: number): void {
    this.#check();
    try {
      this.build.api.sqlite3_finalize(statement);
    } catch (error) {
      throw this.#brokenBy(error);
    }
    this.functionMemory?.statementEnded();
  }

  /** Frees a connection and its statements. Never throws. */
  close(connection: CoreConnection): void {
    this.#connections.delete(connection.pointer);
    this.#byFile.delete(connection.file);
    try {
      for (const statement of connection.statements) statement.finalize();
      this.#check();
      this.build.api.sqlite3_close_v2(connection.pointer);
    } catch {
      // The instance is broken, so the connection cannot be closed. It is freed when the owner
      // discards the instance.
      this.broken = true;
    }
  }

  /**
   * Starts copying a database. Returns 0 on failure, in which case SQLite reports the error on the
   * destination connection.
   */
  startBackup(from: DatabaseRef, to: DatabaseRef): number {
    this.#check();
    const { api, memory } = this.build;
    const [source, target] = [from.name, to.name].map((name) => memory.cString(name));
    if (source === undefined || target === undefined) return 0;
    const backup = api.sqlite3_backup_init(
      to.connection.pointer,
      target,
      from.connection.pointer,
      source,
    );
    memory.free(source);
    memory.free(target);
    return backup;
  }

  /** Copies up to `pages` pages and returns SQLite's result code, which is `ok` if more remain. */
  stepBackup(backup: number, pages: number): number {
    this.#check();
    try {
      return this.build.api.sqlite3_backup_step(backup, pages);
    } catch (error) {
      throw this.#brokenBy(error);
    }
  }

  finishBackup(backup: number): void {
    if (!this.broken) this.build.api.sqlite3_backup_finish(backup);
  }

  /** Makes SQLite reload the schema. */
  forgetSchema(connection: CoreConnection): void {
    this.execute(connection.pointer, 'PRAGMA writable_schema=RESET');
  }

  /**
   * Runs an internal query, and returns true if its first value is nonzero.
   * @param sql the query, with its bytes decoded as Latin-1
   */
  holds(connection: CoreConnection, sql: string): boolean {
    const bytes = Buffer.from(sql, 'latin1');
    const start = this.text.place(bytes, 0);
    const pointer = this.prepare(connection.pointer, start, bytes.length + 1);
    if (pointer < 0) throw connection.failure('compile');
    try {
      const code = this.step(pointer);
      if (code === resultCode.row) return this.build.columnInteger(pointer, 0) !== 0n;
      if (code === resultCode.done) return false;
      throw connection.failure();
    } finally {
      this.finalize(pointer);
    }
  }

  /** Runs internal statements separated by semicolons, discarding their rows. */
  execute(connection: number, sql: string): void {
    const { api } = this.build;
    for (const statement of sql.split(';')) {
      const bytes = Buffer.from(statement);
      const start = this.text.place(bytes, 0);
      const pointer = this.prepare(connection, start, bytes.length + 1);
      let code = pointer < 0 ? resultCode.error : this.step(pointer);
      while (code === resultCode.row) code = this.step(pointer);
      if (code !== resultCode.done) {
        const extended = api.sqlite3_extended_errcode(connection);
        throw DqliteError.fromSqlite(extended, this.errorMessage(connection));
      }
      this.finalize(pointer);
    }
  }

  /** Returns the current value of a `sqlite3_db_status`. */
  statusOf(connection: number, name: keyof typeof connectionStatus): number {
    const { api, memory } = this.build;
    api.sqlite3_db_status(connection, connectionStatus[name], this.#results, this.#results + 4, 0);
    return memory.readUint32(this.#results);
  }

  /** Returns SQLite's message for the last error on a connection. */
  errorMessage(connection: number): string {
    const pointer = this.build.api.sqlite3_errmsg(connection) >>> 0;
    const { bytes } = this.build.memory;
    return Buffer.from(bytes.buffer, pointer, cStringLength(bytes, pointer)).toString();
  }

  /** Releases all locks and versions that the instance holds, without calling into it. */
  discard(): void {
    this.broken = true;
    this.vfs.abandon();
    this.functionMemory?.close();
    this.#connections.clear();
    this.#byFile.clear();
  }

  /**
   * Returns true if interrupting is safe, which is the case only while a statement is being
   * compiled or is running. SQLite also calls the progress handler after a statement has finished
   * its work, and stopping then would fail the statement but leave its changes in the transaction.
   */
  #canStop(connection: number): boolean {
    return this.checks.isCompiling || this.isRunning(connection);
  }

  /** Returns true if any statement on this `sqlite3 *` has started and not yet finished. */
  isRunning(connection: number): boolean {
    const { api } = this.build;
    let statement = api.sqlite3_next_stmt(connection, 0);
    while (statement !== 0 && api.sqlite3_stmt_busy(statement) === 0) {
      statement = api.sqlite3_next_stmt(connection, statement);
    }
    return statement !== 0;
  }

  #check(): void {
    if (this.broken) throw new EngineBroken('the engine was discarded after a failure inside it');
  }

  #brokenBy(cause: unknown): EngineBroken {
    this.broken = true;
    return new EngineBroken('a call into the engine did not return', { cause });
  }
}
