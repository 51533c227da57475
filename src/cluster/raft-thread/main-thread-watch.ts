import type { Clock, Timer } from '../../base/clock.ts';
import type { ThreadActivity } from '../../native/operating-system.ts';

/** The dependencies of `MainThreadWatch`. */
export interface MainThreadWatchDependencies {
  readonly clock: Clock;
  /** The main thread hangs when it has not answered for this time. */
  readonly limitMs: number;
  /** Only a leader that hangs does harm: the other servers replace no leader whose Raft thread works. */
  readonly leads: () => boolean;
  /** Asks the main thread for an answer. */
  readonly ask: (answered: () => void) => void;
  readonly activity: () => ThreadActivity;
  /** Called once, when the main thread hangs. */
  readonly hangs: () => void;
}

/** How often the watch looks in the time of the limit. */
const looks = 10;

/**
 * The part of the time that counts while the main thread sleeps. It may wait for another thread, which gets little processor time on a
 * busy host.
 */
const sleepingShare = 1 / 5;

/**
 * Notices that the main thread of a leader hangs. Long statements run on other threads, so that only a bug can be the reason.
 *
 * Only time in which the main thread could have answered counts: when it has used the processor, or has slept. A busy host, a
 * suspended machine or a stopped process is no reason to end the server.
 */
export class MainThreadWatch {
  readonly #deps: MainThreadWatchDependencies;
  readonly #everyMs: number;
  #timer: Timer | undefined;
  #awaitsAnswer = false;
  #silentMs = 0;
  #before: ThreadActivity | undefined;

  constructor(deps: MainThreadWatchDependencies) {
    this.#deps = deps;
    this.#everyMs = deps.limitMs / looks;
    this.#wait();
  }

  close(): void {
    this.#timer?.cancel();
  }

  #wait(): void {
    this.#timer = this.#deps.clock.after(this.#everyMs, () => this.#look());
  }

  #ask(): void {
    this.#awaitsAnswer = true;
    this.#deps.ask(() => {
      this.#awaitsAnswer = false;
    });
  }

  #look(): void {
    const { activity, hangs, leads, limitMs } = this.#deps;
    if (!leads() || !this.#awaitsAnswer) {
      this.#silentMs = 0;
      this.#before = undefined;
      if (leads()) this.#ask();
    } else {
      const now = activity();
      const ranMs = now.processorMs - (this.#before ?? now).processorMs;
      // However much time has passed, one look counts for no more than the time between two.
      this.#silentMs += now.sleeps ? this.#everyMs * sleepingShare : Math.min(ranMs, this.#everyMs);
      this.#before = now;
      if (this.#silentMs >= limitMs) {
        hangs();
        return;
      }
    }
    this.#wait();
  }
}
