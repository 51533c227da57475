import type { CommandStub } from '../../raft/released-entry.ts';
import type { Entry } from '../../raft/types.ts';
import { headBytesOf } from '../../vfs/checkpoint/part-in-log.ts';
import { batchHeadersBytes } from './segment.ts';
import type { Batch } from './segment-reader.ts';

/** The location of an entry in the log. */
export interface EntryLocation {
  /**
   * The log file (segment) that contains the entry. Startup recovery may rename the file, and
   * `path` is its name after that.
   */
  readonly segment: { readonly path: string };
  readonly batchAt: number;
  readonly batchBytes: number;
  /** The file offset of the entry's payload. */
  readonly dataAt: number;
}

/** Calls `visit` for each entry of a batch. */
export function visitLocations(
  { entries, offset, sizeBytes }: Batch,
  segment: { readonly path: string },
  visit: (entry: Entry, location: EntryLocation) => void,
): void {
  let dataAt = offset + batchHeadersBytes(entries);
  for (const entry of entries) {
    visit(entry, { segment, batchAt: offset, batchBytes: sizeBytes, dataAt });
    dataAt += entry.data.length;
  }
}

/**
 * If an entry is one part of a large transaction and its pages can stay in the on-disk log, returns
 * its metadata and the location of those pages. Returns undefined for any other entry. Only the
 * metadata at the start of the entry's `data` is read, so the pages need not be present.
 */
export function partAt(
  { data, type }: Entry,
  { batchAt, batchBytes, dataAt, segment }: EntryLocation,
): CommandStub | undefined {
  const headBytes = type === 'command' ? headBytesOf(data) : undefined;
  if (headBytes === undefined || headBytes > data.length) return undefined;
  return {
    // Copy the metadata, so that it does not keep the larger read buffer alive.
    head: Buffer.from(data.subarray(0, headBytes)),
    rest: { segment, batchAt, batchBytes, restAt: dataAt + headBytes },
  };
}
