import type { Dial } from '../../packages/client/src/internal.ts';
import { pollSnapshot } from '../admin/backup.ts';
import type { ArchiveThread } from '../archive/thread/archive-thread.ts';
import { differingArchives, keyConditions, lossConditions } from '../observe/archive-conditions.ts';
import type { SnapshotProgress, SnapshotRequest } from '../protocol/backup.ts';
import type { Server } from '../protocol/log.ts';
import type { Report } from '../protocol/report.ts';

const forwardTimeoutMs = 2000;
const disagreement =
  "the members disagree on the archive's writer: either it has just changed, or --backup-to does not lead to the same storage on all servers";

interface SnapshotDependencies {
  readonly isEnabled: boolean;
  /** Undefined until the server has entered its cluster. */
  readonly archive: ArchiveThread | undefined;
  readonly address: string;
  /** The data directory. */
  readonly directory: string;
  readonly members: readonly Server[];
  readonly dial: Dial;
  /** Asks all members for their reports. */
  readonly reports: () => Promise<ReadonlyMap<bigint, Report | null>>;
}

/** Requests a snapshot and, once it is done, checks that the members share one archive. */
export async function requestSnapshot(
  request: SnapshotRequest,
  deps: SnapshotDependencies,
): Promise<SnapshotProgress> {
  const progress = await askWriter(request, deps);
  if (progress.state !== 'done' || request.isForwarded) return progress;
  const reports = await deps.reports();
  const members = deps.members.map(({ address, id }) => ({ ...reports.get(id)?.member, address }));
  const writers = members.filter(({ writesArchive }) => writesArchive);
  const [differs] = differingArchives(writers.map(({ address }) => address));
  if (differs !== undefined) {
    return { ...progress, isMisplaced: true, problem: `${differs.cause}: ${differs.next}` };
  }
  // A takeover and a second archive look alike until the lease has been renewed a few times.
  const seen = new Set(members.flatMap(({ archiveWriter }) => archiveWriter ?? []));
  return seen.size > 1 ? { state: 'waiting', problem: disagreement } : progress;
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
