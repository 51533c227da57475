import type { Clock, Timer } from '../../base/clock.ts';
import type { ThreadActivity } from '../../runtime/native/operating-system.ts';

export interface MainThreadWatchdogDependencies {
  readonly clock: Clock;
  /** Times the pings, so that they find the main thread awake for its own periodic checks. */
  readonly tickClock: Clock;
  /** The main thread counts as hung after this long without a response, unless its heap is large. */
  readonly limitMs: number;
  /**
   * Returns whether this server is the leader. A hang is only harmful on the leader, because the
   * other servers will not replace a leader whose Raft thread is still running.
   */
  readonly leads: () => boolean;
  /** Pings the main thread, which responds with the size of its heap. */
  readonly ask: (responded: (heapBytes: number) => void) => void;
  readonly activity: () => ThreadActivity;
  /** Called once, when the main thread is found to be hung. */
  readonly hangs: (silentMs: number) => void;
}

const pingMs = 1000;
/** The number of checks of a silent main thread within the hang timeout (`limitMs`). */
const checksPerLimit = 10;

/**
 * While the OS reports the main thread as sleeping rather than running, only this fraction of the
 * elapsed time counts toward the hang timeout (`limitMs`). The thread gets this extra time because,
 * on a busy host, it may be waiting for another thread that is starved of CPU.
 */
const sleepingShare = 1 / 5;

/**
 * A garbage collection stops a thread in proportion to its heap, and so to the number of databases.
 * This allows several times the longest pause on a starved machine.
 */
const collectionMsPerByte = 20 / 1024 ** 2;

/**
 * A watchdog that detects a hung main thread on the leader. Long statements run on other threads,
 * so a silence that no garbage collection explains can only be caused by a bug.
 *
 * Only time in which the main thread could have responded is counted, that is, time spent on the
 * CPU or asleep. A busy host, a suspended machine or a stopped process is no reason to kill the
 * server.
 */
export class MainThreadWatchdog {
  readonly #deps: MainThreadWatchdogDependencies;
  #timer: Timer | undefined;
  #isClosed = false;
  #heapBytes = 0;

  constructor(deps: MainThreadWatchdogDependencies) {
    this.#deps = deps;
    this.#rest();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  /** Schedules the next ping. */
  #rest(): void {
    this.#timer?.cancel();
    if (!this.#isClosed) this.#timer = this.#deps.tickClock.after(pingMs, () => this.#ping());
  }

  #ping(): void {
    if (!this.#deps.leads()) {
      this.#rest();
      return;
    }
    this.#watch(0, undefined);
    this.#deps.ask((heapBytes) => {
      this.#heapBytes = heapBytes;
      this.#rest();
    });
  }

  /** Measures the main thread's silence until it responds. */
  #watch(silentMs: number, before: ThreadActivity | undefined): void {
    const { activity, clock, hangs, leads, limitMs } = this.#deps;
    const everyMs = limitMs / checksPerLimit;
    const allowedMs = Math.max(limitMs, Math.round(this.#heapBytes * collectionMsPerByte));
    this.#timer = clock.after(everyMs, () => {
      const now = activity();
      // Each check adds at most the check interval, even if the check itself was delayed for longer.
      const ranMs = before ? Math.min(now.processorMs - before.processorMs, everyMs) : everyMs;
      const totalMs = silentMs + (now.sleeps ? everyMs * sleepingShare : ranMs);
      if (!leads()) this.#rest();
      else if (totalMs < allowedMs) this.#watch(totalMs, now);
      else {
        this.close();
        hangs(allowedMs);
      }
    });
  }
}
