import t from 'tap';
import { LockWaits } from '../../src/gateway/writes/lock-waits.ts';

t.test('only waits behind a paused holder count as blocked, and only for a while', (t) => {
  let [now, clockReads] = [0, 0];
  const waits = new LockWaits({
    now: () => {
      clockReads++;
      return now;
    },
  });
  waits.addRequest(5, now);
  waits.holderContinued();
  t.equal(clockReads, 0, 'an uncontended write reads no clock');
  waits.queueChanged(3);
  now += 100;
  waits.holderPaused('ids');
  now += 10;
  t.hasStrict(waits.recent(), { totalMs: 340, blockedMs: { ids: 30, none: 0 } }, 'while it lasts');
  waits.holderContinued();
  now += 100;
  waits.queueChanged(0);
  now += 20_000;
  t.hasStrict(waits.recent(), { totalMs: 640, blockedMs: { ids: 30 } });
  now += 20_000;
  t.hasStrict(waits.recent(), { totalMs: 0, blockedMs: { ids: 0 } });
  t.same([waits.isIdleAt(now - 20_000), waits.isIdleAt(now + 1)], [false, true]);
  waits.queueChanged(1);
  t.equal(waits.isIdleAt(now + 100_000), false, 'a writer is still waiting');
  t.end();
});
