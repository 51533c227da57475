import { basename, join } from 'node:path';
import type { Index } from '../../base/ids.ts';
import type { EntryName } from '../../protocol/log.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import { parseFileName, type SnapshotId } from '../directory/file-names.ts';
import { loadMetadata, type Metadata, metadataName } from '../directory/metadata.ts';
import type { Disk } from '../disk/disk.ts';
import { garblingUnreadable } from '../disk/read-errors.ts';
import { StorageError } from '../errors.ts';
import { type Finding, keepFiles, type Repair } from './findings.ts';
import type { KeptData } from './kept-entries.ts';
import { findLostSnapshot, spareLostSnapshot } from './lost-snapshot.ts';
import { scanSegments } from './scan-segments.ts';
import { type SnapshotScan, type SnapshotsToCheck, scanSnapshots } from './scan-snapshots.ts';
import type { LogScanResult } from './segment-scan.ts';
import { type StaleSegment, withoutStale } from './stale-segments.ts';

/** A data directory's contents, its problems, and the repairs that the next startup will make. */
export interface Scan {
  /** Undefined if the term and vote are corrupt. */
  readonly metadata: Metadata | undefined;
  readonly snapshots: SnapshotScan['snapshots'];
  /** The snapshot or checkpoint that the next startup will load. */
  readonly snapshot: SnapshotMeta | undefined;
  /**
   * Whether the server can start from the checkpoint, which requires that the log can be replayed
   * from the checkpoint's last entry.
   */
  readonly fromCheckpoint: boolean;
  /** The damaged snapshot that the checkpoint stands in for, if no snapshot is intact. */
  readonly lostSnapshot: SnapshotId | undefined;
  readonly log: LogScanResult;
  /**
   * The problems that the scan found. A server refuses to start if any of them has the severity
   * `error`.
   */
  readonly findings: readonly Finding[];
  /**
   * The repairs to make before starting. They must be applied in order, and only if none of the
   * `findings` is an error.
   */
  readonly repairs: readonly Repair[];
}

export interface ScanOptions extends KeptData {
  readonly disk: Disk;
  readonly directory: string;
  /**
   * How many entries covered by the snapshot to include in the result. If undefined, the result
   * includes no entries at all.
   */
  readonly trailingEntries: number | undefined;
  /**
   * Whether to verify every snapshot. Otherwise, the scan starts with the newest and stops at the
   * first intact one. With a checkpoint, this also verifies every entry after it.
   */
  readonly allSnapshots: boolean;
  /**
   * The last entry of an intact checkpoint. If given, the scan reads only what is needed to start
   * from that checkpoint, and reports in `fromCheckpoint` whether this is possible.
   */
  readonly checkpoint?: SnapshotMeta | undefined;
  /** The maximum amount of log before the checkpoint or snapshot to read. Unlimited by default. */
  readonly trailingBytes?: number | undefined;
  /** The segments to leave out of the log, and to move aside. */
  readonly stale?: readonly StaleSegment[];
}

/**
 * Reads and verifies a data directory without modifying it. See "Recovery" in
 * docs/reference/storage-format.md.
 */
export async function scan(options: ScanOptions): Promise<Scan> {
  const { directory, trailingEntries, checkpoint, stale = [] } = options;
  const unreadable = new Map<string, number>();
  const disk = garblingUnreadable(options.disk, (path, offset) => {
    if (!unreadable.has(path)) unreadable.set(path, offset);
  });
  const names = withoutStale(await disk.list(directory), stale).sort();
  const findings = stale.map(({ name }) => staleFinding(join(directory, name)));
  // Stale segments go first, while the files that expose them are unchanged.
  const repairs = findings.map(({ path }): Repair => ({ kind: 'moveAside', path }));
  repairs.push(...removeTemporary(directory, names));
  const metadata = await metadataOrFinding(disk, directory, names, findings);
  const scanned = await scanSnapshots(disk, directory, names, checked(options));
  const { chosen } = scanned;
  const lostSnapshot = checkpoint && !chosen ? findLostSnapshot(names, checkpoint) : undefined;
  const found = lostSnapshot ? spareLostSnapshot(directory, scanned, lostSnapshot) : scanned;
  const base = chosen?.id ?? lostSnapshot;
  const log = await scanSegments({
    disk,
    directory,
    names,
    snapshot: base,
    checkpoint,
    keepBytes: options.trailingBytes,
    verifiesParts: options.allSnapshots,
    memoryBytes: options.memoryBytes,
    pagesStay: options.pagesStay,
    keepFrom:
      trailingEntries === undefined
        ? Number.POSITIVE_INFINITY
        : (checkpoint?.index ?? chosen?.id.index ?? 0) + 1 - trailingEntries,
  });
  findings.push(...[...unreadable].map(readFailure), ...found.findings);
  repairs.push(...found.repairs);
  judgeDamagedSnapshots(found, log, findings, repairs);
  findings.push(...log.findings);
  repairs.push(...log.repairs);
  if (metadata) checkTerm(directory, metadata, base, log, findings);
  const fromCheckpoint = checkpoint !== undefined && logContinuesFrom(checkpoint, base, log);
  const snapshot = fromCheckpoint ? checkpoint : chosen?.meta;
  const { snapshots } = found;
  return { metadata, snapshots, snapshot, fromCheckpoint, lostSnapshot, log, findings, repairs };
}

function staleFinding(path: string): Finding {
  return {
    severity: 'warning',
    path,
    offset: undefined,
    what: 'the segment is left from an earlier state of this directory, and later files replace it',
    nextStep: 'A starting server moves it aside',
    mayBeCrash: true,
  };
}

/** In an open segment, an unreadable block must not pass for a torn write, which is cut off. */
function readFailure([path, offset]: readonly [string, number]): Finding {
  const where = { path, offset, what: 'the disk cannot read this block' };
  return parseFileName(basename(path)).kind === 'open'
    ? { ...where, severity: 'error', nextStep: keepFiles }
    : { ...where, severity: 'warning', nextStep: 'Check the kernel log, and replace the disk' };
}

/** Returns the first finding that keeps a server from starting. */
export function errorIn({ findings }: Pick<Scan, 'findings'>): Finding | undefined {
  return findings.find(({ severity }) => severity === 'error');
}

/** Decides which snapshots to verify in full. With a checkpoint, none is needed. */
function checked({ allSnapshots, checkpoint }: ScanOptions): SnapshotsToCheck {
  if (allSnapshots) return 'all';
  return checkpoint === undefined ? 'until undamaged' : 'none';
}

/**
 * Returns whether the server can load the checkpoint and replay the log from there. If the latest
 * snapshot is newer than the checkpoint, the log must also contain the snapshot's last entry. If it
 * does not, that snapshot was received from a leader and supersedes both the log and the
 * checkpoint.
 */
function logContinuesFrom(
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
 * Reports the corrupt snapshots. A corrupt snapshot is dispensable if the log can be replayed up to
 * its last entry, starting from an older snapshot or from the empty state.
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
        : `${keepFiles}. ${olderState(found)} and the log after it do not reach entry ${id.index}`,
    });
    repairs.push({ kind: 'moveAside', path }, { kind: 'moveAside', path: `${path}.meta` });
  }
}

function olderState(found: SnapshotScan): string {
  return found.chosen ? `The snapshot at entry ${found.chosen.id.index}` : 'The empty state';
}

/**
 * Checks that the stored term is at least that of every entry. A server always stores a term before
 * any of its entries, so a lower term means that the latest metadata has been lost.
 */
function checkTerm(
  directory: string,
  metadata: Metadata,
  snapshot: EntryName | undefined,
  log: LogScanResult,
  findings: Finding[],
): void {
  const highest = Math.max(log.highestTerm, snapshot?.term ?? 0);
  if (metadata.vote.term >= highest) return;
  const what =
    metadata.version === 0
      ? `metadata1 and metadata2 are missing although there are entries of term ${highest}`
      : `term ${metadata.vote.term} is older than entries of term ${highest}`;
  findings.push({
    severity: 'error',
    path: join(directory, metadataName(Math.max(metadata.version, 1))),
    offset: undefined,
    what: `term and vote are lost: ${what}`,
    nextStep: keepFiles,
  });
}

/** Returns the log's first index after the repairs, or undefined if the log is empty. */
export function firstIndex(log: LogScanResult): Index | undefined {
  return log.closed[0]?.first;
}
