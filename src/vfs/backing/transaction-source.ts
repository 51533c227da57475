import { pageBytes } from '../../protocol/commands.ts';
import { LostPageError, type PageSource, type PageSources, sourceKind } from './page-source.ts';
import type { ScratchFile } from './scratch-file.ts';

/** The pages of one large transaction, in page-sized blocks. */
export interface TransactionFile {
  /**
   * Where the pages are stored. `file` means a spill file, which any thread can read through
   * `descriptor`. `log` means the Raft log (see log-runs.ts).
   */
  readonly kind: 'file' | 'log';
  readonly descriptor?: number;
  /** Computes a page's checksum. Undefined if the read methods verify the pages themselves. */
  readonly checksum?: (page: Uint8Array) => number;
  read(target: Uint8Array, offset: number): void;
  /** Like `read`, but asynchronous. */
  readLater(target: Uint8Array, offset: number): Promise<void>;
  /**
   * Reports an unreadable page. The server must shut down. On restart it verifies the log and takes
   * the pages from there.
   */
  failed(cause: unknown): void;
  close(): void;
}

/** A scratch file that holds the pages of a transaction that does not fit in memory. */
export interface SpillFile extends ScratchFile, Omit<TransactionFile, 'descriptor'> {
  readonly checksum: (page: Uint8Array) => number;
  /** Like `write`, but asynchronous. */
  writeLater(source: Uint8Array, offset: number): Promise<boolean>;
}

export type Spill = TransactionSource<SpillFile>;

/**
 * Stores the pages of a large transaction until a checkpoint includes them, and closes its file
 * once none of them is needed.
 */
export class TransactionSource<File extends TransactionFile> implements PageSource {
  readonly isQuick = true;
  readonly file: File;
  readonly #sources: PageSources;
  readonly #id: number;
  readonly #page = Buffer.alloc(pageBytes);
  /** True while more pages may be added. */
  #isOpen = true;
  /**
   * The file's reference count. It includes one reference for each page stored here, one for each
   * read in flight, and one for as long as more pages may be added.
   */
  #uses = 1;

  /** @param id the source id to register under, obtained from `PageSources.freeId` */
  constructor(sources: PageSources, id: number, file: File) {
    this.file = file;
    this.#sources = sources;
    this.#id = id;
    sources.open(id, this, sourceKind[file.kind], file.descriptor);
  }

  /** Records that a slot's page is in `block`. */
  add(slot: number, block: number, checksum = 0): void {
    this.#uses++;
    this.#sources.place(slot, this.#id, block, checksum);
  }

  /** Declares that no more pages will be added. Safe to call more than once. */
  close(): void {
    if (this.#isOpen) this.release();
    this.#isOpen = false;
  }

  read(slot: number): Uint8Array {
    const { slots } = this.#sources;
    try {
      this.file.read(this.#page, slots.blockOf(slot) * pageBytes);
      this.#check(this.#page, slots.checksumOf(slot));
    } catch (error) {
      this.file.failed(error);
      throw new LostPageError();
    }
    return this.#page;
  }

  /**
   * Reads a page exactly like `read`. Other page sources return undefined here if the page is
   * corrupt, and leave it to the background scrub to find the damage. The scrub does not check
   * these files, so corruption shuts down the server instead.
   */
  tryRead(slot: number): Uint8Array {
    return this.read(slot);
  }

  async copy(slots: readonly number[], target: Uint8Array): Promise<void> {
    const table = this.#sources.slots;
    const checksums = slots.map((slot) => table.checksumOf(slot));
    // Keep the file open until the read has completed.
    this.#uses++;
    try {
      await this.file.readLater(target, table.blockOf(slots[0] ?? 0) * pageBytes);
      for (const [at, checksum] of checksums.entries()) {
        this.#check(target.subarray(at * pageBytes, (at + 1) * pageBytes), checksum);
      }
    } catch (error) {
      this.file.failed(error);
      throw error;
    } finally {
      this.release();
    }
  }

  release(): void {
    this.#uses--;
    if (this.#uses > 0) return;
    this.#sources.close(this.#id);
    this.file.close();
  }

  #check(page: Uint8Array, checksum: number): void {
    if (this.file.checksum === undefined || this.file.checksum(page) === checksum) return;
    throw new Error('a page in a scratch file has changed');
  }
}
