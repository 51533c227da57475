import type { Index, Term } from '../../base/ids.ts';
import type { EntryName } from '../../protocol/log.ts';
import type { Entry } from '../../raft/types.ts';
import type { Disk } from '../disk/disk.ts';
import type { ClosedSegment } from '../log/segment-files.ts';
import type { SegmentEnd } from '../log/segment-reader.ts';
import type { Finding, Repair } from './findings.ts';
import type { KeptData, KeptEntries } from './kept-entries.ts';

/** Describes the contents of one segment. */
export interface SegmentReport {
  readonly name: string;
  readonly kind: 'closed' | 'open';
  /**
   * The index range of the readable entries, or undefined if there are none or their indexes are
   * unknown.
   */
  readonly entries: ClosedSegment | undefined;
  readonly batches: number;
  readonly usedBytes: number;
  readonly fileBytes: number;
  readonly end: SegmentEnd['kind'];
}

export interface LogScanResult {
  /** The index stamps of the open segments that have one, by name. */
  readonly stamps: ReadonlyMap<string, number>;
  readonly segments: readonly SegmentReport[];
  /**
   * The segments that will make up the log after the repairs, oldest first. The repairs close any
   * open segments, so all of them are listed as closed.
   */
  readonly closed: readonly ClosedSegment[];
  /** The index of the next entry. */
  readonly next: Index;
  /** The term of the last entry, or undefined if the log is empty. */
  readonly lastTerm: Term | undefined;
  /** The highest term of any entry. */
  readonly highestTerm: Term;
  readonly kept: KeptEntries;
  /** The latest configuration entry. */
  readonly lastChange: Entry | undefined;
  /**
   * The term of the log entry at the snapshot's last index, and of the one at the checkpoint's last
   * index. Each is undefined if the log does not contain that entry.
   */
  readonly termAtSnapshot: Term | undefined;
  readonly termAtCheckpoint: Term | undefined;
  readonly findings: readonly Finding[];
  readonly repairs: readonly Repair[];
}

export interface LogScanOptions extends KeptData {
  readonly disk: Disk;
  readonly directory: string;
  readonly names: readonly string[];
  /** The last entry of the snapshot that the next startup will load. */
  readonly snapshot: EntryName | undefined;
  /**
   * The last entry included in the checkpoint, if the server is starting from one. In that case,
   * only the part of the log that is still needed is read (see needed-segments.ts).
   */
  readonly checkpoint?: EntryName | undefined;
  readonly keepBytes?: number | undefined;
  /** Whether to verify the pages of large transactions after the checkpoint. */
  readonly verifiesParts?: boolean;
  /** The first index to include in the result. Infinity includes no entries. */
  readonly keepFrom: number;
}
