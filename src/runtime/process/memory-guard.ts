import type { Clock, Timer } from '../../base/clock.ts';
import { MemoryReservations } from './memory-reservations.ts';

/** The interval at which the guard polls the process's resident memory. */
export const guardIntervalMs = 25;
/** A reading is cached for this long, because each costs several system calls. */
const readingLastsMs = 1;
/** The minimum interval between attempts to reclaim memory, which cost CPU time. */
const reclaimPauseMs = { usual: 1000, urgent: 100 } as const;
/**
 * Once memory is available again, the number of queued requests to admit each time the guard polls
 * the memory usage.
 */
const releasedTogether = 64;
/** Brief throttling is normal in a burst of work. After this long, it needs an operator. */
const exhaustedAfterMs = 3000;

/** The fractions of the memory limit at which each measure takes effect. */
export const memoryMarks = {
  /** Above this fraction of the memory limit, release unused memory. */
  reclaim: 0.7,
  /**
   * Above this fraction of the memory limit, admit only one request per polling interval, and stop
   * SQLite's heaps from growing.
   */
  throttle: 0.8,
  /**
   * Above this fraction of the memory limit, admit no requests at all. The remaining memory is
   * reserved for work that cannot be rejected, such as replication.
   */
  stop: 0.88,
} as const;

/**
 * The methods that the guard uses to control the queue in which requests wait for memory. They are
 * documented in `MemoryQueue`.
 */
interface GuardedQueue {
  isMemoryShort: () => boolean;
  reserve: MemoryReservations['reserve'] | undefined;
  hold(count: number): void;
  release(count: number): void;
}

export interface MemoryGuardDependencies {
  readonly clock: Clock;
  /** Returns the clock for the next reading while memory is plentiful. The default is `clock`. */
  readonly relaxedClock?: () => Clock;
  readonly limitBytes: number;
  readonly residentBytes: () => number;
  /**
   * Frees garbage, idle threads and spare buffers.
   * @param isAwaited whether a statement will fail unless memory is freed
   */
  readonly reclaim: (isAwaited?: boolean) => Promise<void>;
  /** Returns true if a statement waits for more memory than is left, however little is in use. */
  readonly hasDemand?: () => boolean;
  /**
   * The queue in which requests wait for memory. Undefined if the server applies no backpressure.
   */
  readonly queue: GuardedQueue | undefined;
  /** Called in each interval in which requests are throttled. */
  readonly onThrottle: (residentBytes: number) => void;
}

/** Monitors the process's resident memory, and intervenes before it reaches the limit. */
export class MemoryGuard {
  /** Reserved memory counts toward the `memoryMarks` thresholds as if it were already resident. */
  readonly reservations: MemoryReservations;
  readonly #deps: MemoryGuardDependencies;
  #timer: Timer;
  #reclaimedAt = Number.NEGATIVE_INFINITY;
  #readAt = Number.NEGATIVE_INFINITY;
  #lastBytes = 0;
  #throttlingSince: number | undefined;

  constructor(deps: MemoryGuardDependencies) {
    this.#deps = deps;
    const headroomBytes = (): number => memoryMarks.throttle * deps.limitBytes - this.#resident();
    const reservations = new MemoryReservations({ ...deps, headroomBytes });
    this.reservations = reservations;
    if (deps.queue !== undefined) {
      deps.queue.isMemoryShort = () => headroomBytes() <= reservations.reservedBytes;
      deps.queue.reserve = (bytes) => reservations.reserve(bytes);
    }
    this.#timer = deps.clock.after(guardIntervalMs, () => this.#check());
  }

  /** Whether requests have been throttled continuously for at least `exhaustedAfterMs`. */
  get isExhausted(): boolean {
    const since = this.#throttlingSince;
    return since !== undefined && this.#deps.clock.now() - since >= exhaustedAfterMs;
  }

  stop(): void {
    this.#timer.cancel();
  }

  #resident(): number {
    const now = this.#deps.clock.now();
    if (now - this.#readAt >= readingLastsMs) {
      this.#readAt = now;
      this.#lastBytes = this.#deps.residentBytes();
    }
    return this.#lastBytes;
  }

  #check(): void {
    const { clock, hasDemand, limitBytes, onThrottle, queue, relaxedClock } = this.#deps;
    const bytes = this.#resident();
    const share = (bytes + this.reservations.reservedBytes) / limitBytes;
    const next = share < memoryMarks.reclaim && relaxedClock ? relaxedClock() : clock;
    this.#timer = next.after(guardIntervalMs, () => this.#check());
    // Rate-limit reclaiming, because a server may stay above the `reclaim` threshold permanently
    // and should not spend all its time on garbage collection.
    const pauseMs = share >= memoryMarks.throttle ? reclaimPauseMs.urgent : reclaimPauseMs.usual;
    const isDue = clock.now() - this.#reclaimedAt >= pauseMs;
    const isAwaited = isDue && hasDemand?.() === true;
    if (isAwaited || (isDue && share >= memoryMarks.reclaim)) void this.#reclaim(isAwaited);
    if (queue === undefined) return;
    if (share < memoryMarks.throttle) {
      this.#throttlingSince = undefined;
      queue.release(releasedTogether);
      return;
    }
    this.#throttlingSince ??= clock.now();
    onThrottle(bytes);
    queue.hold(share < memoryMarks.stop ? 1 : 0);
  }

  async #reclaim(isAwaited: boolean): Promise<void> {
    this.#reclaimedAt = Number.POSITIVE_INFINITY;
    await this.#deps.reclaim(isAwaited);
    this.#reclaimedAt = this.#deps.clock.now();
  }
}
