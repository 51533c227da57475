import { headBytesOf } from '../../pages/part-in-log.ts';
import type { CommandStub } from '../../raft/released-entry.ts';
import type { Entry } from '../../raft/types.ts';
import { batchHeadersBytes } from './segment.ts';
import type { Batch } from './segment-reader.ts';

/** Where an entry is in the log. */
export interface EntryPlace {
  /** The segment, as it is called when the start is over. */
  readonly segment: { readonly path: string };
  readonly batchAt: number;
  readonly batchBytes: number;
  /** Where the data of the entry begins in the file. */
  readonly dataAt: number;
}

/** Calls `visit` for each entry of a batch. */
export function visitPlaces(
  { entries, offset, sizeBytes }: Batch,
  segment: { readonly path: string },
  visit: (entry: Entry, place: EntryPlace) => void,
): void {
  let dataAt = offset + batchHeadersBytes(entries);
  for (const entry of entries) {
    visit(entry, { segment, batchAt: offset, batchBytes: sizeBytes, dataAt });
    dataAt += entry.data.length;
  }
}

/** The entry as a part of a transaction whose pages stay in the log. `data` may end before them. Undefined: it is none. */
export function partAt(
  { data, type }: Entry,
  { batchAt, batchBytes, dataAt, segment }: EntryPlace,
): CommandStub | undefined {
  const headBytes = type === 'command' ? headBytesOf(data) : undefined;
  if (headBytes === undefined || headBytes > data.length) return undefined;
  return {
    // A copy: the data points into a larger piece of memory, which has to become free.
    head: Buffer.from(data.subarray(0, headBytes)),
    rest: { segment, batchAt, batchBytes, restAt: dataAt + headBytes },
  };
}
