import type { Dial } from '../../packages/client/src/socket.ts';
import { pollSnapshot } from '../admin/backup.ts';
import type { ArchiveThread } from '../operations/backup/archive-thread.ts';
import { lossConditions } from '../operations/observe/archive-conditions.ts';
import type { SnapshotProgress, SnapshotRequest } from '../protocol/backup.ts';
import type { Server } from '../protocol/log.ts';

const forwardTimeoutMs = 2000;

interface SnapshotDependencies {
  readonly isEnabled: boolean;
  /** Undefined until the server has entered its cluster. */
  readonly archive: ArchiveThread | undefined;
  readonly address: string;
  readonly members: readonly Server[];
  readonly dial: Dial;
}

/** Passes a request for a snapshot to the archive's writer, on this server or another member. */
export async function requestSnapshot(
  request: SnapshotRequest,
  { address, archive, dial, isEnabled, members }: SnapshotDependencies,
): Promise<SnapshotProgress> {
  if (!isEnabled) {
    return { state: 'refused', problem: `backups are off: start ${address} with --backup-to` };
  }
  if (archive === undefined) return { state: 'waiting', problem: `${address} is still starting` };
  try {
    const progress = await archive.snapshot(request);
    if (progress?.state === 'done') {
      const [loss] = lossConditions(address, archive.status);
      return { ...progress, problem: loss && `${loss.cause}: ${loss.next}` };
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
