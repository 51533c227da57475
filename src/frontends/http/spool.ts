import { HttpError } from './http-error.ts';

/** An unlinked temporary file. See `NodeScratchFile`. */
interface ScratchFile {
  read(target: Uint8Array, offset: number): void;
  readLater(target: Uint8Array, offset: number): Promise<void>;
  /** Resolves to false if the disk is too full. */
  writeLater(source: Uint8Array, offset: number): Promise<boolean>;
  close(): void;
}

/** The disk space for responses that have to be complete before they can be sent. */
export interface Spool {
  readonly openFile: () => ScratchFile;
  /** What is left of --max-temporary-size. HTTP/1.0 bodies can make it negative. */
  freeBytes: number;
  readonly freeDiskBytes: () => number;
  /** The memory that is left for HTTP/1.0 bodies that do not fit on the disk. */
  freeMemoryBytes: number;
}

/** One response's part of the spool. Its operations must not overlap, except for `close`. */
export class SpoolFile {
  sizeBytes = 0;
  readonly #spool: Spool;
  #file: ScratchFile | undefined;
  #pending: Promise<unknown> | undefined;
  #isClosed = false;

  constructor(spool: Spool) {
    this.#spool = spool;
  }

  /**
   * Resolves to false if the bytes could not be stored, for lack of space or any other reason.
   * @param maxExcessBytes how far all responses together may exceed --max-temporary-size
   */
  async append(bytes: Uint8Array, maxExcessBytes = 0): Promise<boolean> {
    if (this.#isClosed || bytes.length > this.#spool.freeBytes + maxExcessBytes) return false;
    const offset = this.sizeBytes;
    this.#spool.freeBytes -= bytes.length;
    this.sizeBytes += bytes.length;
    try {
      this.#file ??= this.#spool.openFile();
      const written = this.#file.writeLater(bytes, offset);
      this.#pending = written;
      return await written;
    } catch {
      return false;
    }
  }

  /** @throws HttpError if the file has been closed */
  async read(offset: number, length: number): Promise<Buffer> {
    const bytes = Buffer.allocUnsafe(length);
    this.#pending = this.#opened().readLater(bytes, offset);
    await this.#pending;
    return bytes;
  }

  /** Like `read`, for a small piece that was written recently and is probably still cached. */
  readSync(offset: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(length);
    this.#opened().read(bytes, offset);
    return bytes;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#spool.freeBytes += this.sizeBytes;
    // The descriptor could be reused for another file while an operation is still queued.
    void Promise.allSettled([this.#pending]).then(() => this.#file?.close());
  }

  #opened(): ScratchFile {
    if (this.#file !== undefined && !this.#isClosed) return this.#file;
    throw new HttpError(500, 'OUTCOME_UNKNOWN', 'the response was discarded');
  }
}
