import type { Clock, Timer } from '../../base/clock.ts';
import type { ThreadActivity } from '../../runtime/native/operating-system.ts';

export interface MainThreadWatchdogDependencies {
  readonly clock: Clock;
  /** The main thread counts as hung after this long without a response. */
  readonly limitMs: number;
  /**
   * Returns whether this server is the leader. A hang is only harmful on the leader, because the
   * other servers will not replace a leader whose Raft thread is still running.
   */
  readonly leads: () => boolean;
  /** Pings the main thread. */
  readonly ask: (responded: () => void) => void;
  readonly activity: () => ThreadActivity;
  /** Called once, when the main thread is found to be hung. */
  readonly hangs: () => void;
}

/** How many times the main thread is checked within the hang timeout (`limitMs`). */
const checksPerLimit = 10;

/**
 * While the OS reports the main thread as sleeping rather than running, only this fraction of the
 * elapsed time counts toward the hang timeout (`limitMs`). The thread gets this extra time because,
 * on a busy host, it may be waiting for another thread that is starved of CPU.
 */
const sleepingShare = 1 / 5;

/**
 * A watchdog that detects a hung main thread on the leader. Long statements run on other threads,
 * so a hang can only be caused by a bug.
 *
 * Only time in which the main thread could have responded is counted, that is, time spent on the
 * CPU or asleep. A busy host, a suspended machine or a stopped process is no reason to kill the
 * server.
 */
export class MainThreadWatchdog {
  readonly #deps: MainThreadWatchdogDependencies;
  readonly #everyMs: number;
  #timer: Timer | undefined;
  #awaitsResponse = false;
  #silentMs = 0;
  #before: ThreadActivity | undefined;

  constructor(deps: MainThreadWatchdogDependencies) {
    this.#deps = deps;
    this.#everyMs = deps.limitMs / checksPerLimit;
    this.#wait();
  }

  close(): void {
    this.#timer?.cancel();
  }

  #wait(): void {
    this.#timer = this.#deps.clock.after(this.#everyMs, () => this.#check());
  }

  #ask(): void {
    this.#awaitsResponse = true;
    this.#deps.ask(() => {
      this.#awaitsResponse = false;
    });
  }

  #check(): void {
    const { activity, hangs, leads, limitMs } = this.#deps;
    if (!leads() || !this.#awaitsResponse) {
      this.#silentMs = 0;
      this.#before = undefined;
      if (leads()) this.#ask();
    } else {
      const now = activity();
      const ranMs = now.processorMs - (this.#before ?? now).processorMs;
      // Add to the time for which the main thread has been unresponsive. One check adds at most the
      // check interval, even if the check itself was delayed for much longer.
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
