import { partPlaceOf } from '../protocol/commands.ts';
import type { Entry, EntryName } from '../protocol/log.ts';
import type { PartInLog } from '../pages/part-in-log.ts';

/** An entry whose data is only on the disk. */
export interface ReleasedEntry extends EntryName {
  readonly data: undefined;
  readonly sizeBytes: number;
  readonly isPart: boolean;
  /** The state machine can take this part without its data. Only a start finds such parts. */
  readonly part?: PartInLog | undefined;
}

/** The same entry without its data. */
export function released(entry: Entry, part?: PartInLog): ReleasedEntry {
  const { index, term } = entry;
  const sizeBytes = entry.data.length;
  return { index, term, data: undefined, sizeBytes, isPart: isPart(entry), part };
}

/** The size of the data. */
export function sizeOf(entry: Entry | ReleasedEntry): number {
  return entry.data === undefined ? entry.sizeBytes : entry.data.length;
}

/** Whether the entry has a part of a transaction. */
export function isPart(entry: Entry | ReleasedEntry): boolean {
  if (entry.data === undefined) return entry.isPart;
  return entry.type === 'command' && partPlaceOf(entry.data) !== undefined;
}
