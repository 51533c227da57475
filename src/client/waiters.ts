import { type Deadline, untilAborted } from '../wire/deadline.ts';

/** A FIFO queue of the calls that wait for a connection. */
export class Waiters {
  readonly #waiting: (() => void)[] = [];

  async wait(deadline: Deadline | undefined): Promise<void> {
    let wake = (): void => {};
    const woken = new Promise<void>((resolve) => {
      wake = resolve;
    });
    this.#waiting.push(wake);
    try {
      await untilAborted(woken, deadline);
    } catch (error) {
      const at = this.#waiting.indexOf(wake);
      // This call was aborted just as it was woken, so pass the wakeup on to the next waiter.
      if (at < 0) this.wakeOne();
      else this.#waiting.splice(at, 1);
      throw error;
    }
  }

  wakeOne(): void {
    this.#waiting.shift()?.();
  }

  wakeAll(): void {
    for (const wake of this.#waiting.splice(0)) wake();
  }
}
