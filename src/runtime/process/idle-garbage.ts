import { performance } from 'node:perf_hooks';
import { measureMemory } from 'node:vm';

/** The interval at which a thread checks whether it is idle. */
const checkIntervalMs = 5000;
/** A thread counts as idle if its event loop utilization is below this. */
const idleShare = 0.02;
/**
 * An idle thread runs a garbage collection only if it has been busy for at least this long since
 * its last one. After less work, there is too little garbage to be worth collecting.
 */
const leastWorkMs = 300;
/**
 * The number of idle checks, following a garbage collection, at which the `IdleWork.after` hook is
 * called.
 */
const callsAfterwards = 6;

/** Hooks that release additional memory when a thread is idle. */
export interface IdleWork {
  /** Called before the collection, to drop whatever an idle thread does not need. */
  readonly before?: () => void;
  /**
   * Called several times in the 30 seconds after this thread's garbage collection. One call is not
   * enough, because other threads run their own collections during that time and may free more
   * memory.
   */
  readonly after?: () => void;
}

/**
 * Runs one garbage collection each time this thread goes from busy to idle. V8 collects only while
 * a thread is active. The memory of a dropped database is not freed until every thread that
 * referenced it has collected, so an idle server would hold it forever.
 */
export function collectWhenIdle({ after, before }: IdleWork = {}): void {
  let workedMs = 0;
  let callsLeft = 0;
  let last = performance.eventLoopUtilization();
  const checkIdle = (): void => {
    const now = performance.eventLoopUtilization();
    const { active, utilization } = performance.eventLoopUtilization(now, last);
    last = now;
    workedMs += active;
    if (utilization >= idleShare) return;
    if (callsLeft > 0) {
      callsLeft--;
      after?.();
    }
    if (workedMs < leastWorkMs) return;
    before?.();
    void collectGarbage();
    callsLeft = callsAfterwards;
    workedMs = 0;
    last = performance.eventLoopUtilization();
  };
  setInterval(checkIdle, checkIntervalMs).unref();
}

/**
 * Runs a full, incremental garbage collection on this thread, as a side effect of `measureMemory`.
 * V8's `gc` function is avoided because it also discards hidden classes that have no instances. An
 * idle server has no request objects, so the code that handles them would be deoptimized.
 */
export function collectGarbage(): Promise<unknown> {
  // Suppress the warning that `measureMemory` is experimental, which is of no use to an operator.
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return measureMemory({ execution: 'eager' });
  } finally {
    process.emitWarning = emitWarning;
  }
}
