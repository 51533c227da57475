import { performance } from 'node:perf_hooks';
import { getHeapSpaceStatistics } from 'node:v8';
import { measureMemory } from 'node:vm';
import { system } from '../native/system.ts';
import { checkEvery } from './node-clock.ts';

/** The interval at which a thread checks whether it is idle. */
const checkIntervalMs = 5000;
const checksPerMinute = 60_000 / checkIntervalMs;
/** A thread counts as idle if it works for less than this fraction of the time. */
const idleShare = 0.02;
/**
 * An idle thread runs a garbage collection only if it has been busy for at least this long since
 * its last one. After less work, there is too little garbage to be worth collecting.
 */
const minWorkMs = 300;
/** The same while writes keep trickling in, when frequent collections would cost more than they do. */
const minTrickleWorkMs = 3000;
/**
 * The number of idle checks, following a garbage collection, at which the `IdleWork.after` hook is
 * called.
 */
const callsAfterCollection = 6;

/** After a change that took little work, a collection follows this many idle checks later. */
const checksAfterChange = 6;

/** Heartbeats leave garbage too, and V8 would let the heap grow severalfold before collecting it. */
const maxIdleGrowthBytes = 512 * 1024;

/** Hooks that release additional memory when a thread is idle. */
export interface IdleWork {
  /** Called before the collection, to drop whatever an idle thread does not need. */
  readonly before?: () => void;
  /**
   * Called several times in the 30 seconds after this thread's garbage collection, and once a
   * minute after that. One call is not enough, because other threads and the compiler free more
   * memory later.
   */
  readonly after?: () => void;
  /**
   * Returns a value that changes with the data, such as the log's last index. If it is given, the
   * background work of an idle thread does not count toward a collection.
   */
  readonly version?: () => unknown;
}

/**
 * Runs a garbage collection each time this thread goes from busy to idle. V8 collects only while a
 * thread is active. The memory of a dropped database is not freed until every thread that
 * referenced it has collected, so an idle server would hold it forever.
 *
 * A second collection follows half a minute later. Some memory, such as that of a dropped table, is
 * let go after a delay, and on a fast machine that takes too little work to trigger a collection.
 */
export function collectWhenIdle(
  { after, before, version }: IdleWork = {},
  heapBytes = oldGenerationBytes,
): void {
  let workedMs = 0;
  /** The number of idle checks since the last collection. */
  let checksSince = callsAfterCollection;
  let needsFollowUp = false;
  let lastVersion = version?.();
  let unchangedChecks = Number.POSITIVE_INFINITY;
  let smallestBytes = Number.POSITIVE_INFINITY;
  const measureWork = workMeter();
  const checkIdle = (): void => {
    const { busyMs, elapsedMs } = measureWork();
    const isIdle = busyMs < idleShare * elapsedMs;
    const current = version?.();
    if (current !== lastVersion) unchangedChecks = 0;
    else if (isIdle) unchangedChecks++;
    lastVersion = current;
    if (!isIdle || version === undefined || unchangedChecks === 0) workedMs += busyMs;
    if (!isIdle) return;
    checksSince++;
    if (checksSince <= callsAfterCollection || checksSince % checksPerMinute === 0) after?.();
    const hasWorked = workedMs >= (unchangedChecks === 0 ? minTrickleWorkMs : minWorkMs);
    const isFollowUp = needsFollowUp && checksSince >= callsAfterCollection;
    const bytes = heapBytes();
    smallestBytes = Math.min(smallestBytes, bytes);
    const hasGrown =
      unchangedChecks > checksAfterChange && bytes - smallestBytes > maxIdleGrowthBytes;
    if (!hasWorked && !isFollowUp && !hasGrown && unchangedChecks !== checksAfterChange) return;
    before?.();
    void collectGarbage();
    needsFollowUp = hasWorked;
    checksSince = 0;
    workedMs = 0;
    smallestBytes = Number.POSITIVE_INFINITY;
    if (hasWorked) unchangedChecks = Number.POSITIVE_INFINITY;
    measureWork();
  };
  checkEvery(checkIntervalMs, checkIdle);
}

function oldGenerationBytes(): number {
  return getHeapSpaceStatistics()
    .filter(({ space_name: name }) => !name.startsWith('new_'))
    .reduce((sum, space) => sum + space.space_used_size, 0);
}

/**
 * Returns a function that reports how long this thread has worked since the previous call.
 *
 * The event loop also counts as active while the thread is preempted, and during any wait that a
 * signal interrupts. By that measure alone, a thread on a busy host might never be idle, so it is
 * capped at the thread's CPU time wherever that is known.
 */
function workMeter(): () => { busyMs: number; elapsedMs: number } {
  const sample = () => ({ loop: performance.eventLoopUtilization(), cpuMs: threadCpuMs() });
  let last = sample();
  return () => {
    const now = sample();
    const { active, idle } = performance.eventLoopUtilization(now.loop, last.loop);
    const cpuMs = now.cpuMs > 0 && last.cpuMs > 0 ? now.cpuMs - last.cpuMs : active;
    last = now;
    return { busyMs: Math.min(active, cpuMs), elapsedMs: active + idle };
  };
}

/** Returns the CPU time of this thread, or 0 if the system does not report it. */
function threadCpuMs(): number {
  const times = system.openThreadTimes();
  const ranMs = times?.read().ranMs ?? 0;
  times?.close();
  return ranMs;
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
