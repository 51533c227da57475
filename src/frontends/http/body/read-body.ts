import type { IncomingMessage } from 'node:http';
import { uploadBytes } from '../../../gateway/sessions/upload-queue.ts';
import { joined } from '../../../runtime/slices/long-bytes.ts';
import { inSlices } from '../../../runtime/slices/time-slice.ts';
import { type HeldMemory, memoryUsedUp } from '../held-memory.ts';
import { HttpError } from '../http-error.ts';
import { startTogether } from '../together.ts';

/** The maximum body size, and the name of the setting to cite in the error message. */
export interface BodyLimit {
  readonly bytes: number;
  readonly setting: string;
}

/** Tells from the start of a body whether it continues a transaction that has the write lock. */
export type HoldsLock = (start: Buffer) => boolean;

/**
 * Once this much of a body with a declared length has arrived, chunks are copied into one buffer, so
 * the body is never in memory twice. A request that awaits its turn has not come this far. It must
 * not have the buffer yet, because the allocator may hand out memory that is already resident.
 */
const longBodyBytes = 256 * 1024;
/**
 * The memory overhead of each received chunk of a body. It is counted because a client can send
 * one-byte chunks, whose overhead far exceeds their content.
 */
const pieceBytes = 200;

/**
 * Reads a whole request body into memory. Its declared length must be within the limit.
 * @throws HttpError
 */
export function readBody(
  request: IncomingMessage,
  limit: BodyLimit,
  memory: HeldMemory,
  holdsLock?: HoldsLock,
): Promise<Buffer> {
  const announced = Number(request.headers['content-length']);
  if (request.destroyed) return Promise.reject(incomplete());
  return new Promise((resolve, reject) => {
    let whole: Buffer | undefined;
    let pieces: Buffer[] = [];
    let length = 0;
    const fail = (error: unknown): void => {
      request.removeAllListeners('data').removeAllListeners('end');
      whole = undefined;
      pieces = [];
      memory.close();
      reject(error);
    };
    let isQueued = false;
    const awaitTurn = (piece: Buffer): void => {
      if (!isQueued) {
        const hasLock = holdsLock?.(pieces[0] ?? piece) === true;
        memory.queueUpload(announced || undefined, hasLock, () => request.resume());
        isQueued = true;
      }
      memory.upload?.received(piece.length);
      if (memory.upload?.isWaiting === true) request.pause();
    };
    memory.onEviction = () => fail(memoryUsedUp());
    request.on('data', (piece: Buffer) => {
      try {
        if (length + piece.length > limit.bytes) throw bodyTooLarge(limit);
        memory.take(piece.length + (whole === undefined ? pieceBytes : 0));
      } catch (error) {
        return fail(error);
      }
      if (whole === undefined) pieces.push(piece);
      else piece.copy(whole, length);
      length += piece.length;
      if ((announced || length) >= uploadBytes) awaitTurn(piece);
      if (whole === undefined && length > longBodyBytes && announced > length) {
        whole = Buffer.allocUnsafeSlow(announced);
        whole.set(Buffer.concat(pieces.splice(0)));
      }
    });
    request.once('end', () => {
      memory.onEviction = undefined;
      memory.upload?.arrived(length);
      startTogether(() => {
        resolve(whole ?? (pieces.length === 1 ? (pieces[0] as Buffer) : inSlices(joined(pieces))));
        pieces = [];
      });
    });
    request.once('close', () => {
      if (!request.readableEnded) fail(incomplete());
    });
  });
}

function incomplete(): HttpError {
  return new HttpError(400, 'BODY_INCOMPLETE', 'the request is not complete');
}

export function bodyTooLarge({ bytes, setting }: BodyLimit): HttpError {
  const message = `the body of the request is too large: ${setting} allows ${bytes} bytes`;
  return new HttpError(413, 'BODY_TOO_LARGE', message);
}
