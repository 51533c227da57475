import type { Clock } from '../../base/clock.ts';
import { sleep } from '../../base/sleep.ts';
import type { Archive } from '../format/archive.ts';
import { type Holder, holderOf } from '../format/holder.ts';
import { renewalMs } from '../lease/writer-lease.ts';

/** By this time after a lease's last renewal, another member would have taken it. */
const takeoverMs = 30_000;
const pollMs = 500;
/** A shorter wait is not worth a request to the cluster. */
const minHurriedMs = 2000;
/** Even a lease that looks old is watched for this long, because its writer's clock may be wrong. */
const minWatchMs = 2 * renewalMs;

/**
 * Waits until the lease is released, or a renewal shows that every write from before this call is
 * archived. Returns false if neither happens. A lease that rests proves nothing, since its writer may
 * have stalled with the first write after it.
 * @param hurry asks the writer not to wait for the end of its interval or rest
 */
export async function untilCaughtUp(
  archive: Archive,
  clock: Clock,
  hurry: (holder: Holder) => Promise<void>,
): Promise<boolean> {
  const startedAt = clock.now();
  let last: { readonly version: string; readonly askedAt: number } | undefined;
  for (let isAlive = false; ; await sleep(clock, pollMs)) {
    const askedAt = clock.now();
    const holder = await holderOf(archive);
    if (holder?.released) return true;
    const { ageMs, completeMs = 0, intervalMs = 0, renewal, restMs = 0, run } = holder ?? {};
    const version = `${run}/${renewal}`;
    if (last !== undefined && last.version !== version) {
      // The renewal came after the previous read, so no wall clocks have to agree.
      if (ageMs !== undefined && last.askedAt - ageMs >= startedAt) return true;
      isAlive = true;
    }
    last = { version, askedAt };
    const patienceMs = Math.max(takeoverMs, restMs + minWatchMs) + (isAlive ? intervalMs : 0);
    const isOld = !isAlive && Date.now() - completeMs - (ageMs ?? 0) > patienceMs;
    if (askedAt - startedAt > (isOld ? minWatchMs : patienceMs)) return false;
    if (holder !== undefined && Math.max(intervalMs, restMs) > minHurriedMs) await hurry(holder);
  }
}
