// Plan: both-nodes

import t from 'tap';
import { clockOffsetMs } from '../../../src/runtime/process/node-clock.ts';

t.test('preemption between two readings does not skew the offset of a clock', async (t) => {
  for (const preemptedAt of [0, 1, 2, 31]) {
    let readings = 0;
    const read = () => (readings++ < preemptedAt ? 0 : 40);
    t.equal(
      clockOffsetMs(() => 1000 + read(), read),
      1000,
    );
  }
});
