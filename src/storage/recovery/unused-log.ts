import { join } from 'node:path';
import { parseFileName } from '../directory/file-names.ts';
import type { Disk } from '../disk/disk.ts';
import { scan } from './scan.ts';

/** Whether a data directory holds databases, or damage that hides whether it does. */
export async function holdsWrites(disk: Disk, directory: string): Promise<boolean> {
  const options = { disk, directory, trailingEntries: 0, allSnapshots: true };
  const { findings, log, snapshots } = await scan(options);
  return (
    snapshots.length > 0 ||
    findings.some(({ severity }) => severity === 'error') ||
    log.kept.entries.some(({ type }) => type === 'command')
  );
}

/** The order in which `removeLog` removes the kinds of files. */
const kindsInOrder = [
  ['checkpoint', 'snapshotMeta', 'open'],
  ['snapshot', 'closed'],
  ['metadata', 'temporary'],
];

/**
 * Removes snapshots, log, term and vote. The newest segment goes first, and term and vote go last: after a crash the directory holds the
 * beginning of the same log, and this function can go on.
 */
export async function removeLog(disk: Disk, directory: string): Promise<void> {
  const names = [...(await disk.list(directory))].sort().reverse();
  for (const kinds of kindsInOrder) {
    for (const name of names) {
      if (kinds.includes(parseFileName(name).kind)) await disk.remove(join(directory, name));
    }
    await disk.syncDirectory(directory);
  }
}
