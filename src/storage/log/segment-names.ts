import { parseFileName } from '../directory/file-names.ts';
import type { ClosedSegment } from './segment-files.ts';

/**
 * An open segment, which is a log file named `open-<counter>` that was still being written. Its
 * entries follow those of the closed segments and of any open segment with a lower counter.
 */
export interface OpenSegment {
  readonly name: string;
  readonly counter: number;
}

/** A closed segment and its name. */
export interface NamedSegment extends ClosedSegment {
  readonly name: string;
}

/** Returns the closed segments among these file names. */
export function closedSegments(names: readonly string[]): NamedSegment[] {
  return names.flatMap((name) => {
    const parsed = parseFileName(name);
    return parsed.kind === 'closed' ? [{ name, first: parsed.first, last: parsed.last }] : [];
  });
}

/** Returns the open segments among these file names, in log order. */
export function openSegments(names: readonly string[]): OpenSegment[] {
  return names
    .flatMap((name) => {
      const parsed = parseFileName(name);
      return parsed.kind === 'open' ? [{ name, counter: parsed.counter }] : [];
    })
    .sort((a, b) => a.counter - b.counter);
}

/** Returns the number in an open segment's name. */
export function counterOf(name: string): number {
  const file = parseFileName(name);
  return file.kind === 'open' ? file.counter : 0;
}
