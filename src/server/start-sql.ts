import { availableParallelism } from 'node:os';
import { system } from '../native/system.ts';
import { type Config, enforcedMemoryLimit, memoryBudget } from '../operations/settings/config.ts';
import { memoryMarks } from '../runtime/process/memory-guard.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import { sharedHeadroom } from '../runtime/process/shared-headroom.ts';
import { sqlThreadCreator } from '../runtime/sql-threads/create-sql-thread.ts';
import { compileEngine, loadEngine } from '../runtime/sql-threads/engine-loader.ts';
import type { Engine } from '../sql/engine.ts';
import type { EngineLimits } from '../sql/engines/limits.ts';
import { ThreadPool } from '../sql/thread/thread-pool.ts';
import { newUse } from '../vfs/files/temporary-space.ts';
import type { PageStore } from '../vfs/page-store.ts';
import { memoryForData } from './create-page-store.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';

/** SQLite of one server. */
export interface StartedSql {
  /** Runs the statements of the main thread. */
  readonly engine: Engine;
  /** Makes another one, when the first has failed. */
  readonly createEngine: () => Engine;
  /** The engine that was made last. */
  readonly currentEngine: () => Engine;
  /** Run long statements. */
  readonly threads: ThreadPool;
}

/**
 * Compiles SQLite, and makes what runs it.
 * @param directory for scratch files
 * @throws UsageError when its package is not installed
 */
export function startSql(
  deps: DaemonDependencies,
  store: PageStore,
  directory: string,
): StartedSql {
  const { config, logger } = deps;
  const compiled = compileEngine(config.engine);
  const limits = engineLimits(config);
  const budget = memoryBudget(config);
  const enforcedBytes = enforcedMemoryLimit(deps);
  const headroom = enforcedBytes === undefined ? undefined : sharedHeadroom(enforcedBytes);
  // This engine lives as long as the server and never shrinks, so it has a fixed share.
  const mayGrow = headroom && budget && ((_: number, size: number) => size <= budget.engineBytes);
  const newEngine = loadEngine(compiled, { ...limits, mayGrow });
  let engine = newEngine();
  return {
    engine,
    createEngine: () => {
      engine = newEngine();
      return engine;
    },
    currentEngine: () => engine,
    threads: new ThreadPool({
      createThread: sqlThreadCreator(
        { engine: compiled, limits, pageLimits: store.limits, directory, headroom },
        logger,
      ),
      clock: nodeClock,
      store,
      maxThreads: config.sqlThreads,
      processors: availableParallelism(),
      hasRequests: busySinceLastCall(),
      waitingThreads: Math.min(availableParallelism(), mostWaitingProcessors) + 1,
      isMemoryShort: () =>
        enforcedBytes !== undefined &&
        system.residentBytes() >= memoryMarks.throttle * enforcedBytes,
      // Threads beyond the budget's share start only while the process has memory to spare.
      hasMemory: (size) =>
        budget === undefined ||
        deps.isEmbedded === true ||
        size < budget.clients.sqlThreads ||
        system.residentBytes() < memoryMarks.reclaim * budget.limitBytes,
    }),
  };
}

/** A thread needs some 10 MiB. On a large machine not every processor has one that waits. */
const mostWaitingProcessors = 4;

/** Without requests the main thread works for less than this share of the time. */
const idleShare = 0.03;

/** The returned function says whether the main thread has had much to do since its last call. */
function busySinceLastCall(): () => boolean {
  let seen = performance.eventLoopUtilization();
  return () => {
    const present = performance.eventLoopUtilization();
    const { utilization } = performance.eventLoopUtilization(present, seen);
    seen = present;
    return utilization > idleShare;
  };
}

/** The limits for the statements of all threads together. */
function engineLimits(config: Config): Partial<EngineLimits> {
  return {
    statementBytes: config.maxStatementSize,
    valueBytes: config.maxValueSize,
    temporaryBytes: config.maxTemporarySize,
    temporaryFileBytes: Math.floor(memoryForData(config) / 32),
    temporaryUse: newUse(),
    doubleQuotedStrings: config.doubleQuotedStrings,
  };
}
