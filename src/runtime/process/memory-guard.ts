import type { Clock, Timer } from '../../base/clock.ts';

/** How often the guard reads the resident memory of the process. */
export const guardIntervalMs = 25;
/** Giving memory back costs CPU time, so the guard pauses this long between two attempts. */
const reclaimIntervalMs = 250;
/** Requests that leave the queue in one interval once there is room again. */
const releasedTogether = 64;

/** The shares of the limit at which a server takes each measure. */
export const memoryMarks = {
  /** Give back the memory that nothing needs. */
  reclaim: 0.7,
  /** Admit one request per interval, and do not let SQLite's heaps grow. */
  throttle: 0.85,
  /** Admit no request. The rest is for work that cannot be refused, such as replication. */
  stop: 0.93,
} as const;

/** The dependencies of `MemoryGuard`. */
export interface MemoryGuardDependencies {
  readonly clock: Clock;
  readonly limitBytes: number;
  readonly residentBytes: () => number;
  /** Frees garbage, idle threads and spare buffers. */
  readonly reclaim: () => Promise<void>;
  /** Where requests wait. Undefined: the server holds back none. */
  readonly queue: { hold(count: number): void; release(count: number): void } | undefined;
  /** Called in each interval in which requests are held back. */
  readonly onThrottle: (residentBytes: number) => void;
}

/** Watches the resident memory of the process, and acts before it reaches the limit. */
export class MemoryGuard {
  readonly #deps: MemoryGuardDependencies;
  #timer: Timer;
  #nextReclaimAt = Number.NEGATIVE_INFINITY;

  constructor(deps: MemoryGuardDependencies) {
    this.#deps = deps;
    this.#timer = deps.clock.after(guardIntervalMs, () => this.#check());
  }

  stop(): void {
    this.#timer.cancel();
  }

  #check(): void {
    const { clock, limitBytes, onThrottle, queue, residentBytes } = this.#deps;
    this.#timer = clock.after(guardIntervalMs, () => this.#check());
    const bytes = residentBytes();
    const share = bytes / limitBytes;
    if (share >= memoryMarks.reclaim && clock.now() >= this.#nextReclaimAt) void this.#reclaim();
    if (queue === undefined) return;
    if (share < memoryMarks.throttle) {
      queue.release(releasedTogether);
      return;
    }
    onThrottle(bytes);
    queue.hold(share < memoryMarks.stop ? 1 : 0);
  }

  async #reclaim(): Promise<void> {
    const { clock, limitBytes, reclaim, residentBytes } = this.#deps;
    this.#nextReclaimAt = Number.POSITIVE_INFINITY;
    await reclaim();
    // A server may stay above the first mark for good, and should not spend its time collecting.
    const isUrgent = residentBytes() >= memoryMarks.throttle * limitBytes;
    this.#nextReclaimAt = clock.now() + (isUrgent ? 1 : 8) * reclaimIntervalMs;
  }
}
