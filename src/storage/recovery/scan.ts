import { join } from 'node:path';
import type { Index } from '../../base/ids.ts';
import type { EntryName } from '../../protocol/log.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import { parseFileName } from '../directory/file-names.ts';
import { loadMetadata, type Metadata } from '../directory/metadata.ts';
import type { Disk } from '../disk/disk.ts';
import { StorageError } from '../errors.ts';
import { type Finding, type Repair, rejoin } from './findings.ts';
import type { KeptData } from './kept-entries.ts';
import { scanSegments } from './scan-segments.ts';
import { type SnapshotScan, type SnapshotsToCheck, scanSnapshots } from './scan-snapshots.ts';
import type { LogScanResult } from './segment-scan.ts';

/** What a data directory holds, what is wrong with it, and which repairs the next start makes. */
export interface Scan {
  /** Undefined when term and vote are damaged. */
  readonly metadata: Metadata | undefined;
  readonly snapshots: SnapshotScan['snapshots'];
  /** The snapshot or the checkpoint that the next start loads. */
  readonly snapshot: SnapshotMeta | undefined;
  /** The log leads on from the checkpoint. */
  readonly fromCheckpoint: boolean;
  readonly log: LogScanResult;
  /** With an error among them, a server refuses to start. */
  readonly findings: readonly Finding[];
  /** Make them in this order, and only when no finding is an error. */
  readonly repairs: readonly Repair[];
}

export interface ScanOptions extends KeptData {
  readonly disk: Disk;
  readonly directory: string;
  /** How many entries that the snapshot covers the result includes. Undefined: the result includes no entries at all. */
  readonly trailingEntries: number | undefined;
  /** Checks every snapshot. Otherwise the scan starts with the newest one and stops at the first that is undamaged. */
  readonly allSnapshots: boolean;
  /**
   * The last entry of an undamaged checkpoint. Then the scan is quick: it reads only what a start from the checkpoint needs, and
   * tells whether that is possible (`fromCheckpoint`).
   */
  readonly checkpoint?: SnapshotMeta | undefined;
  /** With a checkpoint: the most bytes of the log before it that the result includes. */
  readonly trailingBytes?: number | undefined;
}

/** Reads and checks a data directory (docs/storage-format.md, "Recovery"). Changes nothing. */
export async function scan(options: ScanOptions): Promise<Scan> {
  const { disk, directory, trailingEntries, checkpoint } = options;
  const names = [...(await disk.list(directory))].sort();
  const findings: Finding[] = [];
  const repairs: Repair[] = removeTemporary(directory, names);
  const metadata = await metadataOrFinding(disk, directory, names, findings);
  const found = await scanSnapshots(disk, directory, names, checked(options));
  const { chosen } = found;
  const log = await scanSegments({
    disk,
    directory,
    names,
    snapshot: chosen?.id,
    checkpoint,
    keepBytes: options.trailingBytes,
    memoryBytes: options.memoryBytes,
    pagesStay: options.pagesStay,
    keepFrom:
      trailingEntries === undefined
        ? Number.POSITIVE_INFINITY
        : (checkpoint?.index ?? chosen?.id.index ?? 0) + 1 - trailingEntries,
  });
  findings.push(...found.findings);
  repairs.push(...found.repairs);
  judgeDamagedSnapshots(found, log, findings, repairs);
  findings.push(...log.findings);
  repairs.push(...log.repairs);
  if (metadata) checkTerm(directory, metadata, found, log, findings);
  const fromCheckpoint = checkpoint !== undefined && leadsOn(checkpoint, chosen?.id, log);
  const snapshot = fromCheckpoint ? checkpoint : chosen?.meta;
  const { snapshots } = found;
  return { metadata, snapshots, snapshot, fromCheckpoint, log, findings, repairs };
}

/** Which snapshots are read to the end. With a checkpoint none is needed. */
function checked({ allSnapshots, checkpoint }: ScanOptions): SnapshotsToCheck {
  if (allSnapshots) return 'all';
  return checkpoint === undefined ? 'until undamaged' : 'none';
}

/**
 * Whether a start can load the checkpoint and apply the log behind it. When the newest snapshot is newer than the checkpoint, the
 * log must have its last entry, too: otherwise the snapshot came from the leader, and the log is older.
 */
function leadsOn(
  checkpoint: EntryName,
  snapshot: EntryName | undefined,
  log: LogScanResult,
): boolean {
  if (snapshot?.index === checkpoint.index) return snapshot.term === checkpoint.term;
  if (log.termAtCheckpoint !== checkpoint.term) return false;
  return (snapshot?.index ?? 0) < checkpoint.index || log.termAtSnapshot === snapshot?.term;
}

function removeTemporary(directory: string, names: readonly string[]): Repair[] {
  return names
    .filter((name) => parseFileName(name).kind === 'temporary')
    .map((name) => ({ kind: 'remove', path: join(directory, name) }));
}

async function metadataOrFinding(
  disk: Disk,
  directory: string,
  names: readonly string[],
  findings: Finding[],
): Promise<Metadata | undefined> {
  try {
    return await loadMetadata(disk, directory, names);
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    const { path, offset, what, nextStep } = error;
    findings.push({ severity: 'error', path, offset, what, nextStep });
    return undefined;
  }
}

/**
 * Reports the damaged snapshots. The server can do without a damaged snapshot when an older snapshot (or the empty state) and
 * the log after it reach the damaged snapshot's last entry.
 */
function judgeDamagedSnapshots(
  found: SnapshotScan,
  log: LogScanResult,
  findings: Finding[],
  repairs: Repair[],
): void {
  const readable = log.findings.every(({ severity }) => severity !== 'error');
  for (const { id, path, damage } of found.damaged) {
    const replaceable = readable && log.next > id.index;
    findings.push({
      severity: replaceable ? 'warning' : 'error',
      path: damage?.path ?? path,
      offset: damage?.offset,
      what: damage?.what ?? 'the snapshot is damaged',
      nextStep: replaceable
        ? `${olderState(found)} and the log after it take its place; it is moved aside`
        : `${rejoin}. ${olderState(found)} and the log after it do not reach entry ${id.index}`,
    });
    repairs.push({ kind: 'moveAside', path }, { kind: 'moveAside', path: `${path}.meta` });
  }
}

function olderState(found: SnapshotScan): string {
  return found.chosen ? `The snapshot at entry ${found.chosen.id.index}` : 'The empty state';
}

/**
 * The stored term must be at least the term of every entry, because a server stores a term before the entries of that term.
 * Otherwise the newest metadata is lost.
 */
function checkTerm(
  directory: string,
  metadata: Metadata,
  found: SnapshotScan,
  log: LogScanResult,
  findings: Finding[],
): void {
  const snapshotTerm = found.chosen?.id.term ?? 0;
  const highest = Math.max(log.highestTerm, snapshotTerm);
  if (metadata.vote.term >= highest) return;
  const what =
    metadata.version === 0
      ? `metadata1 and metadata2 are missing although there are entries of term ${highest}`
      : `term ${metadata.vote.term} is older than entries of term ${highest}`;
  findings.push({
    severity: 'error',
    path: join(directory, 'metadata1'),
    offset: undefined,
    what: `term and vote are lost: ${what}`,
    nextStep: rejoin,
  });
}

/** The index of the first entry in the log after the repairs; undefined when the log is empty. */
export function firstIndex(log: LogScanResult): Index | undefined {
  return log.closed[0]?.first;
}
