import type { Clock, Timer } from '../../base/clock.ts';
import { DqliteError } from '../../base/errors.ts';
import { PendingWait, type Wait, type Waiter } from '../../sql/waiter.ts';

/**
 * A new leader cannot serve requests until it has committed its first log entry. If too many voters
 * are out of disk space, queued requests wait this long for that commit and then fail with
 * `diskFull`.
 */
const stalledAfterMs = 3000;

/**
 * Queues requests that reach a new leader before it is ready. A leader may execute SQL only after
 * it has applied everything that earlier leaders committed.
 */
export class ReadyQueue {
  readonly #clock: Clock;
  readonly #areDisksFull: () => boolean;
  #waiting = new Set<PendingWait>();
  #timer: Timer | undefined;

  /**
   * @param areDisksFull returns true if too many voters are out of disk space for a write to commit
   */
  constructor(clock: Clock, areDisksFull: () => boolean) {
    this.#clock = clock;
    this.#areDisksFull = areDisksFull;
  }

  /**
   * Resumes the waiter once this server may execute SQL. The wait fails with `notLeader` if
   * leadership is lost first, or with `diskFull` if the leader appears to be blocked by a voter
   * that lacks the disk space to catch up.
   */
  wait(waiter: Waiter): Wait {
    const wait = new PendingWait(waiter, 'the log of earlier leaders');
    this.#waiting.add(wait);
    this.changed();
    return wait;
  }

  /** Must be called after every change in this server's Raft state. */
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
