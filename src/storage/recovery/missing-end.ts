import type { Index, Term } from '../../base/ids.ts';
import type { EntryName } from '../../protocol/log.ts';
import { parseFileName } from '../directory/file-names.ts';
import { type LogNotes, notedIndex } from '../directory/log-notes.ts';
import type { Positions } from '../directory/positions.ts';
import { stampOf } from '../log/index-stamp.ts';
import { counterOf } from '../log/segment-names.ts';
import type { Scan } from './scan.ts';
import type { SegmentReport } from './segment-scan.ts';

/**
 * Returns the notes that apply to a log that ends in `lastTerm`. Under a release that ignores them,
 * a later leader or a recovery may have replaced the entries that the others name.
 */
export function currentNotes(notes: LogNotes, lastTerm: Term | undefined): LogNotes {
  const ifCurrent = <Note extends { readonly term: Term }>(note?: Note): Note | undefined =>
    note !== undefined && note.term >= (lastTerm ?? 0) ? note : undefined;
  const { appended, committed, isLiveCopy, positions } = notes;
  return {
    appended: ifCurrent(appended),
    committed: ifCurrent(committed),
    positions: ifCurrent(positions),
    isLiveCopy,
  };
}

/** Returns the highest index that the log is known to have reached, according to the other files. */
export function reachedIndex(
  notes: LogNotes,
  names: readonly string[],
  checkpoint: EntryName | undefined,
): Index {
  const snapshots = names
    .map(parseFileName)
    .map((one) => (one.kind === 'snapshot' ? one.id : undefined));
  const indexes = [checkpoint, ...snapshots].map((one) => one?.index ?? 0);
  const newestFirst = notes.positions?.segments.at(-1)?.first ?? 0;
  return Math.max(notedIndex(notes), newestFirst, ...indexes) as Index;
}

/**
 * Returns an open segment that may not follow the segments before it, so that its entries would be
 * replayed in place of the lost ones. Without stamps, the notes decide.
 */
export function findMisplaced({ log }: Scan, notes: LogNotes): SegmentReport | undefined {
  const written = writtenIn(log.segments);
  if (log.stamps.size > 0) {
    return written.find(
      ({ entries, name }) => log.stamps.get(name) !== stampOf(entries?.first ?? 0),
    );
  }
  const recorded = notes.positions?.segments ?? [];
  const newest = recorded.at(-1);
  const [oldest] = written;
  if (oldest?.entries === undefined) return undefined;
  if (newest === undefined || newest.first < oldest.entries.first) {
    const isTorn = log.segments.some(({ end, kind }) => kind === 'open' && end === 'damaged');
    return notedIndex(notes) >= log.next && !isTorn ? oldest : undefined;
  }
  // A crash can come between a segment's first write and its record, but only a copy can have caught
  // the segment before it half full.
  const mayFollow = !notes.isLiveCopy && written.some(({ name }) => name === newest.name);
  return written.find(({ entries, name }) => {
    const first = recorded.find((one) => one.name === name)?.first;
    if (first !== undefined) return first !== entries?.first;
    return counterOf(name) > counterOf(newest.name) && !mayFollow;
  });
}

/**
 * Returns whether a copy of a running server's directory has the segment that was open when the
 * copy began, and so every entry from before then.
 */
export function hasOpenSegments({ log }: Scan, positions: Positions | undefined): boolean {
  const [oldest] = writtenIn(log.segments);
  const recorded = positions?.segments ?? [];
  const at = recorded.findIndex(({ name }) => name === oldest?.name);
  const names = log.segments.map(({ name }) => name);
  return at >= 0 && recorded.slice(at).every(({ name }) => names.includes(name));
}

function writtenIn(segments: readonly SegmentReport[]): SegmentReport[] {
  return segments.filter(({ entries, kind }) => kind === 'open' && entries !== undefined);
}
