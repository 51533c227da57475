import { characterStart } from '../../../runtime/slices/long-bytes.ts';
import type { Work } from '../../../runtime/slices/time-slice.ts';

/**
 * A location in a string, in characters. `position` is zero-based, and `line` and `column` are
 * one-based.
 */
export type TextLocation = {
  readonly position: number;
  readonly line: number;
  readonly column: number;
};

const pieceBytes = 16 * 1024;

/** Converts a byte offset in UTF-8 text to a location. */
export function* locationOf(text: Buffer, offset: number): Work<TextLocation> {
  const before = text.subarray(0, offset);
  let [position, line, lineStart] = [0, 1, 0];
  for (let start = 0; start < before.length; ) {
    const end = characterStart(before, start + pieceBytes);
    const piece = before.toString('utf8', start, end);
    for (let at = piece.indexOf('\n'); at >= 0; at = piece.indexOf('\n', at + 1)) {
      line++;
      lineStart = position + at + 1;
    }
    position += piece.length;
    start = end;
    yield pieceBytes;
  }
  return { position, line, column: position - lineStart + 1 };
}
