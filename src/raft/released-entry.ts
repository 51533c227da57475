import type { Entry, EntryName } from './types.ts';

/** Where the log of this server has the rest of the data of an entry. Raft only passes it from the store to the state machine. */
export interface RestInLog {
  /** The closed segment. */
  readonly segment: { readonly path: string };
  /** The batch with the entry. Its checksums tell whether the data is whole. */
  readonly batchAt: number;
  readonly batchBytes: number;
  /** Where the rest begins in the file. */
  readonly restAt: number;
}

/** The beginning of a command that the state machine can apply while the rest stays on the disk. */
export interface CommandStub {
  readonly head: Buffer;
  readonly rest: RestInLog;
}

/** An entry whose data is only on the disk. */
export interface ReleasedEntry extends EntryName {
  readonly data: undefined;
  readonly sizeBytes: number;
  /** See `StateFormat.isExtension`. */
  readonly isExtension: boolean;
  /** Only a start finds stubs. */
  readonly stub?: CommandStub | undefined;
}

/** The same entry without its data. */
export function released(entry: Entry, isExtension: boolean, stub?: CommandStub): ReleasedEntry {
  const { index, term } = entry;
  return { index, term, data: undefined, sizeBytes: entry.data.length, isExtension, stub };
}

/** The size of the data. */
export function sizeOf(entry: Entry | ReleasedEntry): number {
  return entry.data === undefined ? entry.sizeBytes : entry.data.length;
}
