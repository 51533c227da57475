import type { MainFile } from '../../vfs/files/main-file.ts';
import type { Confinement, ConfiningCore } from '../confinement.ts';
import type { Connection, StopCheck } from '../engine.ts';
import { allocationsPerCheck, type CompileBudget } from './compile-budget.ts';
import type { WorkChecks } from './work-meter.ts';

/** SQLITE_STMTSTATUS_REPREPARE */
const recompilations = 5;

/** The parts of `CoreConnection` that the checks use. */
interface CheckedConnection extends Connection {
  readonly confinement: Confinement;
  readonly file: MainFile;
  readonly pointer: number;
  readonly shouldStop: StopCheck | undefined;
}

/** The same for `SqliteCore`. */
interface CheckedCore extends ConfiningCore {
  readonly compileBudget: CompileBudget;
  connectionAt(pointer: number): CheckedConnection;
  isSchemaEndless(connection: CheckedConnection): boolean;
}

/**
 * Tracks what SQLite is doing, and passes each question of the `WorkMeter` to the limit that
 * applies: the `CompileBudget`, the connection's `Confinement`, or its progress handler.
 */
export class StopChecks {
  /** The `sqlite3 *` during `sqlite3_prepare`, and otherwise 0. */
  compiling = 0;
  /** The VM steps that the last call into SQLite has spent on loading the schema. */
  schemaSteps = 0;
  /** The connection and `sqlite3_stmt *` that are being stepped. */
  connection: CheckedConnection | undefined;
  statement = 0;
  /**
   * An upper bound on the size of the instruction arrays that the last call into SQLite compiled,
   * or 0 if they are small. It is the size of the largest array that grew during the compilation.
   */
  programBytes = 0;
  /** While SQLite recompiles `statement`, the number of times that it had done so before. */
  #recompiledBefore: number | undefined;
  readonly #core: CheckedCore;
  readonly callbacks: WorkChecks;

  constructor(core: CheckedCore, connections: ReadonlyMap<number, CheckedConnection>) {
    this.#core = core;
    const mustStop = (pointer: number, isLong: boolean): boolean => {
      const connection = connections.get(pointer);
      return connection !== undefined && core.mustStop(connection, isLong);
    };
    this.callbacks = {
      progress: (pointer) => {
        const loading = this.loadingSchema;
        if (loading === undefined) return this.#stopsCompiling() || mustStop(pointer, false);
        return this.#stopsLoading(loading) || (this.isCompiling && mustStop(pointer, false));
      },
      stopsCall: mustStop,
      exceedsCompileBudget: () => core.compileBudget.refuses(allocationsPerCheck),
      refusesAllocation: (sizeBytes, isOverdue, inUnknownCall) => {
        const { connection } = this;
        if (this.loadingSchema !== undefined) core.compileBudget.beginAgain(connection?.shouldStop);
        else if (!(this.isCompiling || this.#isRecompiling())) {
          return connection?.confinement.refuses(sizeBytes, isOverdue, inUnknownCall) === true;
        } else if (sizeBytes > this.programBytes && !this.#allocatesCache())
          core.compileBudget.noteBlock(sizeBytes);
        return isOverdue && core.compileBudget.refuses(0);
      },
      grows: (sizeBytes) => {
        if (!(this.isCompiling || this.#isRecompiling()) || this.loadingSchema !== undefined)
          return;
        this.programBytes = Math.max(this.programBytes, sizeBytes);
        this.connection?.confinement.admitProgram(sizeBytes);
      },
    };
  }

  get isCompiling(): boolean {
    return this.compiling !== 0;
  }

  /** The connection whose schema SQLite is loading, if it is. */
  get loadingSchema(): CheckedConnection | undefined {
    const core = this.#core;
    const connection = this.#current();
    if (connection === undefined) return undefined;
    const mayLoad =
      this.isCompiling ||
      (connection.confined &&
        !connection.file.hasCommitted &&
        core.build.api.sqlite3_stmt_busy(this.statement) === 0);
    return mayLoad && this.#runsNewStatement(connection) ? connection : undefined;
  }

  /**
   * True during a load at the start of a step. It is exempt from the statement's short time budget,
   * since a large schema would otherwise never be loaded.
   */
  get isReloadingSchema(): boolean {
    return !this.isCompiling && this.loadingSchema !== undefined;
  }

  /** Sets the statement that is being stepped. Steps nest, so the caller restores the outer one. */
  track(connection: CheckedConnection | undefined, statement: number): void {
    this.connection = connection;
    this.statement = statement;
    this.#recompiledBefore = undefined;
    this.schemaSteps = 0;
    this.#core.meter.expectValuesOf(connection?.confinement.largestBytes ?? 0);
  }

  /** Called by the authorizer and `hookCompiler`. Returns true if the compilation must fail. */
  refusesAction(connection: CheckedConnection | undefined): boolean {
    const { build, compileBudget } = this.#core;
    if (!this.isCompiling && connection?.file.hasCommitted === false) {
      compileBudget.beginAgain(connection.shouldStop);
      if (this.statement !== 0 && build.api.sqlite3_stmt_busy(this.statement) === 0) {
        this.#recompiledBefore = this.#recompilations();
      }
    }
    return compileBudget.refusesAction();
  }

  /**
   * SQLite lists the newest statements first. During a load, these are the query of the schema and
   * the definition that is being parsed. The rest of the list may be long.
   */
  #runsNewStatement({ pointer }: CheckedConnection): boolean {
    const { api } = this.#core.build;
    const newest = api.sqlite3_next_stmt(pointer, 0);
    return (
      api.sqlite3_stmt_busy(newest) !== 0 ||
      api.sqlite3_stmt_busy(api.sqlite3_next_stmt(pointer, newest)) !== 0
    );
  }

  #current(): CheckedConnection | undefined {
    return this.isCompiling ? this.#core.connectionAt(this.compiling) : this.connection;
  }

  /** SQLite allocates its page cache in one block, between taking a lock and starting to read. */
  #allocatesCache(): boolean {
    const connection = this.#current();
    return connection?.idle === false && connection.transactionState('main') === 'none';
  }

  #stopsLoading(connection: CheckedConnection): boolean {
    const core = this.#core;
    core.compileBudget.restart();
    this.schemaSteps += core.limits.stepsPerCheck;
    if (this.isCompiling) return core.isSchemaEndless(connection);
    core.compileBudget.beginAgain(connection.shouldStop);
    const isLong = core.compileBudget.refuses(0) || core.isSchemaEndless(connection);
    return isLong && core.mustStop(connection, true);
  }

  #stopsCompiling(): boolean {
    const core = this.#core;
    if (this.isCompiling || this.#isRecompiling()) return core.compileBudget.refuses(0);
    core.compileBudget.progressed();
    return false;
  }

  #isRecompiling(): boolean {
    const before = this.#recompiledBefore;
    return before !== undefined && before === this.#recompilations();
  }

  #recompilations(): number {
    return this.#core.build.api.sqlite3_stmt_status(this.statement, recompilations, 0);
  }
}
