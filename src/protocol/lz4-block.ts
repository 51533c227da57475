import { copyBytes } from '../base/copy-bytes.ts';
import { WireError } from '../base/errors.ts';

const minMatchBytes = 4;
/** Shorter runs are copied byte by byte, which is faster than calling into the runtime. */
const shortRunBytes = 24;

/**
 * Decodes an LZ4 block into `window`, from offset `start` to exactly its end. The bytes before
 * `start` are the dictionary. lz4-napi 2.10.0 cannot decode in place: with it, a restore that replays
 * 80 000 single-row inserts takes 1.36 s of CPU time instead of 1.15 s.
 * @throws WireError if the block is malformed, or has another length
 */
export function decodeLz4Block(block: Uint8Array, window: Uint8Array, start: number): void {
  const blockEnd = block.length;
  const windowEnd = window.length;
  let from = 0;
  let to = start;
  for (;;) {
    if (from >= blockEnd) throw malformed();
    const token = block[from++] as number;
    const literals = lengthAt(block, from, token >>> 4);
    from += bytesOfLength(literals);
    if (literals > blockEnd - from || literals > windowEnd - to) throw malformed();
    if (literals > shortRunBytes) copyBytes(block, window, to, from, from + literals);
    else for (let at = 0; at < literals; at++) window[to + at] = block[from + at] as number;
    from += literals;
    to += literals;
    if (from === blockEnd) break;
    if (from + 2 > blockEnd) throw malformed();
    const distance = (block[from] as number) | ((block[from + 1] as number) << 8);
    const extra = lengthAt(block, from + 2, token & 15);
    from += 2 + bytesOfLength(extra);
    const length = extra + minMatchBytes;
    if (distance === 0 || distance > to || length > windowEnd - to) throw malformed();
    copyMatch(window, to - distance, to, to + length);
    to += length;
  }
  if (to !== windowEnd) throw malformed();
}

/** Returns a length that begins with `nibble`. If that is 15, the bytes from `from` add to it. */
function lengthAt(block: Uint8Array, from: number, nibble: number): number {
  if (nibble < 15) return nibble;
  let length = nibble;
  for (let at = from; at < block.length; at++) {
    length += block[at] as number;
    if (block[at] !== 255) return length;
  }
  throw malformed();
}

/** Returns how many bytes a length takes besides its nibble. */
function bytesOfLength(length: number): number {
  return length < 15 ? 0 : (((length - 15) / 255) | 0) + 1;
}

/** Fills `to` up to `end` from `from`. If the ranges overlap, the source repeats. */
function copyMatch(window: Uint8Array, from: number, to: number, end: number): void {
  if (end - to <= shortRunBytes) {
    for (let at = 0; to + at < end; at++) window[to + at] = window[from + at] as number;
    return;
  }
  for (let at = to; at < end; ) {
    const count = Math.min(at - from, end - at);
    window.copyWithin(at, from, from + count);
    at += count;
  }
}

function malformed(): WireError {
  return new WireError('an LZ4 block is malformed');
}
