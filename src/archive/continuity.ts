import { loadHashing } from '../base/hashing.ts';
import { timeAt } from '../protocol/commands.ts';
import type { Entry } from '../protocol/log.ts';
import { withoutTime } from './chain.ts';
import type { LogSource } from './log-source.ts';
import type { SnapshotName } from './names.ts';
import { partsOf, type Timeline, type TimelineEnd } from './timeline.ts';

/**
 * How the log of this server stands to a timeline. `behind`: it does not have the last entry of the timeline yet. `diverged`: it has other
 * entries. `gap`: it begins too late to tell.
 */
export type Continuity = 'continues' | 'behind' | 'diverged' | 'gap';

/**
 * Compares the end of a timeline with the log of this server, backwards. Equal terms prove nothing, because a cluster whose directories
 * came back from a copy elects the same terms again, with the same barriers. An equal transaction does: no other history has the same
 * pages in the same entry at the same millisecond.
 */
export async function continuityOf(
  timeline: Timeline,
  end: TimelineEnd,
  source: LogSource,
): Promise<Continuity> {
  let archived: readonly Entry[] = [];
  for (let index = end.index; index > 0; index--) {
    const { entries } = await source.read(index, 0);
    const own = entries?.[0];
    if (entries?.length === 0) return 'behind';
    if (index < (archived[0]?.index ?? Number.POSITIVE_INFINITY)) {
      archived = (await timeline.runWith(index))?.entries ?? [];
    }
    const theirs = archived[index - (archived[0]?.index ?? 0)];
    if (own === undefined || theirs === undefined) {
      const snapshot = (await timeline.snapshots()).find((one) => one.index === index);
      return snapshot && (await hasSnapshot(source, timeline, snapshot)) ? 'continues' : 'gap';
    }
    if (!areEqual(own, theirs)) return 'diverged';
    if (own.type === 'command' && timeAt(own.data) !== undefined) return 'continues';
  }
  return 'continues';
}

function areEqual(own: Entry, archived: Entry): boolean {
  if (own.term !== archived.term || own.type !== archived.type) return false;
  const at = own.type === 'command' ? timeAt(own.data) : undefined;
  // The archive has added a time to the commands of C servers.
  if (at === undefined || own.data.readBigUInt64LE(at) !== 0n)
    return own.data.equals(archived.data);
  return Buffer.concat(withoutTime(own)).equals(Buffer.concat(withoutTime(archived)));
}

/** Whether the newest snapshot of this server is the same as one in the archive. */
async function hasSnapshot(
  source: LogSource,
  timeline: Timeline,
  archived: SnapshotName,
): Promise<boolean> {
  const { digests } = await timeline.describeSnapshot(archived);
  const own = await source.openSnapshot();
  try {
    if (own?.meta.index !== archived.index || digests === undefined) return false;
    const { h64Raw } = await loadHashing();
    const found: string[] = [];
    for await (const part of partsOf(own.data.chunks())) found.push(h64Raw(part).toString(16));
    return found.join() === digests.join();
  } finally {
    own?.data.release();
  }
}
