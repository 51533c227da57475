import { characterStart } from '../../../runtime/slices/long-bytes.ts';
import type { Work } from '../../../runtime/slices/time-slice.ts';

/** A place in a text, in characters: the position counts from 0, line and column from 1. */
export type Place = { readonly position: number; readonly line: number; readonly column: number };

const PIECE_BYTES = 16 * 1024;

/** The place of a byte in a text of UTF-8. */
export function* placeOf(text: Buffer, offset: number): Work<Place> {
  const before = text.subarray(0, offset);
  let [position, line, lineStart] = [0, 1, 0];
  for (let start = 0; start < before.length; ) {
    const end = characterStart(before, start + PIECE_BYTES);
    const piece = before.toString('utf8', start, end);
    for (let at = piece.indexOf('\n'); at >= 0; at = piece.indexOf('\n', at + 1)) {
      line++;
      lineStart = position + at + 1;
    }
    position += piece.length;
    start = end;
    yield PIECE_BYTES;
  }
  return { position, line, column: position - lineStart + 1 };
}
