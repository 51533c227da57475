import { pageBytes } from '../protocol/commands.ts';
import type { PageRun } from './unencoded-part.ts';

/** Bytes that end with pages. The pages are still where they are, in memory that all threads share. */
export interface SharedPart {
  readonly head: Uint8Array;
  readonly runs: readonly PageRun[];
}

export function sizeOfPart(part: Uint8Array | SharedPart): number {
  if (part instanceof Uint8Array) return part.length;
  return part.runs.reduce((bytes, { count }) => bytes + count * pageBytes, part.head.length);
}

/** The bytes in one piece. Those of a shared part are copied. */
export function bytesOfPart(part: Uint8Array | SharedPart): Uint8Array {
  if (part instanceof Uint8Array) return part;
  const bytes = Buffer.allocUnsafeSlow(sizeOfPart(part));
  bytes.set(part.head);
  let at = part.head.length;
  for (const { count, memory, start } of part.runs) {
    const length = count * pageBytes;
    bytes.set(new Uint8Array(memory, start, length), at);
    at += length;
  }
  return bytes;
}
