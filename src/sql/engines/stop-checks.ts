import { allocationsPerCheck } from './compile-budget.ts';
import type { CoreConnection, SqliteCore } from './core.ts';
import type { WorkChecks } from './work-meter.ts';

/** SQLITE_STMTSTATUS_REPREPARE */
const recompilations = 5;

/**
 * Tracks what SQLite is doing, and passes each question of the `WorkMeter` to the limit that
 * applies: the `CompileBudget`, the connection's `Confinement`, or its progress handler.
 */
export class StopChecks {
  /** The `sqlite3 *` during `sqlite3_prepare`, and otherwise 0. */
  compiling = 0;
  /** The VM steps that the last `sqlite3_prepare` has spent on loading the schema. */
  schemaSteps = 0;
  /** The connection and `sqlite3_stmt *` that are being stepped. */
  connection: CoreConnection | undefined;
  statement = 0;
  /**
   * An upper bound on the size of the instruction arrays that the last call into SQLite compiled,
   * or 0 if they are small. It is the size of the largest array that grew during the compilation.
   */
  programBytes = 0;
  /** While SQLite recompiles `statement`, the number of times that it had done so before. */
  #recompiledBefore: number | undefined;
  readonly #core: SqliteCore;
  readonly callbacks: WorkChecks;

  constructor(core: SqliteCore, connections: ReadonlyMap<number, CoreConnection>) {
    this.#core = core;
    const mustStop = (pointer: number, isLong: boolean): boolean => {
      const connection = connections.get(pointer);
      return connection !== undefined && core.mustStop(connection, isLong);
    };
    this.callbacks = {
      progress: (pointer) => this.#stopsCompiling(pointer) || mustStop(pointer, false),
      stopsCall: mustStop,
      exceedsCompileBudget: () => core.compileBudget.refuses(allocationsPerCheck),
      refusesAllocation: (sizeBytes, isOverdue, inUnknownCall) =>
        this.isCompiling || this.#isRecompiling()
          ? isOverdue && core.compileBudget.refuses(0)
          : this.connection?.confinement.refuses(sizeBytes, isOverdue, inUnknownCall) === true,
      grows: (sizeBytes) => {
        if (!(this.isCompiling || this.#isRecompiling())) return;
        this.programBytes = Math.max(this.programBytes, sizeBytes);
        this.connection?.confinement.admitProgram(sizeBytes);
      },
    };
  }

  get isCompiling(): boolean {
    return this.compiling !== 0;
  }

  get isLoadingSchema(): boolean {
    return this.isCompiling && this.#core.isRunning(this.compiling);
  }

  /** Sets the statement that is being stepped. Steps nest, so the caller restores the outer one. */
  track(connection: CoreConnection | undefined, statement: number): void {
    this.connection = connection;
    this.statement = statement;
    this.#recompiledBefore = undefined;
    this.#core.meter.expectValuesOf(connection?.confinement.largestBytes ?? 0);
  }

  /** Called by the authorizer. Returns true if the compilation must fail. */
  refusesAction(connection: CoreConnection | undefined): boolean {
    const { build, compileBudget } = this.#core;
    if (!this.isCompiling && connection?.file.hasCommitted === false) {
      compileBudget.beginAgain(connection.shouldStop);
      if (this.statement !== 0 && build.api.sqlite3_stmt_busy(this.statement) === 0) {
        this.#recompiledBefore = this.#recompilations();
      }
    }
    return compileBudget.refusesAction();
  }

  #stopsCompiling(connection: number): boolean {
    const core = this.#core;
    if (this.isLoadingSchema) {
      core.compileBudget.restart();
      this.schemaSteps += core.limits.stepsPerCheck;
      return core.isSchemaEndless(core.connectionAt(connection));
    }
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
