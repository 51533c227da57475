import { isAscii } from 'node:buffer';
import { piecesOf } from '../../formats/long-text.ts';
import { stepWork, type Work } from './time-slice.ts';

/** Long strings are decoded and validated in chunks of this size. */
export const pieceBytes = 64 * 1024;

/** Returns the nearest UTF-8 character boundary at or before `offset`. */
export function characterStart(bytes: Buffer, offset: number): number {
  if (offset >= bytes.length) return bytes.length;
  let at = offset;
  while (at > offset - 3 && ((bytes[at] as number) & 0xc0) === 0x80) at--;
  return at;
}

/** An interruptible `bytes.toString()`. */
export function* stringOf(bytes: Buffer): Work<string> {
  // V8 copies a concatenated string when it is first read, which briefly doubles its memory. ASCII
  // needs no decoding, so a single copy takes no longer than that.
  if (bytes.length > pieceBytes && (yield* isAllAscii(bytes))) return bytes.toString('latin1');
  let text = '';
  for (let start = 0; start < bytes.length; ) {
    const end = characterStart(bytes, start + pieceBytes);
    text += bytes.toString('utf8', start, end);
    yield end - start;
    start = end;
  }
  return text;
}

function* isAllAscii(bytes: Buffer): Work<boolean> {
  for (let start = 0; start < bytes.length; start += pieceBytes) {
    if (!isAscii(bytes.subarray(start, start + pieceBytes))) return false;
    yield pieceBytes;
  }
  return true;
}

/** An interruptible `Buffer.from(text)`. */
export function* utf8Of(text: string): Work<Buffer> {
  const pieces: Buffer[] = [];
  for (const piece of piecesOf(text)) {
    pieces.push(Buffer.from(piece));
    yield piece.length;
  }
  return yield* joined(pieces);
}

/** An interruptible `Buffer.concat`. */
export function* joined(pieces: readonly Buffer[]): Work<Buffer> {
  const whole = Buffer.allocUnsafe(pieces.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const piece of pieces) {
    at += piece.copy(whole, at);
    yield stepWork + piece.length;
  }
  return whole;
}
