import { join } from 'node:path';
import type { SnapshotMeta } from '../../raft/types.ts';
import {
  compareSnapshots,
  parseFileName,
  type SnapshotId,
  snapshotName,
} from '../directory/file-names.ts';
import { type Disk, readWhole } from '../disk/disk.ts';
import { StorageError } from '../errors.ts';
import { decodeSnapshotMeta, snapshotMetaBytesLimit } from '../snapshot/snapshot-meta.ts';
import { SnapshotReader } from '../snapshot/snapshot-reader.ts';
import type { Finding, Repair } from './findings.ts';

/** A snapshot whose metadata and data files both exist. Either may be corrupt. */
export interface SnapshotReport {
  readonly id: SnapshotId;
  readonly path: string;
  readonly meta: SnapshotMeta | undefined;
  /** The length of the data file. */
  readonly fileBytes: number;
  readonly compressed: boolean | undefined;
  /** The uncompressed length, or undefined if the data was not read. */
  readonly contentBytes: number | undefined;
  readonly damage: SnapshotDamage | undefined;
}

interface SnapshotDamage {
  readonly path: string;
  readonly offset: number | undefined;
  readonly what: string;
}

export interface SnapshotScan {
  /** The snapshots that were found, newest first. */
  readonly snapshots: readonly SnapshotReport[];
  /** The newest intact snapshot. */
  readonly chosen: (SnapshotReport & { readonly meta: SnapshotMeta }) | undefined;
  /** The corrupt snapshots that are newer than the chosen one. */
  readonly damaged: readonly SnapshotReport[];
  readonly findings: readonly Finding[];
  readonly repairs: readonly Repair[];
}

/** Which snapshots to verify in full. For the others, only the header is checked. */
export type SnapshotsToCheck = 'all' | 'until undamaged' | 'none';

/** Checks the snapshots, newest first. */
export async function scanSnapshots(
  disk: Disk,
  directory: string,
  names: readonly string[],
  which: SnapshotsToCheck,
): Promise<SnapshotScan> {
  const findings: Finding[] = [];
  const repairs: Repair[] = [];
  const snapshots: SnapshotReport[] = [];
  const damaged: SnapshotReport[] = [];
  let chosen: SnapshotScan['chosen'];
  for (const id of completeSnapshots(directory, names, findings, repairs)) {
    const thoroughly = which === 'all' || (which === 'until undamaged' && chosen === undefined);
    const report = await examineSnapshot(disk, directory, id, thoroughly);
    if (report.fileBytes === 0) {
      setEmptyAside(report.path, findings, repairs);
      continue;
    }
    snapshots.push(report);
    const { damage, meta } = report;
    if (damage === undefined && meta !== undefined) chosen ??= { ...report, meta };
    else if (chosen === undefined) damaged.push(report);
    else setDamagedAside(report, findings, repairs);
  }
  return { snapshots, chosen, damaged, findings, repairs };
}

/**
 * Returns the snapshots that have both a data file and a metadata file, newest first. A file whose
 * counterpart is missing is reported in `findings` and scheduled for cleanup in `repairs`.
 */
function completeSnapshots(
  directory: string,
  names: readonly string[],
  findings: Finding[],
  repairs: Repair[],
): SnapshotId[] {
  const present = new Set(names);
  const ids: SnapshotId[] = [];
  for (const name of names) {
    const parsed = parseFileName(name);
    const path = join(directory, name);
    if (parsed.kind === 'snapshotMeta' && !present.has(snapshotName(parsed.id))) {
      findings.push({
        severity: 'note',
        path,
        offset: undefined,
        what: 'the description of a snapshot without its data',
        nextStep: 'The next start removes it',
      });
      repairs.push({ kind: 'remove', path });
    } else if (parsed.kind === 'snapshot') {
      if (present.has(`${name}.meta`)) {
        ids.push(parsed.id);
        continue;
      }
      findings.push({
        severity: 'warning',
        path,
        offset: undefined,
        what: 'the data of a snapshot without its description',
        nextStep: 'The next start moves it aside',
      });
      repairs.push({ kind: 'moveAside', path });
    }
  }
  return ids.sort((a, b) => compareSnapshots(b, a));
}

function setEmptyAside(path: string, findings: Finding[], repairs: Repair[]): void {
  findings.push({
    severity: 'warning',
    path,
    offset: 0,
    what: 'the data of the snapshot is empty',
    nextStep: 'The next start moves it aside',
  });
  repairs.push({ kind: 'moveAside', path }, { kind: 'moveAside', path: `${path}.meta` });
}

/** Reports a corrupt snapshot that is not needed because a newer one is intact. */
function setDamagedAside(report: SnapshotReport, findings: Finding[], repairs: Repair[]): void {
  const { path, damage } = report;
  findings.push({
    severity: 'warning',
    path: damage?.path ?? path,
    offset: damage?.offset,
    what: damage?.what ?? 'the snapshot is damaged',
    nextStep: 'Nothing needs to be done: a newer snapshot is undamaged',
  });
  repairs.push({ kind: 'moveAside', path }, { kind: 'moveAside', path: `${path}.meta` });
}

/** Checks one snapshot. If `thoroughly` is set, all of its data is verified. */
export async function examineSnapshot(
  disk: Disk,
  directory: string,
  id: SnapshotId,
  thoroughly: boolean,
): Promise<SnapshotReport> {
  const path = join(directory, snapshotName(id));
  const meta = await readMeta(disk, id, `${path}.meta`);
  const data = await readData(disk, path, thoroughly);
  const metaDamage =
    typeof meta === 'string' ? { path: `${path}.meta`, offset: 0, what: meta } : undefined;
  return {
    id,
    path,
    meta: typeof meta === 'string' ? undefined : meta,
    ...data,
    damage: metaDamage ?? data.damage,
  };
}

async function readMeta(disk: Disk, id: SnapshotId, path: string): Promise<SnapshotMeta | string> {
  const file = await disk.openForReading(path);
  const { sizeBytes } = file;
  await file.close();
  if (sizeBytes > snapshotMetaBytesLimit) return `${sizeBytes} bytes are too many`;
  return decodeSnapshotMeta(id, await readWhole(disk, path));
}

type DataReport = Pick<SnapshotReport, 'fileBytes' | 'compressed' | 'contentBytes' | 'damage'>;

async function readData(disk: Disk, path: string, thoroughly: boolean): Promise<DataReport> {
  const file = await disk.openForReading(path);
  const fileBytes = file.sizeBytes;
  await file.close();
  let compressed: boolean | undefined;
  try {
    const reader = await SnapshotReader.open(disk, path);
    compressed = reader.compressed;
    try {
      const contentBytes = thoroughly ? await reader.verify() : undefined;
      return { fileBytes, compressed, contentBytes, damage: undefined };
    } finally {
      await reader.close();
    }
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    return { fileBytes, compressed, contentBytes: undefined, damage: error };
  }
}
