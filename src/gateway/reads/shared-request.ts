import { DqliteError } from '../../base/errors.ts';
import { PendingWait, type Wait, type Waiter } from '../../sql/waiter.ts';

/**
 * Lets client requests that need the same information from other servers share a single round trip.
 * A request that arrives while a round trip is in flight waits for the next one, because the
 * current one may return information from before the request arrived.
 */
export class SharedRequest {
  readonly #ask: () => Promise<void>;
  readonly #awaited: string;
  #asked: Set<PendingWait> | undefined;
  #next = new Set<PendingWait>();

  /** @param awaited a description of what the requests are waiting for. See `Wait` */
  constructor(awaited: string, ask: () => Promise<void>) {
    this.#awaited = awaited;
    this.#ask = ask;
  }

  /** True while a request to the other servers is in flight. */
  get inFlight(): boolean {
    return this.#asked !== undefined;
  }

  /**
   * Resumes the waiter when a round trip to the other servers that started after this call
   * succeeds, and fails the waiter if that round trip fails.
   */
  wait(waiter: Waiter): Wait {
    const wait = new PendingWait(waiter, this.#awaited);
    this.#next.add(wait);
    if (this.#asked === undefined) this.#begin();
    return wait;
  }

  #begin(): void {
    this.#asked = this.#next;
    this.#next = new Set();
    this.#ask().then(
      () => this.#responded(undefined),
      (error: unknown) => this.#responded(error),
    );
  }

  #responded(error: unknown): void {
    const waits = this.#asked ?? new Set();
    this.#asked = undefined;
    if (this.#next.size > 0) this.#begin();
    for (const wait of waits) {
      if (error === undefined) wait.resume();
      else wait.fail(error instanceof DqliteError ? error : DqliteError.of('leadershipLost'));
    }
  }
}
