import type { Clock } from '../../base/clock.ts';
import { sleep } from '../../base/sleep.ts';
import type { Archive } from '../format/archive.ts';
import { type Holder, holderOf } from '../format/holder.ts';
import { wakeMs } from '../restore/restore-plan.ts';
import { takeoverMs } from './acceptance.ts';

const pollMs = 500;
/** A shorter wait is not worth a request to the cluster. */
const minHurriedMs = 2000;

/**
 * Waits until the writer has had its chance to archive every write from before `beforeMs`. With a
 * long --backup-interval, a database can be created and dropped without the archive showing it yet.
 * @param hurry asks the writer not to wait for the end of its interval
 */
export async function untilCaughtUp(
  archive: Archive,
  beforeMs: number,
  clock: Clock,
  hurry: (holder: Holder) => Promise<void>,
): Promise<void> {
  for (const startedAt = clock.now(); ; ) {
    const holder = await holderOf(archive);
    if (holder === undefined || holder.released) return;
    const { ageMs = 0, completeMs, idleUntilMs = 0, intervalMs = 0, restMs = 0 } = holder;
    if (beforeMs <= (completeMs ?? 0)) return;
    const stoppedMs = (completeMs ?? beforeMs) + ageMs + restMs + takeoverMs;
    const idleMs = beforeMs <= idleUntilMs ? wakeMs : intervalMs;
    const leftMs = Math.min(intervalMs, idleMs, stoppedMs - beforeMs) - (clock.now() - startedAt);
    if (leftMs <= 0) return;
    if (leftMs > minHurriedMs) await hurry(holder);
    await sleep(clock, Math.min(pollMs, leftMs));
  }
}
