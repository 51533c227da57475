import { assert } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import type { RowShape } from '../../protocol/row-writer.ts';
import { cStringLength } from '../../vfs/files/linear-memory.ts';
import type { MainFile } from '../../vfs/files/main-file.ts';
import type { PagedDatabase } from '../../vfs/files/paged-database.ts';
import { batchAtomic, openFlag, resultCode } from '../../vfs/files/sqlite-codes.ts';
import { chunkBytes, TemporarySpace } from '../../vfs/files/temporary-space.ts';
import type { PragmaAnswer } from '../../vfs/files/vfs.ts';
import { Vfs } from '../../vfs/files/vfs.ts';
import { isPragma } from '../authorizer.ts';
import type { ConnectionUses } from '../connection-uses.ts';
import type { Connection, SqliteTransactionState, Statement, StopCheck } from '../engine.ts';
import { EngineBroken } from '../engine.ts';
import type { SqliteBuild } from './build.ts';
import { type CompileWatcher, callbacksFor } from './callbacks.ts';
import { CompileBudget } from './compile-budget.ts';
import { ConnectionCounts } from './connection-counts.ts';
import { guardFunctions } from './function-guards.ts';
import { type EngineHost, RepeatableHost, type ReplaySeed } from './host.ts';
import type { EngineLimits } from './limits.ts';
import { PlaceholderModule } from './placeholder-module.ts';
import { beforeRandomFunctions } from './random-functions.ts';
import { packerFor, type RowPacker } from './row-packer.ts';
import { TextArea } from './text-area.ts';
import { layoutProbe, strideOfValues } from './value-layout.ts';
import { ioMethodsBytes, registerVfs } from './vfs-structs.ts';

// https://www.sqlite.org/c3ref/c_limit_attached.html
const limitId = { length: 0, likePatternLength: 8 } as const;
/** SQLite's default for patterns of LIKE and GLOB. */
const patternBytes = 50_000;
const confinedBytes = 4096;
const confinedPatternBytes = 100;
/** SQLITE_DBSTATUS_DEFERRED_FKS */
const deferredForeignKeys = 10;

/** The results of `sqlite3_txn_state`. */
const transactionStates = ['none', 'read', 'write'] as const;

/** What SQLite did when it failed. */
export type Doing = 'compile' | 'run';

/** An SQL connection as this folder sees it: a `sqlite3 *` with its main file. `SqliteConnection` implements it. */
export interface CoreConnection extends Connection {
  readonly core: SqliteCore;
  readonly file: MainFile;
  /** The `sqlite3 *`. */
  readonly pointer: number;
  readonly uses: ConnectionUses;
  /** The statements that are not finalized. */
  readonly statements: Set<Statement>;
  readonly shouldStop: StopCheck | undefined;
  /** The client may have switched on `writable_schema`. */
  readonly ignoresSchemaErrors: boolean;
  /**
   * With `writable_schema`, SQLite ignores an interrupt while it loads the schema, and carries on
   * with the objects it has read so far. A write would then miss indexes and triggers, so nothing
   * compiles until `discardPartialSchema` has been called.
   */
  readonly mayHavePartialSchema: boolean;
  /** Call this when a call into SQLite has returned. Returns whether that call counts as interrupted. */
  discardPartialSchema(): boolean;
  answerPragma(name: string, argument: string | undefined): PragmaAnswer | undefined;
  holds(sql: string): boolean;
  unnoted<Result>(run: () => Result): Result;
  refreshSchema(): void;
  forgetSchema(): void;
  failure(doing?: Doing): DqliteError;
}

/** The memory that the added SQL functions hold outside of the instance. */
interface FunctionMemory {
  statementEnded(): void;
  close(): void;
}

type MakeConnection = (core: SqliteCore, file: MainFile, pointer: number) => CoreConnection;

/** A database of an SQL connection: `main`, `temp`, or the name of an attached one. */
export interface DatabasePlace {
  readonly connection: CoreConnection;
  readonly name: string;
}

/**
 * One instance of SQLite in WebAssembly, and the calls into it that may fail inside SQLite. When such a call throws, the state
 * of the instance is unknown: `broken` becomes true, and every later call throws `EngineBroken`.
 */
export class SqliteCore {
  readonly build: SqliteBuild;
  readonly text: TextArea;
  readonly counts: ConnectionCounts;
  readonly vfs: Vfs;
  readonly placeholder: PlaceholderModule;
  /** The time and the random numbers that statements see. */
  readonly chance: RepeatableHost;
  /** The address behind the last statement that `prepare` has compiled. */
  tail = 0;
  broken = false;
  /** Packs rows inside the instance. Undefined when the layout of values in its memory is unknown: see value-layout.ts. */
  packer: RowPacker | undefined;
  /** See `WasmEngine.guardsFunctions`. */
  guardsFunctions = false;
  /** Undefined when the build has no added functions. */
  functionMemory: FunctionMemory | undefined;
  readonly compileBudget = new CompileBudget();
  #probed = false;
  #compiling = false;
  /** The key is the `sqlite3 *`. */
  readonly #connections = new Map<number, CoreConnection>();
  readonly #byFile = new Map<MainFile, CoreConnection>();
  readonly #callbacks: Readonly<Record<'authorize' | 'progress', number>>;
  /** See EngineLimits. */
  readonly stepsPerCheck: number;
  readonly #makeConnection: MakeConnection;
  readonly #valueBytes: number;
  /** "main", which is also the name of the schema. */
  readonly #fileName: number;
  /** The address of two pointers into which C functions write their results. */
  readonly #results: number;

  constructor(
    build: SqliteBuild,
    host: EngineHost,
    limits: EngineLimits,
    makeConnection: MakeConnection,
  ) {
    this.#makeConnection = makeConnection;
    this.build = build;
    this.#valueBytes = limits.valueBytes;
    this.stepsPerCheck = limits.stepsPerCheck;
    this.counts = new ConnectionCounts(build);
    const { memory } = build;
    this.chance = new RepeatableHost(host);
    const space = new TemporarySpace(limits.temporaryBytes, limits.temporaryUse);
    if (limits.countsMemory) memory.growWithin(space);
    memory.mayGrow = (moreBytes, sizeBytes) => {
      const isAllowed = limits.mayGrow?.(moreBytes, sizeBytes) ?? true;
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
    this.vfs.onPragma = (file, name, argument) =>
      this.#byFile.get(file)?.answerPragma(name, argument);
    const ioMethods = memory.allocate(ioMethodsBytes);
    const stops = (pointer: number): boolean => {
      const connection = this.#connections.get(pointer);
      if (!this.#compiling) this.compileBudget.progressed();
      else if (this.isRunning(pointer)) this.compileBudget.restart();
      return connection !== undefined && this.mustStop(connection, false);
    };
    build.stackGuard.isOverBudget = () => this.compileBudget.refuses();
    const compiles: CompileWatcher = (pointer, code, first, second, database) => {
      const connection = this.#connections.get(pointer);
      if (isPragma(memory, code, first, 'case_sensitive_like') && this.isRunning(pointer)) {
        // See like-pragma.ts.
        return false;
      }
      if (!this.#compiling && connection?.file.hasCommitted === false) {
        this.compileBudget.beginAgain(connection.shouldStop);
      }
      connection?.uses.note(memory, code, first, second, database);
      return connection?.mayHavePartialSchema !== true;
    };
    this.placeholder = new PlaceholderModule(build);
    const pointers = build.install(
      callbacksFor(this.vfs, memory, this.chance, ioMethods, stops, compiles, this.placeholder),
    );
    registerVfs(build, pointers, ioMethods);
    beforeRandomFunctions(build, () => this.#beforeDraw());
    this.placeholder.setMethods(pointers);
    this.#callbacks = pointers;
    this.text = new TextArea(memory);
    // The same name for every database. SQLite would treat a client's name like ":memory:" in a special way.
    this.#fileName = memory.permanentCString('main');
    this.#results = memory.allocate(8);
  }

  /** Opens an SQL connection with SQLite's own settings. */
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

  /** Finds out on the first connection whether rows can be read from memory. Later calls do nothing. */
  probeValues({ pointer }: CoreConnection): void {
    if (this.#probed) return;
    this.#probed = true;
    const sql = Buffer.from(layoutProbe);
    const statement = this.prepare(pointer, this.text.place(sql, 0), sql.length + 1);
    if (statement <= 0) return;
    if (this.step(statement) === resultCode.row) {
      const stride = strideOfValues(this.build, statement);
      if (stride > 0) {
        this.packer = packerFor(this.build, stride);
        this.guardsFunctions = guardFunctions(this.build);
      }
    }
    this.finalize(statement);
  }

  /** Checks the statements of this connection from now on: call this before the first statement of a client. */
  admitClients(connection: CoreConnection): void {
    this.#byFile.set(connection.file, connection);
    const { api } = this.build;
    const { pointer } = connection;
    api.sqlite3_set_authorizer(pointer, this.#callbacks.authorize, pointer);
  }

  /** Makes SQLite compile each statement of a connection again before its next run. Setting the authorizer has that effect. */
  expireStatements({ pointer }: CoreConnection): void {
    this.build.api.sqlite3_set_authorizer(pointer, this.#callbacks.authorize, pointer);
  }

  /** See `Connection.transactionState`. */
  transactionState(connection: number, of: 'main' | 'any'): SqliteTransactionState {
    const schema = of === 'main' ? this.#fileName : 0;
    return transactionStates[this.build.api.sqlite3_txn_state(connection, schema)] ?? 'none';
  }

  /** Whether the running statement has to stop. See `StopCheck`. */
  mustStop(connection: CoreConnection, beforeLongStep: boolean): boolean {
    // SQLite also asks after a commit. If it stopped then, a write that has happened would be reported as a failure.
    if (connection.file.hasCommitted) return false;
    const stops =
      connection.shouldStop?.(beforeLongStep) === true && this.#canStop(connection.pointer);
    if (stops && connection.ignoresSchemaErrors) connection.file.hasInterrupted = true;
    return stops;
  }

  /** Makes SQLite call `shouldStop` of the connection after every `steps` steps of its virtual machine. 0 ends the calls. */
  watchProgress({ pointer }: CoreConnection, steps: number): void {
    const { api } = this.build;
    api.sqlite3_progress_handler(pointer, steps, this.#callbacks.progress, pointer);
  }

  /** Statements see the time and the random numbers of `seed` from now on. Undefined: the present ones. */
  repeat(seed: ReplaySeed | undefined): void {
    if (this.chance.repeat(seed)) this.#forgetSeed();
  }

  /** Fills memory of the instance as `randomblob()` would: a statement that runs again gets the same bytes. */
  drawRandom(pointer: number, length: number): void {
    this.#beforeDraw();
    this.build.api.sqlite3_randomness(length, pointer);
  }

  /** The connection with this `sqlite3 *`. */
  connectionAt(pointer: number): CoreConnection {
    const connection = this.#connections.get(pointer);
    assert(connection !== undefined, 'SQLite runs statements of open connections');
    return connection;
  }

  #beforeDraw(): void {
    if (this.chance.draws()) this.#forgetSeed();
  }

  /** SQLite asks the host for another seed when it needs the next random number. */
  #forgetSeed(): void {
    if (!this.broken) this.build.api.sqlite3_randomness(0, 0);
  }

  /** See `Connection.confined`. */
  limitSteps({ pointer }: CoreConnection, confined: boolean): void {
    const { api } = this.build;
    api.sqlite3_limit(pointer, limitId.length, confined ? confinedBytes : this.#valueBytes);
    api.sqlite3_limit(
      pointer,
      limitId.likePatternLength,
      confined ? confinedPatternBytes : patternBytes,
    );
  }

  /** Returns a `sqlite3_stmt *`; 0 when there is no statement, -1 after an error. Sets `tail`. */
  prepare(connection: number, start: number, lengthWithNul: number): number {
    this.#check();
    const { api, memory } = this.build;
    const results = this.#results;
    let code: number;
    this.#compiling = true;
    try {
      code = api.sqlite3_prepare_v3(connection, start, lengthWithNul, 0, results, results + 4);
    } catch (error) {
      throw this.#brokenBy(error);
    } finally {
      this.#compiling = false;
      this.compileBudget.end();
    }
    if (code !== resultCode.ok) return -1;
    this.tail = memory.readUint32(results + 4);
    return memory.readUint32(results);
  }

  step(statement: number): number {
    this.#check();
    try {
      return this.build.api.sqlite3_step(statement);
    } catch (error) {
      throw this.#brokenBy(error);
    } finally {
      this.compileBudget.end();
    }
  }

  /** See `RowPacker.run`. */
  packRows(
    packer: RowPacker,
    statement: number,
    shape: RowShape,
    onRow: boolean,
    limitBytes: number,
  ): number {
    this.#check();
    try {
      return packer.run(statement, shape, onRow, limitBytes);
    } catch (error) {
      throw this.#brokenBy(error);
    } finally {
      this.compileBudget.end();
    }
  }

  reset(statement: number): void {
    this.#check();
    try {
      this.build.api.sqlite3_reset(statement);
    } catch (error) {
      throw this.#brokenBy(error);
    }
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
      // The instance is broken. Its owner will discard it, and that frees the connection, too.
      this.broken = true;
    }
  }

  /** Begins to copy a database. Returns 0 when that is impossible: the failure is that of the connection `to`. */
  startBackup(from: DatabasePlace, to: DatabasePlace): number {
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

  /** Copies some pages. Returns SQLite's code: `ok` when there are more. */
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

  /** Makes SQLite read the schema again. */
  forgetSchema(connection: CoreConnection): void {
    this.execute(connection.pointer, 'PRAGMA writable_schema=RESET');
  }

  /** Whether a query of this server itself finds a value other than 0. @param sql one character for each byte */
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

  /** Runs statements of this server itself, separated by semicolons. Ignores their rows. */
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

  /** See `Connection.violatesForeignKeys`. */
  hasDeferredViolations(connection: number): boolean {
    const { api, memory } = this.build;
    api.sqlite3_db_status(connection, deferredForeignKeys, this.#results, this.#results + 4, 0);
    return memory.readUint32(this.#results) !== 0;
  }

  /** SQLite's message for the last error of a connection. */
  errorMessage(connection: number): string {
    const pointer = this.build.api.sqlite3_errmsg(connection) >>> 0;
    const { bytes } = this.build.memory;
    return Buffer.from(bytes.buffer, pointer, cStringLength(bytes, pointer)).toString();
  }

  /** Releases all locks and versions that the instance holds, without a call into it. */
  discard(): void {
    this.broken = true;
    this.vfs.abandon();
    this.functionMemory?.close();
    this.#connections.clear();
    this.#byFile.clear();
  }

  /** SQLite also asks when a statement has done everything. Then its changes would stay in the transaction, but it would fail. */
  #canStop(connection: number): boolean {
    return this.#compiling || this.isRunning(connection);
  }

  /** Whether a statement of this `sqlite3 *` has begun and not ended. */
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
