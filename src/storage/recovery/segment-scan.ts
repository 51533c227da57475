import type { Index, Term } from '../../base/ids.ts';
import type { EntryName } from '../../protocol/log.ts';
import type { Entry } from '../../raft/types.ts';
import type { Disk } from '../disk/disk.ts';
import type { ClosedSegment } from '../log/segment-files.ts';
import type { SegmentEnd } from '../log/segment-reader.ts';
import type { Finding, Repair } from './findings.ts';
import type { KeptData, KeptEntries } from './kept-entries.ts';

/** The content of one segment. */
export interface SegmentReport {
  readonly name: string;
  readonly kind: 'closed' | 'open';
  /** The indexes of its readable entries. Undefined when it has none, or their indexes are unknown. */
  readonly entries: ClosedSegment | undefined;
  readonly batches: number;
  readonly usedBytes: number;
  readonly fileBytes: number;
  readonly end: SegmentEnd['kind'];
}

export interface LogScanResult {
  readonly segments: readonly SegmentReport[];
  /** The segments of the log after the repairs, oldest first. All of them are closed then. */
  readonly closed: readonly ClosedSegment[];
  /** The index of the next entry. */
  readonly next: Index;
  /** The term of the last entry; undefined when the log is empty. */
  readonly lastTerm: Term | undefined;
  /** The highest term of an entry. */
  readonly highestTerm: Term;
  readonly kept: KeptEntries;
  /** The newest entry that changes the cluster's configuration. */
  readonly lastChange: Entry | undefined;
  /** The terms that the log has for the last entries of snapshot and checkpoint. Undefined: it does not hold the entry. */
  readonly termAtSnapshot: Term | undefined;
  readonly termAtCheckpoint: Term | undefined;
  readonly findings: readonly Finding[];
  readonly repairs: readonly Repair[];
}

export interface LogScanOptions extends KeptData {
  readonly disk: Disk;
  readonly directory: string;
  readonly names: readonly string[];
  /** The last entry of the snapshot that the next start loads. */
  readonly snapshot: EntryName | undefined;
  /** With a checkpoint only a part of the log is read: see needed-segments.ts. */
  readonly checkpoint?: EntryName | undefined;
  readonly keepBytes?: number | undefined;
  /** The result includes the entries from this index on. Infinity: no entries. */
  readonly keepFrom: number;
}
