import t from 'tap';
import {
  CheckpointPace,
  minPauseMs,
  pauseFactor,
} from '../../src/storage/checkpoint/checkpoint-pace.ts';
import { rememberedMs, timed } from '../../src/storage/checkpoint/disk-speed.ts';

t.test('the pause depends on how long a checkpoint took, and needs thresholds', async (t) => {
  for (const [thresholds, expected] of [
    [{ logBytes: 1, dataBytes: 1 }, [minPauseMs * pauseFactor]],
    [undefined, []],
  ]) {
    const [readings, pauses] = [[5000, 5000 + minPauseMs], []];
    const clock = { now: () => readings.shift(), after: (ms: number) => void pauses.push(ms) };
    await new CheckpointPace(clock, thresholds).around(2 ** 50, async () => 1);
    t.same(pauses, expected);
  }
});

t.test('a disk counts as slow for a while after a slow read', async (t) => {
  for (const [method, readMs, isQuick] of [
    ['readNow', 0.25, true],
    ['readNow', 0.5, false],
    ['read', 4.75, true],
    ['read', 5, false],
  ]) {
    let nowMs = 100;
    const read = () => {
      nowMs += readMs;
      return 7;
    };
    const file = timed({ read, readNow: read }, { now: () => nowMs });
    t.equal(await file[method](Buffer.alloc(0), 0), 7);
    nowMs += rememberedMs - 1;
    t.same([file.isQuick(), file.isCold()], [isQuick, false]);
    nowMs += 1;
    t.equal(file.isQuick(), true);
  }
});
