import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '../../base/clock.ts';
import { UsageError } from '../../base/errors.ts';
import { sleep } from '../../base/sleep.ts';
import type { Archive } from '../format/archive.ts';
import { decodeHolder, encodeHolder, type Holder, holderOf } from '../format/holder.ts';
import { writerName } from '../format/names.ts';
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

/**
 * Prepares the erasure of a live database, whose later writes would have no base in the newest
 * timeline. The lease marks that as damaged, so a server that returns begins another from a snapshot.
 * @throws UsageError if the lease changes from `before`
 */
export async function endTimeline(
  archive: Archive,
  before: Holder | undefined,
  clock: Clock,
  hurry: (holder: Holder) => Promise<void>,
): Promise<void> {
  // Even a released lease is watched, because it may be on its way to another member.
  await Promise.all([untilCaughtUp(archive, clock, hurry), sleep(clock, minWatchMs)]);
  const [name, { name: timeline }] = [writerName(archive.cluster), await archive.newestTimeline()];
  const found = await archive.store.get(name);
  const none = { server: '', address: '', completeMs: undefined, leads: false, released: true };
  const health = { ...before?.health, damage: { timeline, what: 'a live database was erased' } };
  // No writer uses renewal 0, so one that has only stalled sees that it has lost the lease.
  const ended = encodeHolder({ ...none, ...before, renewal: 0, health });
  const isSame = isDeepStrictEqual(found && decodeHolder(found.bytes), before);
  if (!isSame || (await archive.store.replace(name, ended, found?.tag)) === undefined)
    throw new UsageError('nothing was erased, because the cluster is running: drop the database');
}
