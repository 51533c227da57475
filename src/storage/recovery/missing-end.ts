import type { EntryName } from '../../protocol/log.ts';
import { type Finding, rejoin } from './findings.ts';
import type { Scan } from './scan.ts';

/**
 * Returns an index that the log once reached and does not reach any more, according to the files
 * `committed` and `appended`. Returns undefined if neither shows a loss.
 */
export function findMissingEnd(
  { log, snapshot }: Scan,
  committedIndex: number | undefined,
  appended: EntryName | undefined,
): number | undefined {
  const lastTerm = log.lastTerm ?? snapshot?.term ?? 0;
  // Under a release that ignores the note, a later leader may have replaced the entry.
  const appendedIndex = appended !== undefined && appended.term >= lastTerm ? appended.index : 0;
  const reached = Math.max(committedIndex ?? 0, appendedIndex);
  return reached >= log.next ? reached : undefined;
}

/**
 * Returns an error if a segment is lost although an intact open segment remains. An open segment
 * does not record its first index, so its entries would be replayed in place of the lost ones.
 */
export function findHiddenGap(
  directory: string,
  found: Scan,
  appended: EntryName | undefined,
): Finding | undefined {
  if (findMissingEnd(found, undefined, appended) === undefined) return undefined;
  const open = found.log.segments.filter(({ kind }) => kind === 'open');
  const written = open.find(({ entries }) => entries !== undefined);
  if (written === undefined || open.some(({ end }) => end === 'damaged')) return undefined;
  const what = `a segment is missing, so the position of ${written.name} in the log is unknown`;
  return { severity: 'error', path: directory, offset: undefined, what, nextStep: rejoin };
}
