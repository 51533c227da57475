import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';

export interface BusyPollDependencies {
  readonly clock: Clock;
  /** How long the event loop keeps polling after a response. 0 disables busy polling. */
  readonly limitMs: number;
  /** Returns true if clients are waiting on other threads or servers, which may need the CPU. */
  readonly hasBackgroundWork: () => boolean;
}

/**
 * Keeps the event loop spinning briefly after a response. Clients often send their next request
 * right away, and putting the thread to sleep and waking it again takes longer than serving a small
 * request. The loop spins only if the last request arrived within `limitMs` of the response before
 * it, so an idle server still sleeps.
 */
export class BusyPoll {
  readonly #deps: BusyPollDependencies;
  readonly #turn = (): void => this.#turned();
  /** Whether the next event loop iteration is already scheduled, so that the loop won't block. */
  #turning = false;
  /** When the last response was sent. Undefined if a request has arrived since. */
  #respondedAt: Instant | undefined;
  /** Whether the last request arrived within `limitMs` of the preceding response. */
  #quick = false;

  constructor(deps: BusyPollDependencies) {
    this.#deps = deps;
  }

  /** Records that a response was sent. */
  responded(): void {
    if (this.#deps.limitMs === 0) return;
    this.#respondedAt = this.#deps.clock.now();
    if (!this.#turning) this.#turned();
  }

  /** Records that a request has arrived. */
  asked(): void {
    if (this.#respondedAt === undefined) return;
    this.#quick = this.#isRecent(this.#respondedAt);
    this.#respondedAt = undefined;
  }

  #turned(): void {
    const { clock, hasBackgroundWork } = this.#deps;
    // Stop spinning once a request has arrived. Polling resumes when the response to it is sent.
    this.#turning = this.#quick && !hasBackgroundWork() && this.#isRecent(this.#respondedAt);
    if (this.#turning) clock.nextTurn(this.#turn);
  }

  #isRecent(respondedAt: Instant | undefined): boolean {
    if (respondedAt === undefined) return false;
    return this.#deps.clock.now() - respondedAt < this.#deps.limitMs;
  }
}
