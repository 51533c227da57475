import t from 'tap';
import { untilCaughtUp } from '../../src/archive/erasure/catch-up.ts';
import { Archive } from '../../src/archive/format/archive.ts';
import { encodeHolder, type Holder } from '../../src/archive/format/holder.ts';
import { renewalMs } from '../../src/archive/lease/writer-lease.ts';
import type { ObjectStore } from '../../src/archive/store/object-store.ts';
import type { Clock } from '../../src/base/clock.ts';
import type { Instant } from '../../src/base/ids.ts';
import { hurriedClock } from '../support/hurried-clock.ts';

/** Watches a lease that is a function of the time that has passed, and of whether it was hurried. */
function isCaughtUp(
  leaseAt: (elapsedMs: number, isHurried: boolean) => Partial<Holder> | undefined,
): Promise<boolean> {
  let [elapsedMs, isHurried] = [0, false];
  const clock: Clock = {
    ...hurriedClock,
    now: () => elapsedMs as Instant,
    after(delayMs, run) {
      elapsedMs += delayMs;
      return hurriedClock.after(0, run);
    },
  };
  const usual = { run: 'a', renewal: 0, released: false, completeMs: Date.now(), ageMs: 100 };
  const store: Pick<ObjectStore, 'get'> = {
    async get() {
      const lease = leaseAt(elapsedMs, isHurried);
      return lease && { bytes: encodeHolder({ ...usual, ...lease } as Holder), tag: '' };
    },
  };
  return untilCaughtUp(new Archive(store as ObjectStore, 'cluster'), clock, async () => {
    isHurried = true;
  });
}

const renewalAt = (elapsedMs: number): number => Math.floor(elapsedMs / renewalMs);
const hourMs = 3_600_000;
const resting = { restMs: 300_000, idleUntilMs: Date.now() + hourMs };

t.test('a release or a fresh renewal shows that the archive is complete', async (t) => {
  t.ok(await isCaughtUp(() => ({ released: true })));
  t.ok(await isCaughtUp((ms) => ({ renewal: renewalAt(ms) })));
  t.ok(await isCaughtUp((ms) => ({ renewal: renewalAt(ms), completeMs: 1 })), 'a slow clock');
  t.ok(await isCaughtUp((ms) => ({ run: ms < 20_000 ? 'a' : 'b' })), 'a takeover');
  t.ok(await isCaughtUp((ms) => ({ ...resting, renewal: Number(ms > resting.restMs) })), 'a rest');
  const lags = (ms: number, isHurried: boolean) => ({
    intervalMs: hourMs,
    renewal: renewalAt(ms),
    ageMs: isHurried ? 0 : ms + 1,
  });
  t.ok(await isCaughtUp(lags), 'a long interval');
});

t.test('nothing else does', async (t) => {
  t.notOk(await isCaughtUp(() => undefined), 'no lease');
  t.notOk(await isCaughtUp(() => ({})), 'a writer that has just stalled');
  t.notOk(await isCaughtUp(() => resting), 'a writer that has stalled in a rest');
  t.notOk(await isCaughtUp(() => ({ completeMs: Date.now() + hourMs })), 'a fast clock');
  t.notOk(await isCaughtUp((ms) => ({ renewal: renewalAt(ms), ageMs: ms + 1 })), 'stuck uploads');
});
