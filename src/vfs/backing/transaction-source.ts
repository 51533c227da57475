import { pageBytes } from '../../protocol/commands.ts';
import { LostPageError, type PageSource, type PageSources, sourceKind } from './page-source.ts';
import type { ScratchFile } from './scratch-file.ts';

/** The pages of one large transaction, in blocks of the size of a page. */
export interface TransactionFile {
  /** `file`: all threads can read the blocks through `descriptor`. `log`: see log-runs.ts. */
  readonly kind: 'file' | 'log';
  readonly descriptor?: number;
  /** Absent: the reads check the pages themselves. */
  readonly checksum?: (page: Uint8Array) => number;
  read(target: Uint8Array, offset: number): void;
  /** Like `read`, while this thread does other things. */
  readLater(target: Uint8Array, offset: number): Promise<void>;
  /** A page cannot be read. The server has to end: the next start takes the pages from the log, and checks it. */
  failed(cause: unknown): void;
  close(): void;
}

/** A scratch file with the pages of a transaction that does not fit into the memory. */
export interface SpillFile extends ScratchFile, Omit<TransactionFile, 'descriptor'> {
  readonly checksum: (page: Uint8Array) => number;
  /** Like `write`, while this thread does other things. */
  writeLater(source: Uint8Array, offset: number): Promise<boolean>;
}

export type Spill = TransactionSource<SpillFile>;

/** Has the pages of a large transaction until a checkpoint has them. Closes its file when nobody needs one of them any more. */
export class TransactionSource<File extends TransactionFile> implements PageSource {
  readonly isQuick = true;
  readonly file: File;
  readonly #sources: PageSources;
  readonly #id: number;
  readonly #page = Buffer.alloc(pageBytes);
  /** More pages can come. */
  #isOpen = true;
  /** Slots whose pages are here, reads that go on, and one while more pages can come. */
  #uses = 1;

  /** @param id from `PageSources.freeId` */
  constructor(sources: PageSources, id: number, file: File) {
    this.file = file;
    this.#sources = sources;
    this.#id = id;
    sources.open(id, this, sourceKind[file.kind], file.descriptor);
  }

  /** The page of a slot is in this block. */
  add(slot: number, block: number, checksum = 0): void {
    this.#uses++;
    this.#sources.place(slot, this.#id, block, checksum);
  }

  /** No more pages will come. May be called more than once. */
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

  /** Damage ends the server also here: no scrub would find it in these files. */
  tryRead(slot: number): Uint8Array {
    return this.read(slot);
  }

  async copy(slots: readonly number[], target: Uint8Array): Promise<void> {
    const table = this.#sources.slots;
    const checksums = slots.map((slot) => table.checksumOf(slot));
    // The file stays open until its pages are here.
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
