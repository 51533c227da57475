import t from 'tap';
import type { Instant } from '../../src/base/ids.ts';
import { nowWithSuspensions } from '../../src/base/suspensions.ts';
import { nodeClock } from '../../src/runtime/process/node-clock.ts';

t.test('suspensions count, and neither rounding nor a clock that is set back does', async (t) => {
  let [now, offsetMs] = [0, 1e12];
  const clock = {
    ...nodeClock,
    now: () => now as Instant,
    wallMs: () => Math.floor(now + offsetMs),
  };
  for (; now < 100; now += 0.25) nowWithSuspensions(clock);
  t.equal(nowWithSuspensions(clock), 100);
  offsetMs -= 60_000;
  t.equal(nowWithSuspensions(clock), 100);
  offsetMs += 5000;
  t.equal(nowWithSuspensions(clock), 5100);
});

t.test("a server's clock reads the wall clock", async (t) => {
  const before = Date.now();
  t.ok((nodeClock.wallMs?.() ?? 0) >= before);
});
