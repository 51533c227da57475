import type { Clock, Timer } from './clock.ts';

export interface StoppableClock extends Clock {
  /** Cancels the pending timers, and ignores later ones. `nextTurn` keeps working. */
  stop(): void;
}

/** Wraps a clock so that its timers cannot keep the process alive after a shutdown. */
export function stoppableClock(clock: Clock): StoppableClock {
  const pending = new Set<Timer>();
  let isStopped = false;
  return {
    now: () => clock.now(),
    ...(clock.wallMs && { wallMs: clock.wallMs.bind(clock) }),
    nextTurn: (run) => clock.nextTurn(run),
    after(delayMs, run) {
      const timer = clock.after(delayMs, () => {
        pending.delete(timer);
        run();
      });
      if (isStopped) timer.cancel();
      else pending.add(timer);
      return {
        cancel() {
          pending.delete(timer);
          timer.cancel();
        },
      };
    },
    stop() {
      isStopped = true;
      for (const timer of pending) timer.cancel();
    },
  };
}
