import t from 'tap';
import type { Instant } from '../../src/base/ids.ts';
import { defaultSessionLimits } from '../../src/gateway/ports/limits.ts';
import { MainThreadBudget } from '../../src/gateway/statements/main-thread-budget.ts';
import { RunningTime } from '../../src/gateway/statements/running-time.ts';

let now = 1000;
const clock = { now: () => now as Instant, after: () => ({ cancel() {} }), nextTurn() {} };

/**
 * Simulates a statement that can move to an SQL thread, and returns the number of milliseconds
 * after which it is stopped.
 * @param stepsMs the intervals between its calls to the progress handler
 */
function stoppedAfter(
  stepsMs: Iterable<number>,
  budget = new MainThreadBudget(defaultSessionLimits.budgetMs),
): number | undefined {
  const beganAt = now;
  const running = new RunningTime(clock, defaultSessionLimits, budget, () => false);
  running.start(true);
  for (const ms of stepsMs) {
    now += ms;
    if (running.mustStop()) return now - beganAt;
  }
  return undefined;
}

t.test('a replay on the main thread restarts the timeout for each statement', (t) => {
  const limits = { ...defaultSessionLimits, statementTimeoutMs: 100 };
  const running = new RunningTime(clock, limits, new MainThreadBudget(3000), () => false);
  running.start(true);
  const stops = [60, 60, 100].map((ms) => {
    running.restartTimeout();
    now += ms;
    return running.mustStop();
  });
  t.strictSame(stops, [false, false, true]);
  t.end();
});

t.test('a statement leaves the main thread soon, also when each of its steps takes long', (t) => {
  t.equal(stoppedAfter(Array(1000).fill(0.125)), 3);
  // If the progress handler is called only every 2 ms, as in a DELETE from an indexed table, the
  // statement is stopped at the third call, after 6 ms.
  t.equal(stoppedAfter(Array(1000).fill(2)), 6);
  t.end();
});

t.test(
  "a database's timeout can only lower the server's, and the error names the lower one",
  (t) => {
    const outcomeOf = (statementTimeoutMs: number, databaseTimeoutMs: number | undefined) => {
      const limits = { ...defaultSessionLimits, statementTimeoutMs };
      const running = new RunningTime(clock, limits, new MainThreadBudget(3), () => false);
      running.databaseTimeoutMs = databaseTimeoutMs;
      running.start();
      const beganAt = now;
      while (!running.mustStop() && now < beganAt + 1000) now++;
      return [now - beganAt, running.timeoutError().code];
    };
    t.strictSame(outcomeOf(100, 20), [20, 'databaseTimeout']);
    t.strictSame(outcomeOf(0, 20), [20, 'databaseTimeout']);
    t.strictSame(outcomeOf(100, 500), [100, 'statementTimeout']);
    t.strictSame(outcomeOf(100, undefined), [100, 'statementTimeout']);
    t.end();
  },
);

t.test('a short statement that had to wait for a processor stays', (t) => {
  t.equal(stoppedAfter([0.125, 20, 0.125, 0.125, 8, 0.125]), undefined);
  t.end();
});

t.test(
  'many long statements that come at once do not hold up the main thread one after another',
  (t) => {
    const budget = new MainThreadBudget(defaultSessionLimits.budgetMs);
    const run = () => stoppedAfter(Array(1000).fill(0.03125), budget) ?? Number.NaN;
    const times = Array.from({ length: 16 }, run);
    t.equal(times[0], 3);
    const together = times.reduce((sum, ms) => sum + ms, 0);
    t.ok(together < 12, `${together} ms`);
    now += 100;
    t.equal(run(), 3, 'later statements have the usual time');
    t.end();
  },
);
