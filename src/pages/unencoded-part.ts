import { addTime, encodePart, type Page, type PartPlace, pageBytes } from '../protocol/commands.ts';
import type { PageRun } from './page-slice.ts';

/**
 * A part of a transaction before it is encoded. Its pages stay as they are until the transaction is committed or dropped, so another thread can
 * encode it.
 */
export interface UnencodedPart extends PartPlace {
  /** See `addTime`. */
  readonly timeMs: number;
  /** The numbers of the pages. `runs` has their contents in the same order. */
  readonly numbers: readonly number[];
  readonly runs: readonly PageRun[];
}

/** Encodes a command if it is not encoded yet. The pages are copied. */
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
