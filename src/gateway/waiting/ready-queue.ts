import type { Clock, Timer } from '../../base/clock.ts';
import { DqliteError } from '../../base/errors.ts';
import { PendingWait, type Wait, type Waiter } from '../../sql/waiter.ts';

/** On full disks, a new leader gets this long to commit its first entry before requests are refused. */
const stalledAfterMs = 3000;

/**
 * Requests that reach a new leader too early: it may execute SQL only when it has applied everything that earlier leaders
 * committed.
 */
export class ReadyQueue {
  readonly #clock: Clock;
  readonly #areDisksFull: () => boolean;
  #waiting = new Set<PendingWait>();
  #timer: Timer | undefined;

  /** @param areDisksFull whether too many voters are full to commit a write */
  constructor(clock: Clock, areDisksFull: () => boolean) {
    this.#clock = clock;
    this.#areDisksFull = areDisksFull;
  }

  /**
   * Resumes the waiter when this server may execute SQL. Fails it with `notLeader` when leadership is lost before, and with
   * `diskFull` when the leader may be waiting for a voter that has no space to catch up.
   */
  wait(waiter: Waiter): Wait {
    const wait = new PendingWait(waiter, 'the log of earlier leaders');
    this.#waiting.add(wait);
    this.changed();
    return wait;
  }

  /** Call it after each transition. */
  changed(): void {
    if (this.#waiting.size === 0 || this.#timer !== undefined || !this.#areDisksFull()) return;
    this.#timer = this.#clock.after(stalledAfterMs, () => {
      this.#timer = undefined;
      if (!this.#areDisksFull()) return;
      for (const wait of this.#takeAll()) wait.fail(DqliteError.of('diskFull'));
    });
  }

  ready(): void {
    for (const wait of this.#takeAll()) wait.resume();
  }

  leadershipLost(): void {
    for (const wait of this.#takeAll()) wait.fail(DqliteError.of('notLeader'));
  }

  #takeAll(): ReadonlySet<PendingWait> {
    const waiting = this.#waiting;
    this.#waiting = new Set();
    this.#timer?.cancel();
    this.#timer = undefined;
    return waiting;
  }
}
