import type { Index } from '../../base/ids.ts';
import { timeAt } from '../../protocol/commands.ts';
import type { Entry } from '../../protocol/log.ts';
import { digestOfEntry, stubIn } from './stub.ts';
import type { Anchor, Timeline } from './timeline.ts';

/** Returns true if an entry writes pages. Only such an entry tells one history from another. */
export function isTransaction(entry: Entry): boolean {
  return entry.type === 'command' && (timeAt(entry.data) ?? stubIn(entry)?.timeMs) !== undefined;
}

/** Finds the last transaction up to `last`. Returns undefined if the timeline does not tell. */
export async function archivedAnchor(timeline: Timeline, last: Index): Promise<Anchor | undefined> {
  const snapshots = await timeline.snapshots();
  for (let index = last; index > 0; ) {
    const entries = (await timeline.runWith(index))?.entries ?? [];
    if (entries[0] === undefined) {
      const snapshot = snapshots.findLast((one) => one.index === index);
      return snapshot && (await timeline.describeSnapshot(snapshot)).anchor;
    }
    const found = entries.findLast((entry) => entry.index <= index && isTransaction(entry));
    if (found !== undefined) return anchorOf(found);
    index = (entries[0].index - 1) as Index;
  }
  return undefined;
}

/** Returns what identifies an entry. */
export function anchorOf(entry: Entry): Anchor {
  return { index: entry.index, digest: digestOfEntry(entry) };
}
