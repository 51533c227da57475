import { piecesOf } from '../../formats/long-text.ts';
import { STEP_WORK, type Work } from './time-slice.ts';

/** Long texts are decoded and checked in pieces of this size. */
export const PIECE_BYTES = 64 * 1024;

/** The place at or shortly before `offset` at which UTF-8 can be cut. */
export function characterStart(bytes: Buffer, offset: number): number {
  if (offset >= bytes.length) return bytes.length;
  let at = offset;
  while (at > offset - 3 && ((bytes[at] as number) & 0xc0) === 0x80) at--;
  return at;
}

/** `bytes.toString()`, which can be interrupted. */
export function* stringOf(bytes: Buffer): Work<string> {
  let text = '';
  for (let start = 0; start < bytes.length; ) {
    const end = characterStart(bytes, start + PIECE_BYTES);
    text += bytes.toString('utf8', start, end);
    yield end - start;
    start = end;
  }
  return text;
}

/** `Buffer.from(text)`, which can be interrupted. */
export function* utf8Of(text: string): Work<Buffer> {
  const pieces: Buffer[] = [];
  for (const piece of piecesOf(text)) {
    pieces.push(Buffer.from(piece));
    yield piece.length;
  }
  return yield* joined(pieces);
}

/** `Buffer.concat`, which can be interrupted. */
export function* joined(pieces: readonly Buffer[]): Work<Buffer> {
  const whole = Buffer.allocUnsafe(pieces.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const piece of pieces) {
    at += piece.copy(whole, at);
    yield STEP_WORK + piece.length;
  }
  return whole;
}
