import { type Condition, condition } from './condition-table.ts';
import type { ArchiveStatus } from './status.ts';

const acknowledge = '`dqlited backup snapshot --acknowledge`';

/** Returns the conditions of the archive, as the server at `address` sees it. */
export function archiveConditions(
  address: string,
  archive: ArchiveStatus | undefined,
): Condition[] {
  if (archive === undefined) return [];
  return [
    ...lossConditions(address, archive),
    ...writingConditions(address, archive),
    ...(archive.writer === address ? verificationConditions(address, archive) : []),
  ];
}

/** Returns the conditions that say that this is not the archive that the operator expects. */
export function lossConditions(
  address: string,
  { hasVanished, predecessor, to, writer }: ArchiveStatus,
): Condition[] {
  const found: Condition[] = [];
  if (hasVanished) {
    const cause = `the archive that was in ${to} is gone, and with it all earlier restore points`;
    const next = `mount ${to} or put the archive back; if it is lost for good, accept the new one with ${acknowledge}`;
    found.push(condition('archive_vanished', { address, cause, next }));
  }
  if (predecessor !== undefined && writer === address) {
    const cause = `this cluster started empty, but ${to} holds the archive of an earlier cluster, ${predecessor}`;
    const next = `if the servers have lost their data, get it back with \`dqlited restore --from ${to} --cluster ${predecessor}\`; if this cluster is meant to be new, run ${acknowledge}`;
    found.push(condition('archive_predecessor', { address, cause, next }));
  }
  return found;
}

/** @param writers the addresses of the members that each consider themselves the only writer */
export function differingArchives(writers: readonly string[]): Condition[] {
  if (writers.length < 2) return [];
  const cause = `${writers.join(' and ')} each write a separate archive`;
  const next =
    'make --backup-to lead to the same storage on all servers: mount one shared file system there, or use a bucket';
  return [condition('archive_differs', { cause, next })];
}

function writingConditions(
  address: string,
  { ageMs, damage, lags, problem, to, writer }: ArchiveStatus,
): Condition[] {
  const next = `the newest writes are not backed up: \`dqlited check backup ${to}\` on ${writer ?? address} diagnoses the problem`;
  const pending = damage === undefined ? 'written' : 'repaired';
  const age =
    ageMs === undefined ? `has not been ${pending} yet` : `is ${Math.round(ageMs / 1000)} s old`;
  const failing = { address, cause: `it cannot use the archive: ${problem}`, next };
  return [
    ...(problem === undefined ? [] : [condition('archive_failing', failing)]),
    ...(lags ? [condition('archive_lagging', { address, cause: `the archive ${age}`, next })] : []),
  ];
}

function verificationConditions(
  address: string,
  { damage, hasUnencrypted, to }: ArchiveStatus,
): Condition[] {
  const found: Condition[] = [];
  if (damage !== undefined) {
    const cause = `the archive is damaged (${damage}), so a new snapshot is being uploaded`;
    const next = `find out what deletes or corrupts objects in ${to}, such as a cleanup job or a lifecycle rule`;
    found.push(condition('archive_damaged', { address, cause, next }));
  }
  if (hasUnencrypted) {
    const cause = 'the archive holds unencrypted objects from before it had a key';
    const next =
      'wait until the unencrypted objects expire (--backup-keep), or switch to an empty --backup-to and delete the old archive';
    found.push(condition('archive_unencrypted', { address, cause, next }));
  }
  return found;
}
