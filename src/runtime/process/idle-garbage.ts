import { performance } from 'node:perf_hooks';
import { measureMemory } from 'node:vm';

/** How often a thread looks whether it is idle. */
const lookEveryMs = 5000;
/** An idle thread works for a smaller share of the time. */
const idleShare = 0.02;
/** After less work there is nothing worth collecting. */
const leastWorkMs = 300;
/** How often `after` is called. */
const callsAfterwards = 6;

/** Gives more memory back. */
export interface IdleWork {
  /** Drops what an idle thread does not need. Called before its garbage is collected. */
  readonly before?: () => void;
  /** Called several times in the half minute after a collection, while other threads collect theirs. */
  readonly after?: () => void;
}

/**
 * Collects the garbage of this thread once whenever it has worked and is idle now. V8 collects only while a thread works. The memory of
 * dropped databases is free when all threads that have seen it have collected their garbage, so an idle server would keep it for ever.
 */
export function collectWhenIdle({ after, before }: IdleWork = {}): void {
  let workedMs = 0;
  let callsLeft = 0;
  let last = performance.eventLoopUtilization();
  const look = (): void => {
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
  setInterval(look, lookEveryMs).unref();
}

/**
 * Collects all garbage of this thread, in small steps. V8 does that before it measures the memory. Its function `gc` would also drop the
 * optimized code of the server, because an idle server has no objects of the classes that this code uses.
 */
export function collectGarbage(): Promise<unknown> {
  // Node.js warns that the measurement is experimental, which is of no use to an operator.
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return measureMemory({ execution: 'eager' });
  } finally {
    process.emitWarning = emitWarning;
  }
}
