import { join } from 'node:path';
import { UsageError, WireError } from '../../base/errors.ts';
import type { Index, ServerId, Term } from '../../base/ids.ts';
import { decodeConfiguration } from '../../protocol/configuration.ts';
import type { Configuration, EntryName } from '../../protocol/log.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import { checkCheckpoint } from '../checkpoint/check-checkpoint.ts';
import { type Identity, readIdentity } from '../directory/app-files.ts';
import { readAppendNote } from '../directory/append-note.ts';
import { readCommitNote } from '../directory/commit-note.ts';
import { directoryUser } from '../directory/directory-lock.ts';
import { checkpointName } from '../directory/file-names.ts';
import type { Disk } from '../disk/disk.ts';
import { StorageError } from '../errors.ts';
import type { Finding } from './findings.ts';
import { findHiddenGap, findMissingEnd } from './missing-end.ts';
import { firstIndex, type Scan, scan } from './scan.ts';
import type { SnapshotReport } from './scan-snapshots.ts';
import type { SegmentReport } from './segment-scan.ts';

/** Describes a data directory's contents and any problems with them. */
export interface DirectoryReport {
  readonly directory: string;
  /**
   * The process that is using the directory, if any. In that case, the files may have changed while
   * they were being read.
   */
  readonly inUseBy: string | undefined;
  readonly identity: Identity | undefined;
  /** The current Raft term, or undefined if the files that store it are corrupt. */
  readonly term: Term | undefined;
  readonly votedFor: ServerId | undefined;
  readonly firstIndex: Index | undefined;
  readonly lastIndex: Index;
  readonly lastTerm: Term | undefined;
  /**
   * The latest configuration in the log or snapshot, committed or not, and the index of its entry.
   */
  readonly configuration: { readonly index: Index; readonly value: Configuration } | undefined;
  /** The log's segment files, sorted by name. */
  readonly segments: readonly SegmentReport[];
  /** The snapshots, newest first. */
  readonly snapshots: readonly SnapshotReport[];
  /** The checkpoint's last entry, or undefined if the checkpoint is missing or corrupt. */
  readonly checkpoint: EntryName | undefined;
  readonly findings: readonly Finding[];
  /** Whether a server can start on this directory without `--auto-recovery`. */
  readonly startable: boolean;
}

/**
 * Reads and verifies every file in a dqlited or C dqlite data directory, without modifying
 * anything.
 */
export async function inspectDirectory(disk: Disk, directory: string): Promise<DirectoryReport> {
  // Read the notes first, so that those of a running server are not ahead of the scan.
  const committed = readCommitNote(directory);
  const appended = await readAppendNote(disk, directory, await disk.list(directory));
  const options = { disk, directory, trailingEntries: undefined, allSnapshots: true };
  const whole = await scan(options);
  const checkpointFindings: Finding[] = [];
  const checkpoint = await checkpointOrFinding(disk, directory, checkpointFindings);
  // If no snapshot is intact, the server can still start from the checkpoint.
  const quick = checkpoint && !whole.snapshot ? await scan({ ...options, checkpoint }) : undefined;
  const found = quick?.fromCheckpoint && quick.lostSnapshot ? quick : whole;
  const findings = [...found.findings];
  const { log, metadata } = found;
  const reached = findMissingEnd(found, committed?.index, appended);
  if (reached !== undefined && findings.every(({ severity }) => severity !== 'error')) {
    findings.push(
      findHiddenGap(directory, found, appended) ?? {
        severity: 'warning',
        path: directory,
        offset: undefined,
        what: `the end of the log is missing: it ends at entry ${log.next - 1}, but had reached entry ${reached}`,
        nextStep:
          'The server fetches the entries from a leader, and does not vote until then. If it is the only voter, it starts without them, so restore the backup archive instead (`dqlited restore`)',
      },
    );
  }
  const identity = await parsedOrFinding(readIdentity, directory, findings);
  const configuration = newestConfiguration(found);
  if (identity && configuration) checkIdentity(directory, identity, configuration.value, findings);
  return {
    directory,
    inUseBy: await directoryUser(directory),
    identity,
    term: metadata?.vote.term,
    votedFor: metadata?.vote.votedFor,
    firstIndex: firstIndex(log),
    lastIndex: (log.next - 1) as Index,
    lastTerm: log.lastTerm ?? found.snapshot?.term,
    configuration,
    segments: [...whole.log.segments].sort((a, b) => (a.name < b.name ? -1 : 1)),
    snapshots: found.snapshots,
    checkpoint: checkpoint && { index: checkpoint.index, term: checkpoint.term },
    findings: [...findings, ...checkpointFindings],
    startable: findings.every(({ severity }) => severity !== 'error'),
  };
}

async function checkpointOrFinding(
  disk: Disk,
  directory: string,
  findings: Finding[],
): Promise<SnapshotMeta | undefined> {
  if (!(await disk.list(directory)).includes(checkpointName)) return undefined;
  try {
    return await checkCheckpoint(disk, join(directory, checkpointName));
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    const { path, offset, what } = error;
    const nextStep = 'Nothing needs to be done: snapshot and log hold the same data';
    findings.push({ severity: 'warning', path, offset, what, nextStep });
    return undefined;
  }
}

/** Reads one of the directory's text files, and adds an error to `findings` if it is malformed. */
export async function parsedOrFinding<Content>(
  read: (directory: string) => Promise<Content | undefined>,
  directory: string,
  findings: Finding[],
): Promise<Content | undefined> {
  try {
    return await read(directory);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    const [what = '', nextStep = ''] = error.message.split(': ');
    findings.push({ severity: 'error', path: directory, offset: undefined, what, nextStep });
    return undefined;
  }
}

/** info.yaml has no checksum, so damage to it shows only as a disagreement with the log. */
function checkIdentity(
  directory: string,
  { address, id }: Identity,
  { servers }: Configuration,
  findings: Finding[],
): void {
  const listed = servers.find((server) => server.address === address);
  if (listed === undefined || servers.some((server) => server.id === id)) return;
  findings.push({
    severity: 'warning',
    path: directory,
    offset: undefined,
    what: `this server has id ${id}, but its log lists server ${listed.id} at ${address}`,
    nextStep: 'Unless this server is still replacing that one, correct the ID in info.yaml',
  });
}

function newestConfiguration({ log, snapshot }: Scan): DirectoryReport['configuration'] {
  const { lastChange } = log;
  if (lastChange !== undefined && lastChange.index > (snapshot?.configurationIndex ?? 0)) {
    try {
      return { index: lastChange.index, value: decodeConfiguration(lastChange.data) };
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
    }
  }
  return snapshot && { index: snapshot.configurationIndex, value: snapshot.configuration };
}
