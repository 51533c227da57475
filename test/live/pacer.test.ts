import t from 'tap';
import { Pacer } from '../../src/live/pacer.ts';

/**
 * Does 1000 steps of 1 ms on a simulated event loop. Returns how much time was left to other work.
 * @param backlogMs other work, which keeps the loop from being idle during a rest
 */
async function simulate(backlogMs: number) {
  const times = { active: 0, idle: 0 };
  const outcome = { restedMs: 0, longestSliceMs: 0, backlogMs };
  let sliceMs = 0;
  const pacer = new Pacer({
    times: () => ({ ...times }),
    async pause(ms) {
      const busyMs = Math.min(ms, outcome.backlogMs);
      outcome.backlogMs -= busyMs;
      outcome.restedMs += ms;
      times.active += busyMs;
      times.idle += ms - busyMs;
      sliceMs = 0;
    },
  });
  for (let step = 0; step < 1000; step++) {
    await pacer.beforeStep();
    times.active++;
    outcome.longestSliceMs = Math.max(outcome.longestSliceMs, ++sliceMs);
  }
  return outcome;
}

t.test('live queries work in short slices, and rest for a third of the time', async (t) => {
  const { longestSliceMs, restedMs } = await simulate(0);
  t.equal(longestSliceMs, 5);
  t.ok(restedMs >= 500 && restedMs <= 600, `${restedMs} ms`);
});

t.test('a backlog, such as connections to accept, prolongs the rests', async (t) => {
  t.equal((await simulate(3000)).backlogMs, 0);
});

t.test('live queries keep a fifth of a saturated thread', async (t) => {
  const { restedMs } = await simulate(Number.POSITIVE_INFINITY);
  t.ok(restedMs <= 4200, `${restedMs} ms`);
});
