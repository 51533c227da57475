import type { Clock, Timer } from '../base/clock.ts';
import type { Replica } from './replica.ts';

/** When a transaction waits for the next ones, and for how long. */
export interface CommitDelayLimits {
  /** The longest delay. 0: there is none. */
  readonly ms: number;
  /** A transaction has a delay only if at least so many sessions wait for the write lock. */
  readonly writers: number;
}

/** After a delay has held up a session, so many transactions have no delay. Sessions that read in their transactions usually do so again. */
const transactionsWithoutDelay = 200;

/**
 * Decides whether a finished transaction waits for the next ones. When many sessions wait for the write lock, their transactions follow each
 * other closely. Together they need one entry and one sync, and the session that has the lock gets a processor sooner. See
 * docs/design/execution.md.
 */
export class CommitDelay {
  readonly #clock: Clock;
  readonly #limits: CommitDelayLimits;
  readonly #release: () => void;
  #timer: Timer | undefined;
  /** The number of transactions that still have to end without a delay. */
  #toSkip = 0;

  readonly #onNeeded = (): void => {
    if (this.#timer === undefined) return;
    this.#toSkip = transactionsWithoutDelay;
    this.#release();
  };

  /** @param release proposes the transactions that wait, and calls `end` */
  constructor(clock: Clock, limits: CommitDelayLimits | undefined, release: () => void) {
    this.#clock = clock;
    this.#limits = limits ?? { ms: 0, writers: 1 };
    this.#release = release;
  }

  /** At least one finished transaction waits for the next ones. */
  get isRunning(): boolean {
    return this.#timer !== undefined;
  }

  /** A transaction has ended. True: it waits until `release` is called. The delay counts from the oldest transaction that waits. */
  delays(replica: Replica): boolean {
    if (this.#toSkip > 0) {
      this.#toSkip--;
      return false;
    }
    const { ms, writers } = this.#limits;
    // Without room the next writer would wait for this commit.
    if (ms === 0 || replica.waitingWriters() < writers || !replica.hasCapacity) return false;
    replica.onCommitNeeded = this.#onNeeded;
    this.#timer ??= this.#clock.after(ms, this.#release);
    return true;
  }

  /** No transaction waits any more. */
  end(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
