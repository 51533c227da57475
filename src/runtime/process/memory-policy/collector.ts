import { performance } from 'node:perf_hooks';
import { getHeapStatistics } from 'node:v8';
import { measureMemory } from 'node:vm';
import { system } from '../../native/system.ts';
import { checkEvery, passiveClock } from '../node-clock.ts';
import { releaseFreeMemory, releaseIfGrown } from './allocator.ts';
import { adjustHeapGrowth, oldGenerationBytes } from './heap-options.ts';
import { bufferGarbageBytes } from './sizes.ts';

/** The interval at which a thread checks whether it is idle. */
const checkIntervalMs = 5000;
const checksPerMinute = 60_000 / checkIntervalMs;
/** A thread counts as idle if it works for less than this fraction of the time. */
const idleShare = 0.02;
/** Below this fraction, its requests are a trickle, beside which it has time to collect. */
const trickleShare = 0.2;
/** A thread works for this many times as long as a collection took before it starts the next one. */
const workPerCollection = 30;
/** The interval at which a busy thread checks the memory of its buffers. */
const bufferCheckMs = 50;
/** The main thread looks at its heap and at the process's memory in one of this many checks. */
const checksPerSurvey = 10;
/**
 * An idle thread runs a garbage collection only if it has been busy for at least this long since
 * its last one. After less work, there is too little garbage to be worth collecting.
 */
const minWorkMs = 300;
/** The same while requests keep trickling in, when frequent collections would cost more than they do. */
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

/** A thread's options for `governMemory`. */
export interface ThreadMemory extends Omit<IdleWork, 'after'> {
  /** See `collectEarly`. Set under a low memory limit. */
  readonly garbageBytes?: number | undefined;
  /** Set in the server's main thread, which also looks after the memory that all threads share. */
  readonly isMain?: boolean;
}

/** Applies the memory policy to this thread, for as long as it runs. */
export function governMemory({ garbageBytes, isMain = false, ...work }: ThreadMemory = {}): void {
  collectWhenIdle({ ...work, ...(isMain && { after: releaseFreeMemory }) });
  let checks = 0;
  collectEarly(garbageBytes, (hasCollected) => {
    if (!isMain) return;
    if (hasCollected && garbageBytes !== undefined) releaseFreeMemory();
    if (++checks % checksPerSurvey !== 0) return;
    adjustHeapGrowth();
    releaseIfGrown();
  });
}

/**
 * Collects this thread's garbage whenever its buffers have grown, since V8 hardly counts them.
 * @param maxNewBytes the growth that triggers a collection at any cost. Without it, a thread whose
 * collections are slow or frequent leaves them to V8
 * @param onCheck called after each check, with whether it collected
 * @returns a function that ends this
 */
export function collectEarly(
  maxNewBytes?: number,
  onCheck?: (hasCollected: boolean) => void,
): () => void {
  let isStopped = false;
  let minBytes = Number.POSITIVE_INFINITY;
  let affordableAt = 0;
  const checkGrowth = async (): Promise<void> => {
    if (isStopped) return;
    const bytes = getHeapStatistics().external_memory;
    minBytes = Math.min(minBytes, bytes);
    const now = performance.now();
    const isDue = bytes - minBytes > (maxNewBytes ?? bufferGarbageBytes) && now >= affordableAt;
    if (isDue) {
      await collectGarbage();
      if (maxNewBytes === undefined)
        affordableAt = now + workPerCollection * (performance.now() - now);
      minBytes = Number.POSITIVE_INFINITY;
    }
    onCheck?.(isDue);
    passiveClock.after(bufferCheckMs, () => void checkGrowth());
  };
  void checkGrowth();
  return () => {
    isStopped = true;
  };
}

/**
 * Runs a garbage collection each time this thread goes from busy to idle or to a trickle. V8 collects only while a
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
  let collectionMs = 0;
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
    if (busyMs >= trickleShare * elapsedMs) return;
    checksSince++;
    if (checksSince <= callsAfterCollection || checksSince % checksPerMinute === 0) after?.();
    const isTrickle = !isIdle || unchangedChecks === 0;
    const trickleWorkMs = Math.max(minTrickleWorkMs, workPerCollection * collectionMs);
    const hasWorked = workedMs >= (isTrickle ? trickleWorkMs : minWorkMs);
    const isFollowUp = needsFollowUp && checksSince >= callsAfterCollection;
    const bytes = heapBytes();
    smallestBytes = Math.min(smallestBytes, bytes);
    const hasGrown =
      unchangedChecks > checksAfterChange && bytes - smallestBytes > maxIdleGrowthBytes;
    const hasLeftovers = isFollowUp || hasGrown || unchangedChecks === checksAfterChange;
    if (!hasWorked && !(isIdle && hasLeftovers)) return;
    before?.();
    measureWork();
    // The collection is no work that leaves garbage. A large heap would otherwise collect forever.
    void collectGarbage().then(() => {
      collectionMs = measureWork().busyMs;
    });
    needsFollowUp = hasWorked;
    checksSince = 0;
    workedMs = 0;
    smallestBytes = Number.POSITIVE_INFINITY;
    if (hasWorked) unchangedChecks = Number.POSITIVE_INFINITY;
  };
  checkEvery(checkIntervalMs, checkIdle);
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
