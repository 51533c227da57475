import t from 'tap';
import { coarsen } from '../../src/base/coarse-clock.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';

t.test('long timers share a wakeup, and short ones are exact', async (t) => {
  const clock = new VirtualClock();
  const coarse = coarsen(clock);
  const fired = [];
  const start = (ms) => coarse.after(ms, () => fired.push([ms, clock.now()]));
  for (const ms of [300, 1700, 2400]) start(ms);
  for (const ms of [2000, 5000]) start(ms).cancel();
  let wakeups = 0;
  while (clock.runNext(10_000)) wakeups++;
  t.equal(fired.join(' '), '300,300 1700,2000 2400,2000');
  t.equal(wakeups, 2);
});
