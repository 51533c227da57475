import { WireError } from '../base/errors.ts';

const minMatchBytes = 4;
/** Shorter runs are copied byte by byte, which is faster than calling into the runtime. */
const shortRunBytes = 24;

/**
 * Decodes an LZ4 block into `window`, from offset `start` to exactly its end. The bytes before
 * `start` are the dictionary. Committed entries depend on this function, so it needs no native code.
 * @throws WireError if the block is malformed, or has another length
 */
export function decodeLz4Block(block: Uint8Array, window: Uint8Array, start: number): void {
  let from = 0;
  let to = start;
  const nextByte = (): number => {
    if (from >= block.length) throw malformed();
    return block[from++] as number;
  };
  const lengthFrom = (nibble: number): number => {
    let length = nibble;
    for (let more = nibble === 15 ? 255 : 0; more === 255; length += more) more = nextByte();
    return length;
  };
  for (;;) {
    const token = nextByte();
    const literals = lengthFrom(token >>> 4);
    if (literals > block.length - from || literals > window.length - to) throw malformed();
    if (literals > shortRunBytes) window.set(block.subarray(from, from + literals), to);
    else for (let at = 0; at < literals; at++) window[to + at] = block[from + at] as number;
    from += literals;
    to += literals;
    if (from === block.length) break;
    const distance = nextByte() | (nextByte() << 8);
    const length = lengthFrom(token & 15) + minMatchBytes;
    if (distance === 0 || distance > to || length > window.length - to) throw malformed();
    copyMatch(window, to - distance, to, to + length);
    to += length;
  }
  if (to !== window.length) throw malformed();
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
