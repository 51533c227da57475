import { parseFileName } from '../directory/file-names.ts';
import type { ClosedSegment } from './segment-files.ts';

/** An open segment. They continue the log in the order of their counters. */
export interface OpenSegment {
  readonly name: string;
  readonly counter: number;
}

/** A closed segment and its name. */
export interface NamedSegment extends ClosedSegment {
  readonly name: string;
}

/** The closed segments among these files. */
export function closedSegments(names: readonly string[]): NamedSegment[] {
  return names.flatMap((name) => {
    const parsed = parseFileName(name);
    return parsed.kind === 'closed' ? [{ name, first: parsed.first, last: parsed.last }] : [];
  });
}

/** The open segments among these files, in their order. */
export function openSegments(names: readonly string[]): OpenSegment[] {
  return names
    .flatMap((name) => {
      const parsed = parseFileName(name);
      return parsed.kind === 'open' ? [{ name, counter: parsed.counter }] : [];
    })
    .sort((a, b) => a.counter - b.counter);
}
