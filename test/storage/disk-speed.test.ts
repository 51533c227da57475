import t from 'tap';
import { rememberedMs, timed } from '../../src/storage/checkpoint/disk-speed.ts';

t.test('a file is cold after a series of slow reads, but not after isolated ones', (t) => {
  let nowMs = 0;
  let readMs = 0;
  const readNow = () => {
    nowMs += readMs;
    return 0;
  };
  const file = timed({ readNow }, { now: () => nowMs });
  const isColdAfter = (...durations) => {
    for (readMs of durations) file.readNow(Buffer.alloc(0), 0);
    return file.isCold();
  };
  t.equal(isColdAfter(8, 0.005, 8, 0.005, 8, 0.005), false, 'a preempted thread');
  t.equal(isColdAfter(0.2, 0.2, 0.2), true, 'cache misses');
  t.equal(isColdAfter(0.005, 0.005), true, 'reads that the prefetch has made fast');
  nowMs += rememberedMs;
  t.equal(file.isCold(), false);
  t.end();
});
