import type { Clock, Timer } from '../../base/clock.ts';

/** A request of at least this size is an *upload*, and has to wait its turn. */
export const uploadBytes = 64 * 1024;
/** A request is in memory this many times: as it arrived, parsed, and on its way to SQLite. */
const copiesPerRequest = 3;
/** While uploads wait, one that receives less than `uploadBytes` in this time loses its turn. */
export const stallMs = 1000;

/**
 * Admits large requests in order of arrival, as many as fit into a budget. The others stay in their
 * sockets. A request is admitted with all the memory that it will need, because requests that each
 * held a part could wait for one another forever.
 */
export class UploadQueue {
  readonly #clock: Clock;
  readonly #budgetBytes: number;
  readonly #waiting = new Set<Upload>();
  /** The bytes reserved for each admitted upload. */
  readonly #admitted = new Map<Upload, number>();
  #reservedBytes = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, budgetBytes: number) {
    this.#clock = clock;
    this.#budgetBytes = budgetBytes;
  }

  get reservedBytes(): number {
    return this.#reservedBytes;
  }

  isWaiting(upload: Upload): boolean {
    return this.#waiting.has(upload);
  }

  /** Admits or queues an upload, unless it is admitted or queued already. */
  add(upload: Upload): void {
    if (this.#admitted.has(upload)) return;
    if (this.#waiting.size === 0 && this.#fits(upload)) this.admit(upload);
    else {
      this.#waiting.add(upload);
      this.#watchForStalls();
    }
  }

  /** Reserves memory for the upload's current size, whether or not it fits. */
  admit(upload: Upload): void {
    const bytes = this.#bytesFor(upload);
    this.#waiting.delete(upload);
    this.#reservedBytes += bytes - (this.#admitted.get(upload) ?? 0);
    this.#admitted.set(upload, bytes);
    upload.recentBytes = uploadBytes;
  }

  remove(upload: Upload): void {
    this.#waiting.delete(upload);
    this.#reservedBytes -= this.#admitted.get(upload) ?? 0;
    this.#admitted.delete(upload);
    this.advance();
  }

  /** Admits the waiting uploads that fit. */
  advance(): void {
    for (const upload of this.#waiting) {
      if (!this.#fits(upload)) return;
      this.admit(upload);
      // The caller is in the middle of another client's request.
      this.#clock.nextTurn(upload.resume);
    }
  }

  #bytesFor({ sizeBytes }: Upload): number {
    return sizeBytes === undefined
      ? Math.floor(this.#budgetBytes / 2)
      : copiesPerRequest * sizeBytes;
  }

  #fits(upload: Upload): boolean {
    const wanted = this.#reservedBytes + this.#bytesFor(upload);
    return this.#admitted.size === 0 || wanted <= this.#budgetBytes;
  }

  #watchForStalls(): void {
    const dueAt = this.#clock.now() + stallMs;
    this.#timer ??= this.#clock.after(stallMs, () => {
      this.#timer = undefined;
      if (this.#waiting.size === 0) return;
      // If the timer is late, it may have been the server that stopped reading.
      if (this.#clock.now() - dueAt < stallMs / 10) this.#removeStalled();
      this.#watchForStalls();
    });
  }

  #removeStalled(): void {
    for (const upload of [...this.#admitted.keys()]) {
      if (upload.isArriving && upload.recentBytes < uploadBytes) this.remove(upload);
      upload.recentBytes = 0;
    }
  }
}

/** A large request's place in an `UploadQueue`. Its socket must be paused while `isWaiting`. */
export class Upload {
  /** Undefined while a request that didn't declare its size is arriving. */
  sizeBytes: number | undefined;
  isArriving = true;
  /** The bytes received since the queue last looked for stalled uploads. */
  recentBytes = 0;
  /** Called when the upload's turn has come. The upload may have ended in the meantime. */
  readonly resume: () => void;
  readonly #queue: UploadQueue;

  constructor(queue: UploadQueue, sizeBytes: number | undefined, resume: () => void) {
    this.#queue = queue;
    this.sizeBytes = sizeBytes;
    this.resume = resume;
    queue.add(this);
  }

  get isWaiting(): boolean {
    return this.#queue.isWaiting(this);
  }

  /** Records progress. An upload that has lost its turn queues again. */
  received(bytes: number): void {
    this.recentBytes += bytes;
    if (this.isArriving && this.recentBytes >= uploadBytes) this.#queue.add(this);
  }

  /** Called when the whole request is in memory. */
  arrived(sizeBytes: number): void {
    this.isArriving = false;
    this.sizeBytes = sizeBytes;
    this.#queue.admit(this);
    this.#queue.advance();
  }

  /** Passes the turn on. Call it before a long response, which the client may be slow to read. */
  end(): void {
    this.isArriving = false;
    this.#queue.remove(this);
  }
}
