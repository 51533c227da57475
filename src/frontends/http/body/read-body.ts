import type { IncomingMessage } from 'node:http';
import { joined } from '../../../runtime/slices/long-bytes.ts';
import { inSlices } from '../../../runtime/slices/time-slice.ts';
import { type HeldMemory, memoryUsedUp } from '../held-memory.ts';
import { HttpError } from '../http-error.ts';
import { startTogether } from '../together.ts';

/** The longest body, and the setting that decides it, for the message. */
export interface BodyLimit {
  readonly bytes: number;
  readonly setting: string;
}

/** A body of a known length above this is copied into place while it arrives, so it is in memory once. */
const LONG_BODY_BYTES = 256 * 1024;
/** The memory of a piece beside its bytes. A client can send pieces of one byte. */
const PIECE_BYTES = 200;

/** Reads the whole body of a request into memory. @throws HttpError */
export function readBody(
  request: IncomingMessage,
  limit: BodyLimit,
  memory: HeldMemory,
): Promise<Buffer> {
  const announced = Number(request.headers['content-length']);
  if (announced > limit.bytes) return Promise.reject(tooLarge(limit));
  return new Promise((resolve, reject) => {
    // The kernel gives memory only for the bytes that are written.
    let whole = announced > LONG_BODY_BYTES ? Buffer.allocUnsafeSlow(announced) : undefined;
    let pieces: Buffer[] = [];
    let length = 0;
    const fail = (error: unknown): void => {
      request.removeAllListeners('data').removeAllListeners('end');
      whole = undefined;
      pieces = [];
      memory.free();
      reject(error);
    };
    memory.onEviction = () => fail(memoryUsedUp());
    request.on('data', (piece: Buffer) => {
      try {
        if (length + piece.length > limit.bytes) throw tooLarge(limit);
        memory.take(piece.length + (whole === undefined ? PIECE_BYTES : 0));
      } catch (error) {
        return fail(error);
      }
      if (whole === undefined) pieces.push(piece);
      else piece.copy(whole, length);
      length += piece.length;
    });
    request.once('end', () => {
      memory.onEviction = undefined;
      startTogether(() => {
        resolve(whole ?? (pieces.length === 1 ? (pieces[0] as Buffer) : inSlices(joined(pieces))));
        pieces = [];
      });
    });
    request.once('close', () => {
      if (!request.complete) {
        fail(new HttpError(400, 'BODY_INCOMPLETE', 'the request is not complete'));
      }
    });
  });
}

function tooLarge({ bytes, setting }: BodyLimit): HttpError {
  const message = `the body of the request is too large: ${setting} allows ${bytes} bytes`;
  return new HttpError(413, 'BODY_TOO_LARGE', message);
}
