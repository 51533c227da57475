import { join } from 'node:path';
import { parseFileName } from '../directory/file-names.ts';
import { removeLogNotes } from '../directory/log-notes.ts';
import type { Disk } from '../disk/disk.ts';
import { scan } from './scan.ts';

/**
 * Returns true if a data directory holds any database contents, that is, a snapshot or a log entry
 * with a transaction. Also returns true if the directory is too corrupt to tell.
 */
export async function holdsWrites(disk: Disk, directory: string): Promise<boolean> {
  const options = { disk, directory, trailingEntries: 0, allSnapshots: true };
  const { findings, log, snapshots } = await scan(options);
  return (
    snapshots.length > 0 ||
    findings.some(({ severity }) => severity === 'error') ||
    log.kept.entries.some(({ type }) => type === 'command')
  );
}

/** The order in which `removeLog` removes each kind of file. */
const kindsInOrder = [
  ['checkpoint', 'snapshotMeta', 'open'],
  ['snapshot', 'closed'],
  ['metadata', 'temporary'],
];

/**
 * Removes the snapshots, log, term and vote. The newest segment goes first and the term and vote go
 * last, so a crash leaves a prefix of the same log and the call can be retried.
 */
export async function removeLog(disk: Disk, directory: string): Promise<void> {
  // The numbers of open segments are not padded with zeros.
  const { compare } = new Intl.Collator('en', { numeric: true });
  const names = [...(await disk.list(directory))].sort(compare).reverse();
  // Left behind, these would make the next log look as if it had lost its end.
  await removeLogNotes(disk, directory);
  for (const kinds of kindsInOrder) {
    for (const name of names) {
      if (!kinds.includes(parseFileName(name).kind)) continue;
      await disk.remove(join(directory, name));
      // A power cut may reorder removals, and `holdsWrites` would take the gap for corruption.
      await disk.syncDirectory(directory);
    }
  }
}
