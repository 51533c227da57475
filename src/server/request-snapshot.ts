import { lookUpSnapshot, pollSnapshot } from '../admin/backup.ts';
import type { ArchiveThread } from '../archive/thread/archive-thread.ts';
import { differingArchives, keyConditions, lossConditions } from '../observe/archive-conditions.ts';
import {
  noKey,
  type Sighting,
  type SnapshotProgress,
  type SnapshotRequest,
} from '../protocol/backup.ts';
import type { Server } from '../protocol/log.ts';
import type { Report } from '../protocol/report.ts';
import type { Dial } from '../wire/socket.ts';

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
  /** Asks all members for their reports. */
  readonly reports: () => Promise<ReadonlyMap<bigint, Report | null>>;
}

/**
 * Requests a snapshot and, once the writer is done, has every member look for it in its own storage.
 * The writer alone cannot tell the cluster's archive from, say, the directory under a missing mount.
 */
export async function requestSnapshot(
  request: SnapshotRequest,
  deps: SnapshotDependencies,
): Promise<SnapshotProgress> {
  if (request.isLookUp) return { state: 'done', sighting: await findSnapshot(deps, request.id) };
  const progress = await askWriter(request, deps);
  const { snapshot, state } = progress;
  if (state !== 'done' || snapshot === undefined || request.isForwarded) return progress;
  const signal = AbortSignal.timeout(forwardTimeoutMs);
  const sightings = await Promise.all(
    deps.members.map(async ({ address, role }) => {
      const sighting = await (address === deps.address
        ? findSnapshot(deps, snapshot)
        : lookUpSnapshot(address, snapshot, signal, deps.dial));
      return { address, role, sighting };
    }),
  );
  const lacking = sightings.filter(({ sighting }) => sighting === 'missing');
  if (lacking.length > 0) {
    const reports = await deps.reports();
    const writers = deps.members.filter(({ id }) => reports.get(id)?.member?.writesArchive);
    const [differs] = differingArchives(writers.map(({ address }) => address));
    if (differs) return { state: 'refused', problem: `${differs.cause}: ${differs.next}` };
    // A network file system can take a while to show a new file to its other clients.
    const problem = `the storage of ${addressesOf(lacking)} lacks the snapshot: make --backup-to lead to the same storage on all servers`;
    return { state: 'waiting', problem };
  }
  const voters = sightings.filter(({ role }) => role === 'voter');
  const silent = voters.filter(({ sighting }) => sighting === 'unknown');
  if (2 * silent.length < voters.length) return progress;
  const problem = `${addressesOf(silent)} cannot look for the snapshot: run \`dqlited check backup\` there`;
  return { state: 'waiting', problem };
}

/** Looks for a snapshot in this server's own storage. */
async function findSnapshot(
  { archive, isEnabled }: SnapshotDependencies,
  snapshot: string,
): Promise<Sighting> {
  if (!isEnabled) return 'no archive';
  return (await archive?.findSnapshot(snapshot).catch(() => undefined)) ?? 'unknown';
}

function addressesOf(members: readonly { readonly address: string }[]): string {
  return members.map(({ address }) => address).join(' and ');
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
      const { key = noKey, missingKeys = [] } = status.encryption ?? {};
      if (missingKeys.includes(key)) {
        const [lack] = keyConditions(address, status);
        return { state: 'refused', problem: `${lack?.cause}: ${lack?.next}` };
      }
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
