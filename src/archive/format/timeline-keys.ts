import { noKey, unknownKey } from '../../protocol/backup.ts';
import type { Archive } from './archive.ts';
import { holderOf } from './holder.ts';
import { numberOf } from './names.ts';
import type { Timeline } from './timeline.ts';

/** How a timeline is encrypted. */
export interface TimelineKey {
  readonly timeline: number;
  /** A fingerprint, `noKey` or `unknownKey`. */
  readonly key: string;
  /** Whether the keys at hand cannot read the timeline. */
  readonly isLocked: boolean;
}

/**
 * Finds the key of each timeline that has objects, oldest first. A key that is not at hand is named
 * as the lease object records it.
 */
export async function keysOf(
  archive: Archive,
  timelines: readonly Timeline[],
): Promise<TimelineKey[]> {
  const found: TimelineKey[] = [];
  for (const one of timelines) {
    let key = await one.keyInUse();
    if (key === undefined) continue;
    const isLocked = key === unknownKey;
    const recorded = isLocked ? (await holderOf(archive))?.health?.keys?.[one.name] : undefined;
    if (recorded !== undefined && recorded !== noKey) key = recorded;
    found.push({ timeline: numberOf(one.name), key, isLocked });
  }
  return found;
}
