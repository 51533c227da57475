import type { EntryName } from '../../protocol/log.ts';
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
