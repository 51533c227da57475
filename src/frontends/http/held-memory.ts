import {
  type ClientMemory,
  type MemoryHolder,
  MemoryShare,
} from '../../gateway/sessions/client-memory.ts';
import type { Upload } from '../../gateway/sessions/upload-queue.ts';
import { aborted, HttpError } from './http-error.ts';
import type { Spool } from './spool.ts';
import { SpooledTexts } from './spooled-texts.ts';

/** See `HeldMemory.roomBytes`. */
const safeShare = 7 / 8;

/**
 * Accounts for the memory held by one request or stream, which counts against
 * `--max-client-memory`.
 */
export class HeldMemory implements MemoryHolder {
  readonly memory: MemoryShare;
  /**
   * Called when clients exceed their combined memory limit and this holder is evicted because it
   * holds the most. Code that keeps allocating does not need this callback, because its next call
   * to `take` throws.
   */
  onEviction: (() => void) | undefined;
  /** Set if the request is large and has to take turns. */
  upload: Upload | undefined;
  readonly #spool: Spool | undefined;
  #spooled: SpooledTexts | undefined;
  readonly #all: ClientMemory;
  readonly #uncountedBytes: number;
  #bytes = 0;
  #isEvicted = false;

  /**
   * @param uncountedBytes as long as this holder's total stays within this size, it is not counted
   * against the client memory limit, which keeps small requests cheap
   */
  constructor(all: ClientMemory, uncountedBytes = 0, spool?: Spool) {
    this.#spool = spool;
    this.memory = new MemoryShare(all);
    this.#all = all;
    this.#uncountedBytes = uncountedBytes;
  }

  /** Where to put further results, or undefined if they should stay in memory. */
  get overflow(): SpooledTexts | undefined {
    if (!this.#all.isScarce || this.#spool === undefined) return undefined;
    this.#spooled ??= new SpooledTexts(this.#spool);
    return this.#spooled;
  }

  /**
   * How much more this holder can take without coming near the limit, where the rows that wait in its
   * session could get it evicted. With pacing, others make room.
   */
  get roomBytes(): number {
    const { heldBytes, isPaced, limitBytes } = this.#all;
    return limitBytes * safeShare - (isPaced ? this.#bytes : heldBytes);
  }

  /** Sets `upload`. See `ClientMemory.upload`. */
  queueUpload(sizeBytes: number | undefined, holdsLock: boolean, resume: () => void): void {
    this.upload = this.#all.upload(sizeBytes, holdsLock, resume);
  }

  /** @throws HttpError if memory is exhausted and no other client holds more */
  take(bytes: number): void {
    this.#take(bytes, this.#all.limitBytes);
  }

  /** Like `take`, for stored data, which must stay readable under any memory limit. */
  takeForRows(bytes: number): void {
    this.#take(bytes, this.#all.isPaced ? Number.POSITIVE_INFINITY : this.#all.limitBytes);
  }

  #take(bytes: number, limitBytes: number): void {
    if (this.#isEvicted) throw memoryUsedUp();
    const wanted = this.#bytes + bytes;
    if (wanted > this.#uncountedBytes) {
      if (wanted > limitBytes) throw tooLarge(limitBytes);
      if (!this.#all.isPaced && !this.memory.mayTake(wanted - this.memory.heldBytes))
        throw memoryUsedUp();
      if (this.memory.heldBytes === 0) this.#all.add(this);
      this.memory.hold(wanted);
    }
    this.#bytes = wanted;
  }

  /** Releases `bytes` of the held memory, or all of it by default. */
  free(bytes = this.#bytes): void {
    this.#bytes = Math.max(0, this.#bytes - bytes);
    if (this.memory.heldBytes === 0) return;
    this.memory.hold(this.#bytes);
    if (this.#bytes === 0) this.#all.delete(this);
  }

  /** Releases everything when the request has ended: its memory, its turn and its disk space. */
  close(): void {
    this.memory.setUnsent(0);
    this.free();
    this.upload?.end();
    this.#spooled?.close();
  }

  freeMemory(): void {
    this.close();
    this.#isEvicted = true;
    this.onEviction?.();
  }
}

/**
 * Returns the error for a request that is rejected or evicted because other clients need the
 * memory.
 */
export function memoryUsedUp(): HttpError {
  const message =
    'the memory for clients is used up, and this one holds the most of it: try again, or see --max-client-memory';
  return new HttpError(503, 'BUSY', message);
}

/** Returns the error for a request that is evicted after its statements have started. */
export function evicted(): HttpError {
  return aborted('the memory for clients is used up (see --max-client-memory)');
}

function tooLarge(limitBytes: number): HttpError {
  const message = `the client needs too much memory: --max-client-memory allows ${limitBytes} bytes; send less at a time`;
  return new HttpError(413, 'REQUEST_TOO_LARGE', message);
}
