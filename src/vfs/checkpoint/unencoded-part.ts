import {
  addTime,
  encodePart,
  type Page,
  type PartPosition,
  pageBytes,
} from '../../protocol/commands.ts';
import type { PageRun } from './page-slice.ts';

/**
 * One part of a large transaction, not yet encoded as a log entry. Its pages are immutable until
 * the transaction is committed or discarded, so another thread can safely encode it.
 */
export interface UnencodedPart extends PartPosition {
  /**
   * The timestamp to record in the log entry, in milliseconds since the Unix epoch (see `addTime`).
   */
  readonly timeMs: number;
  /** The page numbers. `runs` holds their contents in the same order. */
  readonly numbers: readonly number[];
  readonly runs: readonly PageRun[];
}

/**
 * Returns the bytes of a command's log entry. A `Buffer` is already encoded and is returned as is.
 * An `UnencodedPart` is encoded into a new buffer, which copies its pages.
 */
export function encoded(command: Buffer | UnencodedPart): Buffer {
  if (command instanceof Uint8Array) return command;
  const { last, name, number, numbers, runs, timeMs } = command;
  const pages: Page[] = [];
  for (const { count, memory, start } of runs) {
    for (let at = start; at < start + count * pageBytes; at += pageBytes) {
      const page = numbers[pages.length] ?? 0;
      pages.push({ number: page, content: new Uint8Array(memory, at, pageBytes) });
    }
  }
  const bytes = encodePart({ name, number, last }, pages);
  addTime(bytes, timeMs);
  return bytes;
}
