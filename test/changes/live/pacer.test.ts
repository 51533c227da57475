import t from 'tap';
import { Pacer } from '../../../src/changes/live/pacer.ts';

/**
 * Runs 1000 steps under a `Pacer` on a simulated event loop, and reports how much time was left for
 * other work. `backlogMs` is the amount of other work pending at the start. Until it is done, the
 * loop is busy rather than idle during the pacer's pauses.
 */
async function simulate({ backlogMs = 0, queries = 1, stepMs = 1 }) {
  const times = { active: 0, idle: 0 };
  const outcome = { pausedMs: 0, longestSliceMs: 0, backlogMs, stepsDuringBacklog: 0 };
  let sliceMs = 0;
  const nextTurn = () => new Promise<void>((resolve) => setImmediate(resolve));
  const pacer = new Pacer({
    times: () => ({ ...times }),
    nextTurn,
    async pause(ms) {
      await nextTurn();
      const busyMs = Math.min(ms, outcome.backlogMs);
      outcome.backlogMs -= busyMs;
      outcome.pausedMs += ms;
      times.active += busyMs;
      times.idle += ms - busyMs;
      sliceMs = 0;
    },
  });
  async function run() {
    for (let step = 0; step < 1000 / queries; step++) {
      const turn = pacer.beforeStep();
      if (turn !== undefined) await turn;
      times.active += stepMs;
      sliceMs += stepMs;
      if (outcome.backlogMs > 0) outcome.stepsDuringBacklog++;
      outcome.longestSliceMs = Math.max(outcome.longestSliceMs, sliceMs);
    }
  }
  await Promise.all(Array.from({ length: queries }, run));
  return outcome;
}

t.test('live queries run in short slices, and pause for a third of the time', async (t) => {
  const { longestSliceMs, pausedMs } = await simulate({});
  t.equal(longestSliceMs, 5);
  t.ok(pausedMs >= 500 && pausedMs <= 600, `${pausedMs} ms`);
});

t.test('a slice is no longer when many queries wait for it', async (t) => {
  t.ok((await simulate({ queries: 50 })).longestSliceMs <= 6);
});

t.test('a burst of connections is accepted before live queries continue', async (t) => {
  t.equal((await simulate({ backlogMs: 900, queries: 50 })).stepsDuringBacklog, 5);
});

t.test('a slow step, as on a busy machine, is followed by a pause too', async (t) => {
  t.equal((await simulate({ stepMs: 80 })).longestSliceMs, 80);
});

t.test('a longer backlog extends every pause', async (t) => {
  t.equal((await simulate({ backlogMs: 4000 })).backlogMs, 0);
});

t.test('live queries keep a fifth of a saturated thread', async (t) => {
  const { pausedMs } = await simulate({ backlogMs: Number.POSITIVE_INFINITY });
  t.ok(pausedMs <= 1000 + 4200, `${pausedMs} ms`);
});
