import { join } from 'node:path';
import type { EntryName } from '../../protocol/log.ts';
import {
  compareSnapshots,
  parseFileName,
  type SnapshotId,
  snapshotName,
} from '../directory/file-names.ts';
import type { SnapshotScan } from './scan-snapshots.ts';

/*
 * A server with a checkpoint keeps only one snapshot. If that one is damaged, the checkpoint supplies
 * the data, and the snapshot's name still says where the log may begin.
 */

/**
 * Returns the newest snapshot that the checkpoint includes, and of which any file is left. Returns
 * undefined if the log still has its first entry, and so needs no snapshot.
 */
export function findLostSnapshot(
  names: readonly string[],
  checkpoint: EntryName,
): SnapshotId | undefined {
  const files = names.map(parseFileName);
  if (files.some((file) => file.kind === 'closed' && file.first === 1)) return undefined;
  return files
    .flatMap((file) => (file.kind === 'snapshot' || file.kind === 'snapshotMeta' ? [file.id] : []))
    .filter(({ index }) => index <= checkpoint.index)
    .sort(compareSnapshots)
    .at(-1);
}

/** Leaves the lost snapshot's files in place, since every start needs them until it is replaced. */
export function spareLostSnapshot(
  directory: string,
  found: SnapshotScan,
  lost: SnapshotId,
): SnapshotScan {
  const path = join(directory, snapshotName(lost));
  const isOther = (one: { readonly path: string }): boolean =>
    one.path !== path && one.path !== `${path}.meta`;
  const damage = found.damaged.find((one) => !isOther(one))?.damage;
  const finding = {
    severity: 'warning',
    ...(damage
      ? { path: damage.path, offset: damage.offset, what: damage.what }
      : { path, offset: undefined, what: 'the snapshot is incomplete' }),
    nextStep: 'The server starts from the checkpoint, and writes a new snapshot',
  } as const;
  return {
    ...found,
    damaged: found.damaged.filter(isOther),
    findings: [...found.findings.filter(isOther), finding],
    repairs: found.repairs.filter(isOther),
  };
}
