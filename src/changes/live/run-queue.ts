import type { Pacer } from './pacer.ts';

/** The fraction of slots that heavy runs may occupy. */
const heavyShare = 1 / 4;

/** A request to run a live query once. */
export interface RunRequest {
  /** Groups are served round-robin, so that a backlog in one group does not delay the others. */
  readonly group: string;
  /** Whether the query is known to be slow or to have a large result. */
  readonly isHeavy: boolean;
  /**
   * Whether the query has never run, so that its cost is unknown. Such requests are served from the
   * back of their group's queue as well as from the front, so that a small query that arrives after
   * a flood of others doesn't have to wait for all of them.
   */
  readonly isUntried: boolean;
  /** Cancels the request. */
  readonly signal: AbortSignal;
}

/** A permit for one run. */
export interface Slot {
  /**
   * Call this when the run turns out to be heavy. If it returns false, the run must stop and queue
   * again as a heavy one.
   */
  becomeHeavy(): boolean;
  release(): void;
}

/** The gauges that the queue keeps up to date. */
export interface RunCounts {
  running: number;
  waiting: number;
}

interface Waiter {
  readonly request: RunRequest;
  start(slot: Slot): void;
  fail(error: unknown): void;
}

/**
 * Limits how many live queries run concurrently. Heavy runs may use only a quarter of the slots, so
 * that small queries stay responsive while large ones wait.
 */
export class RunQueue {
  readonly #maxRuns: number;
  readonly #maxHeavyRuns: number;
  readonly #pacer: Pick<Pacer, 'beforeStep'>;
  readonly #counts: RunCounts;
  readonly #light = new RoundRobin();
  readonly #heavy = new RoundRobin();
  #heavyRuns = 0;
  #isDispatching = false;

  /** @param maxRuns the value of --max-live-runs */
  constructor(maxRuns: number, pacer: Pick<Pacer, 'beforeStep'>, counts: RunCounts) {
    this.#maxRuns = maxRuns;
    this.#maxHeavyRuns = Math.ceil(maxRuns * heavyShare);
    this.#pacer = pacer;
    this.#counts = counts;
  }

  /**
   * Waits for a slot.
   * @throws the signal's abort reason, or the error passed to `failWaiting`
   */
  take(request: RunRequest): Promise<Slot> {
    const { isHeavy, signal } = request;
    const lane = isHeavy ? this.#heavy : this.#light;
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const leave = (): void => {
        lane.delete(waiter);
        this.#counts.waiting--;
        signal.removeEventListener('abort', withdraw);
      };
      const withdraw = (): void => waiter.fail(signal.reason);
      const waiter: Waiter = {
        request,
        start(slot) {
          leave();
          resolve(slot);
        },
        fail(error) {
          leave();
          reject(error);
        },
      };
      signal.addEventListener('abort', withdraw);
      lane.add(waiter);
      this.#counts.waiting++;
      void this.#dispatch();
    });
  }

  /** Rejects all queued requests. */
  failWaiting(error: unknown): void {
    for (const lane of [this.#heavy, this.#light]) {
      for (let waiter = lane.next(); waiter !== undefined; waiter = lane.next()) waiter.fail(error);
    }
  }

  async #dispatch(): Promise<void> {
    if (this.#isDispatching) return;
    this.#isDispatching = true;
    // Yield first, because the caller may be in the middle of a commit.
    await new Promise(setImmediate);
    while (this.#laneToServe() !== undefined) {
      // Besides pacing, this await lets the run that was started last take its first step. The
      // pacer then counts the time of that step before it allows another run to start.
      await this.#pacer.beforeStep();
      const waiter = this.#laneToServe()?.next();
      waiter?.start(this.#occupy(waiter.request.isHeavy));
    }
    this.#isDispatching = false;
  }

  #laneToServe(): RoundRobin | undefined {
    if (this.#counts.running >= this.#maxRuns) return undefined;
    if (!this.#heavy.isEmpty && this.#heavyRuns < this.#maxHeavyRuns) return this.#heavy;
    return this.#light.isEmpty ? undefined : this.#light;
  }

  #occupy(startsHeavy: boolean): Slot {
    let isHeavy = startsHeavy;
    this.#counts.running++;
    if (isHeavy) this.#heavyRuns++;
    return {
      becomeHeavy: () => {
        if (isHeavy) return true;
        if (this.#heavyRuns >= this.#maxHeavyRuns || !this.#heavy.isEmpty) return false;
        this.#heavyRuns++;
        isHeavy = true;
        return true;
      },
      release: () => {
        this.#counts.running--;
        if (isHeavy) this.#heavyRuns--;
        void this.#dispatch();
      },
    };
  }
}

/** A queue that serves groups round-robin, and the waiters within each group in FIFO order. */
class RoundRobin {
  /** Ordered so that the next group to serve comes first. */
  readonly #groups = new Map<string, { waiters: Waiter[]; turns: number }>();

  get isEmpty(): boolean {
    return this.#groups.size === 0;
  }

  add(waiter: Waiter): void {
    const { group } = waiter.request;
    const line = this.#groups.get(group) ?? { waiters: [], turns: 0 };
    line.waiters.push(waiter);
    this.#groups.set(group, line);
  }

  delete(waiter: Waiter): void {
    const { group } = waiter.request;
    const waiters = this.#groups.get(group)?.waiters ?? [];
    const at = waiters.indexOf(waiter);
    if (at >= 0) waiters.splice(at, 1);
    if (waiters.length === 0) this.#groups.delete(group);
  }

  /** Returns the waiter whose turn it is, and moves its group to the back. */
  next(): Waiter | undefined {
    for (const [group, line] of this.#groups) {
      this.#groups.delete(group);
      this.#groups.set(group, line);
      const newest = line.waiters.at(-1);
      return line.turns++ % 2 === 1 && newest?.request.isUntried ? newest : line.waiters[0];
    }
    return undefined;
  }
}
