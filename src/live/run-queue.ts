import type { Pacer } from './pacer.ts';

/** Heavy runs may take this part of all slots. */
const HEAVY_SHARE = 1 / 4;

/** A request to run a live query once. */
export interface RunRequest {
  /** Groups take turns, so a thousand requests of one group do not delay those of another. */
  readonly group: string;
  /** The query is known to have a large result, or to take long. */
  readonly isHeavy: boolean;
  /** Withdraws the request. */
  readonly signal: AbortSignal;
}

/** The permission to run. */
export interface Slot {
  /** Call this when the run turns out to be heavy. If it returns false, the run must stop and queue again as a heavy one. */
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
 * Bounds how many live queries run at once. Only a quarter of the slots is open to heavy runs, so
 * small queries stay prompt while large ones wait.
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
    this.#maxHeavyRuns = Math.ceil(maxRuns * HEAVY_SHARE);
    this.#pacer = pacer;
    this.#counts = counts;
  }

  /** Waits for a slot. @throws the reason of the signal, or the error of `failWaiting` */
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

  /** Fails all requests that wait. */
  failWaiting(error: unknown): void {
    for (const lane of [this.#heavy, this.#light]) {
      for (let waiter = lane.next(); waiter !== undefined; waiter = lane.next()) waiter.fail(error);
    }
  }

  async #dispatch(): Promise<void> {
    if (this.#isDispatching) return;
    this.#isDispatching = true;
    // The caller may be in the middle of a commit.
    await new Promise(setImmediate);
    while (this.#laneToServe() !== undefined) {
      // Awaiting also lets the previous run take its first step, which the pacer has to see.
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

/** Waiters in their order of arrival within each group. */
class RoundRobin {
  /** The group whose turn is next comes first. */
  readonly #groups = new Map<string, Set<Waiter>>();

  get isEmpty(): boolean {
    return this.#groups.size === 0;
  }

  add(waiter: Waiter): void {
    const { group } = waiter.request;
    this.#groups.set(group, (this.#groups.get(group) ?? new Set<Waiter>()).add(waiter));
  }

  delete(waiter: Waiter): void {
    const { group } = waiter.request;
    const waiters = this.#groups.get(group);
    waiters?.delete(waiter);
    if (waiters?.size === 0) this.#groups.delete(group);
  }

  /** Returns the waiter whose turn it is, and moves its group to the back. */
  next(): Waiter | undefined {
    for (const [group, waiters] of this.#groups) {
      this.#groups.delete(group);
      this.#groups.set(group, waiters);
      return waiters.values().next().value;
    }
    return undefined;
  }
}
