import type { Index } from '../../base/ids.ts';
import { timeAt, timeOf } from '../../protocol/commands.ts';
import type { Entry } from '../../protocol/log.ts';
import { anchorOf, isTransaction } from '../format/anchor.ts';
import { withoutTime } from '../format/chain.ts';
import type { SnapshotName } from '../format/names.ts';
import { packedParts } from '../format/snapshot-parts.ts';
import type { Anchor, Timeline, TimelineEnd } from '../format/timeline.ts';
import type { LogSource } from './log-source.ts';

/** How many entries to search backward for a snapshot's last transaction. */
const maxAnchorDistance = 1024;

/**
 * Whether this server's log continues an archived timeline and, if not, why:
 * - `behind`: the log does not have the timeline's last entry yet.
 * - `diverged`: the log has different entries.
 * - `gap`: the log starts too late for a comparison.
 */
export type Continuity = 'continues' | 'behind' | 'diverged' | 'gap';

/**
 * Compares a timeline with this server's log, working backward from the timeline's end. Matching
 * terms do not prove that the histories are the same, because a cluster restored from copies of its
 * data directories reuses the same term numbers and writes identical barrier entries. A matching
 * transaction does prove it, since no other history writes the same pages at the same index in the
 * same millisecond.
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
      // The entries after `index` match, so any snapshot from there on can settle the question.
      const snapshot = (await timeline.snapshots()).findLast((one) => one.index >= index);
      return snapshot === undefined ? 'gap' : continuityOfSnapshot(timeline, snapshot, source);
    }
    if (!areEqual(own, theirs)) return 'diverged';
    if (isTransaction(own)) return 'continues';
  }
  return 'continues';
}

/**
 * Returns true if this server's log has the entries that `continuityOf` compares: those from the
 * timeline's last transaction to its end.
 */
export async function canCompare(end: TimelineEnd, source: LogSource): Promise<boolean> {
  for (let index = end.index; index > 0; index--) {
    const own = (await source.read(index, 0)).entries?.[0];
    if (own === undefined) return false;
    if (isTransaction(own)) break;
  }
  return true;
}

/**
 * Returns true if this server's log is known to lack the timeline's last transaction. Histories can
 * also diverge in entries that hold no data.
 */
export async function lacksLastTransaction(
  timeline: Timeline,
  end: TimelineEnd,
  source: LogSource,
): Promise<boolean> {
  for (let index = end.index; index > 0; ) {
    const archived = (await timeline.runWith(index))?.entries ?? [];
    const theirs = archived.findLast(isTransaction);
    if (theirs !== undefined) {
      const { entries } = await source.read(theirs.index, 0);
      return entries !== undefined && !entries.slice(0, 1).some((own) => areEqual(own, theirs));
    }
    index = ((archived[0]?.index ?? 1) - 1) as Index;
  }
  return false;
}

/**
 * Finds the last transaction at or before `last` in this server's log, or the first entry if there
 * has never been a transaction. Returns undefined if the log does not go back that far.
 */
export async function findAnchor(
  source: LogSource,
  last: Index,
): Promise<{ readonly anchor: Anchor; readonly timeMs: number | undefined } | undefined> {
  for (let index = last; index > 0 && index > last - maxAnchorDistance; index--) {
    const entry = (await source.read(index, 0)).entries?.[0];
    if (entry === undefined) break;
    if (!isTransaction(entry) && index > 1) continue;
    const timeMs = isTransaction(entry) ? timeOf(entry.data) : undefined;
    return { anchor: anchorOf(entry), timeMs };
  }
  return undefined;
}

/** Compares this server's history with that of a snapshot whose log has expired. */
async function continuityOfSnapshot(
  timeline: Timeline,
  snapshot: SnapshotName,
  source: LogSource,
): Promise<Continuity> {
  const { anchor } = await timeline.describeSnapshot(snapshot);
  const own = (await findAnchor(source, snapshot.index))?.anchor;
  if (anchor === undefined || own === undefined) {
    return (await hasSnapshot(source, timeline, snapshot)) ? 'continues' : 'gap';
  }
  return own.index === anchor.index && own.digest === anchor.digest ? 'continues' : 'diverged';
}

function areEqual(own: Entry, archived: Entry): boolean {
  if (own.term !== archived.term || own.type !== archived.type) return false;
  const at = own.type === 'command' ? timeAt(own.data) : undefined;
  // A leader running the C implementation of dqlite does not timestamp its commands, but the
  // archive writer adds a timestamp to the archived copy. For such a command, ignore the timestamp
  // when comparing.
  if (at === undefined || own.data.readBigUInt64LE(at) !== 0n)
    return own.data.equals(archived.data);
  return Buffer.concat(withoutTime(own)).equals(Buffer.concat(withoutTime(archived)));
}

/** Returns true if this server's latest snapshot is identical to the archived one. */
async function hasSnapshot(
  source: LogSource,
  timeline: Timeline,
  archived: SnapshotName,
): Promise<boolean> {
  const { digests } = await timeline.describeSnapshot(archived);
  const own = await source.openSnapshot();
  try {
    if (own?.meta.index !== archived.index || digests === undefined) return false;
    const found: string[] = [];
    for await (const { digest } of packedParts(own.data.chunks(), undefined)) found.push(digest);
    return found.join() === digests.join();
  } finally {
    own?.data.release();
  }
}
