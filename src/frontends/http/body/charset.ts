import { isUtf8 } from 'node:buffer';
import type { IncomingHttpHeaders } from 'node:http';
import { markedEncoding } from '../../../base/text-file.ts';
import { type ChunkDecoder, decoderFor } from '../../../formats/text-decoders.ts';
import { characterStart, joined, pieceBytes } from '../../../runtime/slices/long-bytes.ts';
import { inSlices, type Work } from '../../../runtime/slices/time-slice.ts';
import type { HeldMemory } from '../held-memory.ts';
import { HttpError, malformed } from '../http-error.ts';

/**
 * Bodies in these charsets need no conversion. ASCII is included because a decoder would treat that
 * label as Windows-1252.
 */
const likeUtf8 = /^(utf-?8|(us-)?ascii)$/i;

/**
 * Returns the body as UTF-8 without a byte order mark. It is transcoded if its first bytes or its
 * `Content-Type` indicate another encoding. Other bodies are not validated here (see
 * `firstInvalidByte`).
 * @throws HttpError
 */
export function inUtf8(
  body: Buffer,
  headers: IncomingHttpHeaders,
  memory: HeldMemory,
): Buffer | Promise<Buffer> {
  const { 'content-type': type = '', 'content-encoding': packing = 'identity' } = headers;
  if (packing !== 'identity' && (body[0] === 0x1f || !isUtf8(body.subarray(0, 16)))) {
    throw unsupported(`the body is compressed with ${packing}: send it without Content-Encoding`);
  }
  if (/^multipart\//i.test(type)) {
    throw unsupported('the body is a form: send the text itself, with curl --data-binary @FILE');
  }
  const marked = markedEncoding(body);
  if (marked === 'utf-8') return body.subarray(3);
  const charset = marked ?? /;\s*charset="?([^\s;"]+)/i.exec(type)?.[1];
  if (charset === undefined || likeUtf8.test(charset)) return body;
  return inSlices(converted(body, charset, memory));
}

/** Returns the offset of the first invalid UTF-8 byte, or undefined if there is none. */
export function* firstInvalidByte(bytes: Buffer): Work<number | undefined> {
  for (let start = 0; start < bytes.length; ) {
    const end = characterStart(bytes, start + pieceBytes);
    const piece = end - start === bytes.length ? bytes : bytes.subarray(start, end);
    if (!isUtf8(piece)) {
      const repaired = Buffer.from(piece.toString());
      const at = piece.findIndex((byte, i) => byte !== repaired[i]);
      return start + (at < 0 ? piece.length - 1 : at);
    }
    yield piece.length;
    start = end;
  }
  return undefined;
}

/** Returns the error for a body that is not valid UTF-8. */
export function notUtf8(line: number): HttpError {
  return malformed(
    `line ${line} has bytes that are not valid UTF-8: save the text as UTF-8, or declare its encoding, like "Content-Type: text/plain; charset=windows-1252"`,
  );
}

function* converted(body: Buffer, charset: string, memory: HeldMemory): Work<Buffer> {
  const decoder = decoderOf(charset);
  const pieces: Buffer[] = [];
  for (let at = 0; at < body.length; at += pieceBytes) {
    const end = at + pieceBytes;
    const piece = Buffer.from(decoded(decoder, body.subarray(at, end)));
    memory.take(piece.length);
    pieces.push(piece);
    yield pieceBytes;
  }
  decoded(decoder, undefined);
  return yield* joined(pieces);
}

function decoderOf(charset: string): ChunkDecoder {
  const decoder = decoderFor(charset);
  if (decoder !== undefined) return decoder;
  throw unsupported(`this server cannot read the charset ${charset.toUpperCase()}: send UTF-8`);
}

/** @param piece undefined to flush the decoder at the end of the input */
function decoded(decoder: ChunkDecoder, piece: Buffer | undefined): string {
  try {
    return decoder.decode(piece);
  } catch {
    throw malformed(`the body is not valid ${decoder.encoding.toUpperCase()}: send UTF-8`);
  }
}

function unsupported(message: string): HttpError {
  return new HttpError(415, 'UNSUPPORTED_BODY', message);
}
