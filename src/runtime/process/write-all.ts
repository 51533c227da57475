import { writevSync } from 'node:fs';

/** Linux accepts at most 1024 buffers per call. */
const buffersAtOnce = 1024;

/**
 * Writes the buffers consecutively, and continues after a short write. If a write was short because
 * the disk is full, the next one throws.
 */
export function writeAll(file: number, buffers: readonly Uint8Array[], position: number): void {
  const rest = [...buffers];
  for (let [next, at] = [0, position]; next < rest.length; ) {
    let written = writevSync(file, rest.slice(next, next + buffersAtOnce), at);
    at += written;
    for (let buffer = rest[next]; buffer !== undefined && written > 0; buffer = rest[next]) {
      if (written < buffer.length) rest[next] = buffer.subarray(written);
      else next++;
      written -= buffer.length;
    }
  }
}
