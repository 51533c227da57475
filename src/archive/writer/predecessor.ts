import { Archive } from '../format/archive.ts';
import { holderOf } from '../format/holder.ts';
import { firstTimeline } from '../format/names.ts';
import { firstWriteMs } from '../restore/periods.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';

/** A running cluster has advanced its archive within this time, unless its writer is resting. */
const silenceMs = 15_000;

/**
 * Looks for the archive of a cluster that this one may have replaced by accident, as happens when
 * all servers start on empty disks. That is the latest neighboring archive that ended before this
 * cluster's first write. A restored cluster has no predecessor, since it did not start empty.
 * @param createdMs when this cluster's archive was created
 */
export async function findPredecessor(
  { archive, otherAddresses, self, wallClockMs }: ArchiveWriterDependencies,
  createdMs: number,
): Promise<string | undefined> {
  const timeline = archive.timeline(firstTimeline);
  const addresses = [self.address, ...(await otherAddresses())];
  let latest: { readonly name: string; readonly endMs: number } | undefined;
  for await (const directory of archive.store.list('')) {
    const name = directory.slice(0, -1);
    if (!directory.endsWith('/') || name === archive.cluster) continue;
    // A neighbor may be unreadable, such as the `lost+found` of a file system.
    const holder = await holderOf(new Archive(archive.store, name)).catch(() => undefined);
    if (holder === undefined) continue;
    const { address, completeMs: endMs = 0, released, restMs = 0 } = holder;
    const isSilent = wallClockMs() - (endMs || createdMs) > silenceMs + restMs;
    const hasStopped = released || addresses.includes(address) || isSilent;
    if (hasStopped && endMs < createdMs && endMs >= (latest?.endMs ?? 0)) latest = { name, endMs };
  }
  if (latest === undefined || !(await timeline.hasFirstEntry())) return undefined;
  return latest.endMs < ((await firstWriteMs(timeline)) ?? createdMs) ? latest.name : undefined;
}
