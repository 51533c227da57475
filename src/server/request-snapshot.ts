import type { Dial } from '../../packages/client/src/internal.ts';
import { pollSnapshot } from '../admin/backup.ts';
import type { ArchiveThread } from '../archive/thread/archive-thread.ts';
import { keyConditions, lossConditions } from '../observe/archive-conditions.ts';
import type { Condition } from '../observe/condition-table.ts';
import type { SnapshotProgress, SnapshotRequest } from '../protocol/backup.ts';
import type { Server } from '../protocol/log.ts';

const forwardTimeoutMs = 2000;

interface SnapshotDependencies {
  readonly isEnabled: boolean;
  /** Undefined until the server has entered its cluster. */
  readonly archive: ArchiveThread | undefined;
  readonly address: string;
  /** The data directory. */
  readonly directory: string;
  readonly members: readonly Server[];
  readonly dial: Dial;
  /** Asks all members for the conditions of the cluster. */
  readonly conditions: () => Promise<readonly Condition[]>;
}

/** Requests a snapshot and, once it is done, checks that the members share one archive. */
export async function requestSnapshot(
  request: SnapshotRequest,
  deps: SnapshotDependencies,
): Promise<SnapshotProgress> {
  const progress = await askWriter(request, deps);
  if (progress.state !== 'done' || request.isForwarded) return progress;
  const differs = (await deps.conditions()).find(({ name }) => name === 'archive_differs');
  if (differs === undefined) return progress;
  return { ...progress, isMisplaced: true, problem: `${differs.cause}: ${differs.next}` };
}

/** Passes a request for a snapshot to the archive's writer, on this server or another member. */
async function askWriter(
  request: SnapshotRequest,
  { address, archive, dial, directory, isEnabled, members }: SnapshotDependencies,
): Promise<SnapshotProgress> {
  if (!isEnabled) {
    return { state: 'refused', problem: `backups are off: start ${address} with --backup-to` };
  }
  if (archive === undefined) return { state: 'waiting', problem: `${address} is still starting` };
  try {
    const progress = await archive.snapshot(request);
    if (progress?.state === 'done') {
      const { status } = archive;
      const [loss] = [
        ...lossConditions({ address, directory }, status),
        ...keyConditions(address, status),
      ];
      const isMisplaced = loss?.name === 'archive_vanished';
      return { ...progress, isMisplaced, problem: loss && `${loss.cause}: ${loss.next}` };
    }
    if (progress !== undefined) return progress;
    const { problem = 'no member is writing the archive', writer } = archive.status;
    const member = members.find((one) => one.address === writer);
    if (member === undefined || request.isForwarded) return { state: 'waiting', problem };
    const signal = AbortSignal.timeout(forwardTimeoutMs);
    return await pollSnapshot(member.address, { ...request, isForwarded: true }, signal, dial);
  } catch (error) {
    return { state: 'waiting', problem: (error as Error).message };
  }
}
