import { availableParallelism } from 'node:os';
import { system } from '../runtime/native/system.ts';
import { memoryMarks } from '../runtime/process/memory-guard.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import { type SharedHeadroom, sharedHeadroom } from '../runtime/process/shared-headroom.ts';
import { type Config, enforcedMemoryLimit, memoryBudget } from '../settings/config.ts';
import { defaultSqlThreads } from '../settings/options.ts';
import type { Engine } from '../sql/engine.ts';
import type { EngineLimits } from '../sql/engines/limits.ts';
import { ThreadPool } from '../sql/thread/thread-pool.ts';
import { sqlThreadCreator } from '../sql-loader/create-sql-thread.ts';
import { compileEngine, loadEngine, withoutForeignCode } from '../sql-loader/engine-loader.ts';
import { newUse } from '../vfs/files/temporary-space.ts';
import type { PageStore } from '../vfs/page-store.ts';
import { memoryForData } from './create-page-store.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import type { LoadedSql } from './load-sql.ts';

/** The SQLite engines and SQL threads of one server. */
export interface StartedSql {
  readonly loaded: LoadedSql | undefined;
  /** Runs statements on the main thread. */
  readonly engine: Engine;
  /** Creates a replacement for an engine that has failed. */
  readonly createEngine: () => Engine;
  /** Returns the most recently created engine. */
  readonly currentEngine: () => Engine;
  /** The threads that run long statements. */
  readonly threads: ThreadPool;
  /** Undefined unless the server enforces a memory limit. */
  readonly headroom: SharedHeadroom | undefined;
}

/**
 * Compiles SQLite, and creates the main thread's engine and the SQL thread pool.
 * @param directory where to put scratch files
 * @throws UsageError if the engine's package is not installed
 */
export function startSql(
  deps: DaemonDependencies,
  loaded: LoadedSql | undefined,
  store: PageStore,
  directory: string,
): StartedSql {
  const { config, logger } = deps;
  const foreign = loaded?.trial.foreign;
  const ofThreads = loaded?.engine ?? compileEngine(config.engine);
  const compiled = foreign?.isOtherBuild === true ? compileEngine('sqlite-wasm') : ofThreads;
  const limits = engineLimits(config);
  const budget = memoryBudget(config);
  const enforcedBytes = enforcedMemoryLimit(deps);
  const headroom = enforcedBytes === undefined ? undefined : sharedHeadroom(enforcedBytes);
  // The main thread's SQLite engine lives as long as the server, and its memory never shrinks, so
  // cap it at a fixed share of the memory budget. That share assumes the lower limits on clients
  // that only `--memory-limit` sets.
  const isCapped =
    headroom !== undefined && budget !== undefined && config.memoryLimit !== undefined;
  const mayGrow = isCapped ? (_: number, size: number) => size <= budget.engineBytes : undefined;
  const newEngine = loadEngine(
    compiled,
    { ...limits, mayGrow, now: nodeClock.now },
    undefined,
    withoutForeignCode(foreign),
  );
  let engine = newEngine();
  return {
    loaded,
    engine,
    createEngine: () => {
      engine = newEngine();
      return engine;
    },
    currentEngine: () => engine,
    headroom,
    threads: new ThreadPool({
      createThread: sqlThreadCreator(
        {
          engine: ofThreads,
          extensions: loaded?.trial,
          timerMs: loaded?.timerMs,
          limits,
          pageLimits: store.limits,
          directory,
          headroom,
        },
        logger,
        loaded?.loadTimeoutMs,
      ),
      foreignCode: foreign && (foreign.hasState ? 'stateful' : 'stateless'),
      clock: nodeClock,
      store,
      // Even with `--sql-threads 0`, a statement that would stall the server needs a thread.
      maxThreads: config.sqlThreads || defaultSqlThreads,
      processors: availableParallelism(),
      hasRequests: busySinceLastCall(),
      waitingThreads: Math.min(availableParallelism(), maxWaitingProcessors) + 1,
      isMemoryShort: () =>
        enforcedBytes !== undefined &&
        system.residentBytes() >= memoryMarks.throttle * enforcedBytes,
      // Once the pool has used up its share of the memory budget, start more threads only if the
      // process has memory to spare.
      hasMemory: (size) =>
        budget === undefined ||
        deps.isEmbedded === true ||
        size < budget.clients.sqlThreads ||
        system.residentBytes() < memoryMarks.reclaim * budget.limitBytes,
    }),
  };
}

/**
 * The SQL thread pool keeps one idle thread per CPU, plus one. At most this many CPUs are counted,
 * since each thread uses about 10 MiB.
 */
const maxWaitingProcessors = 4;

/** The event loop utilization below which the main thread is considered to have no requests. */
const idleShare = 0.03;
/** About the time that the main thread needs to start or finish a statement on an SQL thread. */
const handoverMs = 1;

/**
 * Returns a function that reports whether the main thread has been busy since the previous call,
 * apart from its work for the long statements themselves.
 */
function busySinceLastCall(): (handovers: number) => boolean {
  let seen = performance.eventLoopUtilization();
  return (handovers) => {
    const present = performance.eventLoopUtilization();
    const { active, idle } = performance.eventLoopUtilization(present, seen);
    seen = present;
    return active - handovers * handoverMs > idleShare * (active + idle);
  };
}

/** Returns the statement limits that all threads share. */
function engineLimits(config: Config): Partial<EngineLimits> {
  return {
    statementBytes: config.maxStatementSize,
    valueBytes: config.maxValueSize,
    temporaryBytes: config.maxTemporarySize,
    temporaryFileBytes: Math.floor(memoryForData(config) / 32),
    temporaryUse: newUse(),
  };
}
