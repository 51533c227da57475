import type { StateFormat } from './state-format.ts';
import type { Entry, EntryName } from './types.ts';

/**
 * The location of the rest of an entry's payload in the local log. It is opaque to Raft, which only
 * passes it from the store to the state machine.
 */
export interface RestInLog {
  /** The log file (a closed segment) that contains the entry. */
  readonly segment: { readonly path: string };
  /**
   * The file offset and length of the batch of entries that contains this entry. The batch's
   * checksums are used to verify the data.
   */
  readonly batchAt: number;
  readonly batchBytes: number;
  /** The file offset at which the rest of the payload starts. */
  readonly restAt: number;
}

/**
 * The beginning of a command, which is enough for the state machine to apply it while the rest
 * stays on disk.
 */
export interface CommandStub {
  readonly head: Buffer;
  readonly rest: RestInLog;
}

/** An entry whose payload is only on disk. */
export interface ReleasedEntry extends EntryName {
  readonly data: undefined;
  readonly sizeBytes: number;
  /** See `StateFormat.weightOf`. */
  readonly weightBytes: number;
  /** See `StateFormat.extensionOf`. */
  readonly extension: number;
  /**
   * The beginning of the command, if it was kept in memory. This is set only for entries loaded at
   * startup.
   */
  readonly stub?: CommandStub | undefined;
}

/** Returns a copy of the entry without its payload. */
export function released(entry: Entry, format: StateFormat, stub?: CommandStub): ReleasedEntry {
  const { index, term } = entry;
  return {
    index,
    term,
    data: undefined,
    sizeBytes: entry.data.length,
    weightBytes: format.weightOf(entry),
    extension: format.extensionOf(entry),
    stub,
  };
}

/** Returns the payload size, whether or not the payload is in memory. */
export function sizeOf(entry: Entry | ReleasedEntry): number {
  return entry.data === undefined ? entry.sizeBytes : entry.data.length;
}
