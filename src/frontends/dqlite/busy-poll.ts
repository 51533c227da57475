import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';

/** The dependencies of `BusyPoll`. */
export interface BusyPollDependencies {
  readonly clock: Clock;
  /** How long the event loop stays awake after an answer. 0: never. */
  readonly limitMs: number;
  /** Whether clients wait for work of other threads or servers, which may need the processor. */
  readonly othersWork: () => boolean;
}

/**
 * Keeps the event loop awake for a moment after an answer. A client often sends its next request at once, and to fall asleep
 * and wake up takes longer than to answer a small request. The loop stays awake only if the last request came within
 * `limitMs`: an idle server sleeps.
 */
export class BusyPoll {
  readonly #deps: BusyPollDependencies;
  readonly #turn = (): void => this.#turned();
  /** The next turn of the event loop comes without waiting for events. */
  #turning = false;
  /** The time of the last answer. Undefined when a request has arrived since. */
  #answeredAt: Instant | undefined;
  /** The last request arrived within `limitMs` after an answer. */
  #quick = false;

  constructor(deps: BusyPollDependencies) {
    this.#deps = deps;
  }

  /** A client gets an answer. */
  answered(): void {
    if (this.#deps.limitMs === 0) return;
    this.#answeredAt = this.#deps.clock.now();
    if (!this.#turning) this.#turned();
  }

  /** A client sends a request. */
  asked(): void {
    if (this.#answeredAt === undefined) return;
    this.#quick = this.#isRecent(this.#answeredAt);
    this.#answeredAt = undefined;
  }

  #turned(): void {
    const { clock, othersWork } = this.#deps;
    // When a request has arrived, the loop may sleep. The answer to the request keeps it awake again.
    this.#turning = this.#quick && !othersWork() && this.#isRecent(this.#answeredAt);
    if (this.#turning) clock.nextTurn(this.#turn);
  }

  #isRecent(answeredAt: Instant | undefined): boolean {
    if (answeredAt === undefined) return false;
    return this.#deps.clock.now() - answeredAt < this.#deps.limitMs;
  }
}
