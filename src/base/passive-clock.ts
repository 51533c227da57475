import type { Clock, Timer } from './clock.ts';

/** A passive clock's view of its thread's event loop. */
export interface EventLoop {
  /** Returns how long the loop has been active, in total. */
  activeMs(): number;
  /** Calls `run` at the end of the next turn, without causing one. */
  afterTurn(run: () => void): Timer;
}

/** A thread that has been active for this long is worth a real timer. */
const busyMs = 3;

/**
 * Returns a clock for checks that matter only while the thread has work. Its timers are punctual on
 * a busy thread. They never wake an idle one, and fire when something else does.
 */
export function passive(clock: Clock, loop: EventLoop): Clock {
  function after(delayMs: number, run: () => void): Timer {
    const dueAt = clock.now() + delayMs;
    const activeBeforeMs = loop.activeMs();
    let timer = loop.afterTurn(function check() {
      const leftMs = dueAt - clock.now();
      if (leftMs <= 0) run();
      else if (loop.activeMs() - activeBeforeMs < busyMs) timer = loop.afterTurn(check);
      else timer = clock.after(leftMs, run);
    });
    return { cancel: () => timer.cancel() };
  }
  return { now: () => clock.now(), nextTurn: (run) => clock.nextTurn(run), after };
}

/**
 * Samples how long the loop keeps a due timer waiting, at most once per `intervalMs`. Time in which
 * the thread was asleep does not count.
 */
export function sampleDelays(
  clock: Clock,
  loop: EventLoop,
  intervalMs: number,
  onSample: (delayMs: number) => void,
): Timer {
  const { after } = passive(clock, loop);
  let timer: Timer;
  const schedule = (): void => {
    const dueAt = clock.now() + intervalMs;
    const activeBeforeMs = loop.activeMs();
    timer = after(intervalMs, () => {
      // A timer can fire a fraction of a millisecond early.
      onSample(Math.max(0, Math.min(clock.now() - dueAt, loop.activeMs() - activeBeforeMs)));
      schedule();
    });
  };
  schedule();
  return { cancel: () => timer.cancel() };
}
