import type { Clock, Timer } from './clock.ts';

const tickMs = 1000;

/**
 * Returns a clock for periodic checks. A timer of a second or more fires at the nearest whole
 * second, which may be early, so that all checks share one wakeup. Waking a thread costs more CPU time
 * than most checks do. Shorter timers are exact.
 * @param onCheck called before each timer that shares a wakeup
 */
export function coarsen(clock: Clock, onCheck?: () => void): Clock {
  const ticks = new Map<number, { readonly timer: Timer; readonly runs: Set<() => void> }>();

  function fire(at: number): void {
    const runs = ticks.get(at)?.runs ?? [];
    ticks.delete(at);
    for (const run of runs) run();
  }

  function after(delayMs: number, run: () => void): Timer {
    if (delayMs < tickMs) return clock.after(delayMs, run);
    const now = clock.now();
    const at = Math.round((now + delayMs) / tickMs) * tickMs;
    const tick = ticks.get(at) ?? { timer: clock.after(at - now, () => fire(at)), runs: new Set() };
    const own = (): void => {
      onCheck?.();
      run();
    };
    ticks.set(at, tick);
    tick.runs.add(own);
    return {
      cancel() {
        if (!tick.runs.delete(own) || tick.runs.size > 0) return;
        tick.timer.cancel();
        ticks.delete(at);
      },
    };
  }

  return {
    now: () => clock.now(),
    ...(clock.wallMs && { wallMs: clock.wallMs.bind(clock) }),
    nextTurn: (run) => clock.nextTurn(run),
    after,
  };
}
