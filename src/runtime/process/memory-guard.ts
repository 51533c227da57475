import type { Clock, Timer } from '../../base/clock.ts';

/** How often the guard reads the resident memory of the process. */
export const guardIntervalMs = 25;
/** Requests share a reading for this long, because each costs several system calls. */
const readingLastsMs = 1;
/** Giving memory back costs CPU time, so the guard pauses this long between two attempts. */
const reclaimPauseMs = { usual: 1000, urgent: 100 } as const;
/** Requests that leave the queue in one interval once there is room again. */
const releasedTogether = 64;

/** The shares of the limit at which a server takes each measure. */
export const memoryMarks = {
  /** Give back the memory that nothing needs. */
  reclaim: 0.7,
  /** Admit one request per interval, and do not let SQLite's heaps grow. */
  throttle: 0.8,
  /** Admit no request. The rest is for work that cannot be refused, such as replication. */
  stop: 0.88,
} as const;

/** See `MemoryQueue`. */
interface GuardedQueue {
  isMemoryShort: () => boolean;
  hold(count: number): void;
  release(count: number): void;
}

/** The dependencies of `MemoryGuard`. */
export interface MemoryGuardDependencies {
  readonly clock: Clock;
  readonly limitBytes: number;
  readonly residentBytes: () => number;
  /** Frees garbage, idle threads and spare buffers. */
  readonly reclaim: () => Promise<void>;
  /** Where requests wait for memory. Undefined if the server applies no backpressure. */
  readonly queue: GuardedQueue | undefined;
  /** Called in each interval in which requests are held back. */
  readonly onThrottle: (residentBytes: number) => void;
}

/** Watches the resident memory of the process, and acts before it reaches the limit. */
export class MemoryGuard {
  readonly #deps: MemoryGuardDependencies;
  #timer: Timer;
  #reclaimedAt = Number.NEGATIVE_INFINITY;
  #readAt = Number.NEGATIVE_INFINITY;
  #lastBytes = 0;

  constructor(deps: MemoryGuardDependencies) {
    this.#deps = deps;
    if (deps.queue !== undefined) {
      deps.queue.isMemoryShort = () => this.#resident() >= memoryMarks.throttle * deps.limitBytes;
    }
    this.#timer = deps.clock.after(guardIntervalMs, () => this.#check());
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
    const { clock, limitBytes, onThrottle, queue } = this.#deps;
    this.#timer = clock.after(guardIntervalMs, () => this.#check());
    const bytes = this.#resident();
    const share = bytes / limitBytes;
    // A server may stay above the first mark for good, and should not spend its time collecting.
    const pauseMs = share >= memoryMarks.throttle ? reclaimPauseMs.urgent : reclaimPauseMs.usual;
    const isDue = clock.now() - this.#reclaimedAt >= pauseMs;
    if (share >= memoryMarks.reclaim && isDue) void this.#reclaim();
    if (queue === undefined) return;
    if (share < memoryMarks.throttle) {
      queue.release(releasedTogether);
      return;
    }
    onThrottle(bytes);
    queue.hold(share < memoryMarks.stop ? 1 : 0);
  }

  async #reclaim(): Promise<void> {
    this.#reclaimedAt = Number.POSITIVE_INFINITY;
    await this.#deps.reclaim();
    this.#reclaimedAt = this.#deps.clock.now();
  }
}
