import { writevSync } from 'node:fs';

/** Linux takes at most 1024 buffers in one call. */
const buffersAtOnce = 1024;

/** Writes buffers one behind the other. A call may write only a part, for example when the disk becomes full: the next one then fails. */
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
