/** The cost of an operator's code is unknown, so it is measured. All times are in milliseconds. */
export const callTimes = {
  /** The statement's time is checked at the first call after this long. */
  betweenChecksMs: 0.05,
  /** A call that takes longer keeps its function off the main thread for a while. */
  slowMs: 10,
  /** That while is this multiple of the call, so a slow function gets 1 % of the main thread. */
  penaltyFactor: 100,
  maxPenaltyMs: 300_000,
} as const;

/** Times the calls of one function or collation. */
export class CallTimer {
  /** True if the next call is likely to be slow. */
  isSlow = false;
  readonly #now: () => number;
  readonly #callsPerReading: number;
  #callsSinceReading = 0;
  #checkedAt = Number.NEGATIVE_INFINITY;
  #slowUntil = Number.NEGATIVE_INFINITY;
  #endedAt = Number.NEGATIVE_INFINITY;
  /** True while calls follow each other so closely that their ends alone need to be timed. */
  #isInLoop = false;

  /** @param callsPerReading see `EngineLimits.callsPerClockReading` */
  constructor(now: () => number, callsPerReading: number) {
    this.#now = now;
    this.#callsPerReading = callsPerReading;
  }

  /** Call this before each call. Returns true if the statement's time must be checked first. */
  isCheckDue(): boolean {
    const now = this.#isInLoop ? this.#endedAt : this.#now();
    if (now - this.#checkedAt < callTimes.betweenChecksMs && !this.isSlow) return false;
    this.#checkedAt = now;
    this.isSlow = now < this.#slowUntil;
    return true;
  }

  /** Returns the time to pass to `ended`. A check may wait for a CPU, so call this after it. */
  start(): number | undefined {
    return this.#isInLoop ? undefined : this.#now();
  }

  ended(startedAt: number | undefined): void {
    if (this.#isInLoop && ++this.#callsSinceReading < this.#callsPerReading) return;
    this.#callsSinceReading = 0;
    const now = this.#now();
    this.#isInLoop = !this.isSlow && now - this.#endedAt < callTimes.betweenChecksMs;
    this.#endedAt = now;
    if (startedAt === undefined || now - startedAt <= callTimes.slowMs) return;
    const { maxPenaltyMs, penaltyFactor } = callTimes;
    this.#slowUntil = now + Math.min(penaltyFactor * (now - startedAt), maxPenaltyMs);
    this.isSlow = true;
  }
}
