const { copy } = Buffer.prototype;

/**
 * Copies `source`, or its range from `start` to `end`, to `target` at `offset`. Use this instead of
 * `set` if either side is shared memory, which V8 copies word by word, or even byte by byte if the
 * two sides are aligned differently. No other thread may be writing to either range.
 */
export function copyBytes(
  source: Uint8Array,
  target: Uint8Array,
  offset = 0,
  start = 0,
  end = source.length,
): void {
  if (copy.call(source, target, offset, start, end) !== end - start) {
    throw new RangeError('the bytes to copy do not fit');
  }
}
