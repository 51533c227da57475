import { pageBytes } from '../../protocol/commands.ts';
import { LostPageError, type PageSource, type PageSources, sourceKind } from './page-source.ts';
import { checkpointSourceId, type SlotTable } from './slot-table.ts';

/*
 * Pages that lie in the newest checkpoint of this server can leave the memory, and are non-resident until
 * somebody needs it. So a start reads no pages, and the databases can be larger than the memory.
 *
 * Only the main thread writes pages into frames. SQL threads read a non-resident page from the file for themselves: see `SharedPages`.
 */

/** The file with the pages. It has blocks of the size of a page. */
export interface PageFile {
  /** Fills `target` with the bytes from `offset`. Returns their number, which is smaller at the end of the file. */
  read(target: Uint8Array, offset: number): Promise<number>;
  /** The same at once: the thread waits for the disk. */
  readNow(target: Uint8Array, offset: number): number;
  /** The disk answers so quickly that clients may wait for one page. Absent: nobody knows. */
  readonly isQuick?: () => boolean;
  checksum(page: Uint8Array): number;
  readonly sizeBytes?: number;
  /** The threads of this process can read the file by this number. */
  readonly descriptor?: number | undefined;
  /**
   * Asks other servers for the page with this checksum. The thread waits, a second at most. Undefined: nobody has it. Absent: there is
   * nobody to ask.
   */
  readonly rescue?: ((checksum: number) => Uint8Array | undefined) | undefined;
  /** A page cannot be read. The server has to end, and the next start must not use this file. */
  failed(offset: number, cause: unknown): void;
  close(): Promise<void>;
}

/** Read at once: 128 KiB. Clients wait while the main thread checks and copies them. */
const longestRun = 32;
/** A run reads through gaps of up to so many blocks: that is cheaper than a second read. */
const longestGap = 8;

/** A checkpoint whose blocks must stay in the file. */
interface Held {
  /** Slots of old versions whose blocks the next checkpoint has replaced. */
  left: number;
  release(): void;
}

/** The buffer pool, as its checkpoint needs it. */
interface Pool {
  readonly sources: PageSources;
  /** Writes a non-resident page into memory. */
  readonly fill: (slot: number, page: Uint8Array) => void;
}

/** The pages in the checkpoint, on the main thread. */
export class CheckpointSource implements PageSource {
  readonly #file: PageFile;
  readonly #pool: Pool;
  readonly #slots: SlotTable;
  /** For each block of the file the slot with this content. 0: there is none. Slots in `#unlisted` may be missing. */
  #slotAt: Int32Array;
  /** Slots that follow each other. A start has more urgent work than to list them. */
  #unlisted: { readonly first: number; readonly count: number }[] = [];
  #held: Held[];
  /** Blocks that only old versions need. */
  readonly #old = new Map<number, Held>();
  readonly #page = Buffer.alloc(pageBytes);
  #closed = false;

  /** @param release the checkpoint with the first pages is not needed any more */
  constructor(file: PageFile, pool: Pool, release: () => void) {
    this.#file = file;
    this.#pool = pool;
    this.#slots = pool.sources.slots;
    this.#slotAt = new Int32Array(Math.max(1024, Math.ceil((file.sizeBytes ?? 0) / pageBytes)));
    this.#held = [{ left: 0, release }];
    const { descriptor } = file;
    const kind = descriptor === undefined ? sourceKind.closed : sourceKind.file;
    pool.sources.open(checkpointSourceId, this, kind, descriptor);
  }

  /** See `PageFile`. */
  get isQuick(): boolean {
    return this.#file.isQuick?.() === true;
  }

  /** Some pages are not in memory. */
  get hasNonResident(): boolean {
    this.#listAll();
    return this.#nonResidentFrom(1) > 0;
  }

  /** The content of a slot is in this block. */
  add(slot: number, block: number, checksum: number): void {
    this.#pool.sources.place(slot, checkpointSourceId, block, checksum);
    if (block >= this.#slotAt.length) this.#slotAt = longer(this.#slotAt, block);
    this.#slotAt[block] = slot;
  }

  /** The same for `count` new slots that follow each other. They have come with their places: see `SlotTable.takeRow`. */
  addNew(first: number, count: number): void {
    this.#unlisted.push({ first, count });
    this.#pool.sources.pageCount += count;
  }

  /** Finds the slot of each block, with pauses. Otherwise `follow` does it at once, and with millions of pages clients notice that. */
  async listInSteps(pause: () => Promise<void>): Promise<void> {
    while (this.#unlisted.length > 0) {
      this.#listSome();
      await pause();
    }
  }

  #listAll(): void {
    while (this.#unlisted.length > 0) this.#listSome();
  }

  /** Lists one row of slots. They may have other blocks by now, or none. */
  #listSome(): void {
    const { count, first } = this.#unlisted.pop() ?? { first: 0, count: 0 };
    let slotAt = this.#slotAt;
    for (let slot = first; slot < first + count; slot++) {
      if (this.#slots.sourceOf(slot) !== checkpointSourceId) continue;
      const block = this.#slots.blockOf(slot);
      if (block >= slotAt.length) slotAt = longer(slotAt, block);
      slotAt[block] = slot;
    }
    this.#slotAt = slotAt;
  }

  /**
   * There is a newer checkpoint in the file, and its pages were added. It has replaced these blocks. They stay in the file as long as
   * an old version needs one of them.
   */
  follow(replaced: Iterable<number>, release: () => void): void {
    this.#listAll();
    const before = this.#held.at(-1);
    for (const block of replaced) {
      if (before === undefined || (this.#slotAt[block] ?? 0) === 0) continue;
      this.#old.set(block, before);
      before.left++;
    }
    this.#held.push({ left: 0, release });
    this.#releaseUnused();
  }

  read(slot: number): Uint8Array {
    let cause: unknown;
    try {
      if (this.#readNow(slot)) return this.#page;
    } catch (error) {
      cause = error;
    }
    const rescued = this.#rescue(slot);
    if (rescued !== undefined) return rescued;
    const offset = this.#slots.blockOf(slot) * pageBytes;
    this.close();
    this.#file.failed(offset, cause);
    throw new LostPageError();
  }

  tryRead(slot: number): Uint8Array | undefined {
    try {
      return this.#readNow(slot) ? this.#page : undefined;
    } catch {
      return undefined;
    }
  }

  copy(slots: readonly number[], target: Uint8Array): undefined {
    for (const [at, slot] of slots.entries()) target.set(this.read(slot), at * pageBytes);
  }

  /** Returns false when the block does not have the page. */
  #readNow(slot: number): boolean {
    const read = this.#file.readNow(this.#page, this.#slots.blockOf(slot) * pageBytes);
    return read === pageBytes && this.#isRight(slot, this.#page);
  }

  /** Gets a page that the disk has lost from another server. */
  #rescue(slot: number): Uint8Array | undefined {
    const page = this.#file.rescue?.(this.#slots.checksumOf(slot));
    return page?.length === pageBytes && this.#isRight(slot, page) ? page : undefined;
  }

  /**
   * Lets the page of a slot come into memory while the thread does other work, and up to `count` - 1 non-resident pages that lie behind it in
   * the file. When the disk has lost the page, `read` tells it.
   */
  async fetch(slot: number, count: number): Promise<void> {
    if (this.#pool.sources.of(slot) !== this || this.#slots.frameOf(slot) !== 0) return;
    const block = this.#slots.blockOf(slot);
    this.#slotAt[block] = slot;
    await this.#readRun(block, Buffer.allocUnsafe(Math.min(count, longestRun) * pageBytes));
  }

  /** Reads non-resident pages in the order of the file, until none is non-resident, `hasCapacity` returns false, or the file is closed. */
  async readAhead(hasCapacity: () => boolean, pause: () => Promise<void>): Promise<void> {
    await this.listInSteps(pause);
    const buffer = Buffer.alloc(longestRun * pageBytes);
    for (let next = this.#nonResidentFrom(1); next > 0; next = this.#nonResidentFrom(next)) {
      if (this.#closed || !hasCapacity()) return;
      next = await this.#readRun(next, buffer);
      await pause();
    }
  }

  /** Nothing is read from the file any more. Non-resident pages are lost, the others are only in memory. */
  close(): void {
    if (this.#closed) return;
    this.#listAll();
    this.closeAtEnd();
    for (const slot of this.#slotAt) if (slot !== 0) this.#pool.sources.forget(slot);
  }

  /** The same when the server ends. The slots keep their places: changing millions of them would take more than a second. */
  closeAtEnd(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#unlisted = [];
    this.#pool.sources.close(checkpointSourceId);
    this.#file.close().catch(() => {});
    for (const { release } of this.#held.splice(0)) release();
  }

  release(block: number): void {
    this.#slotAt[block] = 0;
    const held = this.#old.get(block);
    if (held === undefined) return;
    this.#old.delete(block);
    held.left--;
    this.#releaseUnused();
  }

  #releaseUnused(): void {
    const newest = this.#held.at(-1);
    const isNeeded = (held: Held): boolean => held === newest || held.left > 0;
    const unused = this.#held.filter((held) => !isNeeded(held));
    if (unused.length === 0) return;
    this.#held = this.#held.filter(isNeeded);
    for (const { release } of unused) release();
  }

  /** Reads as much as the buffer takes. Returns the next block. */
  async #readRun(first: number, buffer: Buffer): Promise<number> {
    const end = this.#endOfRun(first, buffer.length / pageBytes);
    const run = buffer.subarray(0, (end - first) * pageBytes);
    // Pages that cannot be read now are read again below.
    const read = await this.#file.read(run, first * pageBytes).catch(() => 0);
    for (let block = first; block < end && !this.#closed; block++) {
      // While the disk was read, the page may have come in another way, or its slot may have become free.
      if (!this.#isNonResident(block)) continue;
      const slot = this.#slotAt[block] ?? 0;
      const from = (block - first) * pageBytes;
      const page = run.subarray(from, Math.min(from + pageBytes, read));
      const isRight = page.length === pageBytes && this.#isRight(slot, page);
      // The block may have got another page while the disk was read. Otherwise the page is damaged.
      const right = isRight ? page : this.#readAgain(slot);
      if (right !== undefined) this.#pool.fill(slot, right);
    }
    return end;
  }

  #readAgain(slot: number): Uint8Array | undefined {
    try {
      return this.read(slot);
    } catch (error) {
      if (error instanceof LostPageError) return undefined;
      throw error;
    }
  }

  #isRight(slot: number, page: Uint8Array): boolean {
    return this.#file.checksum(page) === this.#slots.checksumOf(slot);
  }

  #isNonResident(block: number): boolean {
    const slot = this.#slotAt[block] ?? 0;
    return slot !== 0 && this.#slots.frameOf(slot) === 0;
  }

  /** The first block from here on with a non-resident page. 0: there is none. */
  #nonResidentFrom(first: number): number {
    for (let block = first; block < this.#slotAt.length; block++) {
      if (this.#isNonResident(block)) return block;
    }
    return 0;
  }

  #endOfRun(first: number, longest: number): number {
    let end = first + 1;
    for (let at = end; at < first + longest && at - end < longestGap; at++) {
      if (this.#isNonResident(at)) end = at + 1;
    }
    return end;
  }
}

/** A copy with a place for `index`. */
function longer(slots: Int32Array, index: number): Int32Array<ArrayBuffer> {
  const copy = new Int32Array(Math.max(2 * slots.length, index + 1));
  copy.set(slots);
  return copy;
}
