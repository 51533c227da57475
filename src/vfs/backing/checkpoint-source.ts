import { pageBytes } from '../../protocol/commands.ts';
import type { SlotTable } from './slot-table.ts';
import { isSpilled, mostSpillFiles } from './spill-place.ts';

/*
 * Pages that lie in a file, the newest checkpoint of this server. They can leave the memory, and a page that is not there is absent until
 * somebody needs it. So a start reads no pages, and the databases can be larger than the memory.
 *
 * Only the main thread writes pages into frames. SQL threads read an absent page from the file for themselves: see `SharedPages`.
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

/** What SQL threads know of the page file: four-byte words in shared memory, at these places. */
export const fileWord = { descriptor: 0, answers: 1, lost: 2, spills: 3 } as const;

/** From the word `spills` on there are the descriptors of the spill files. */
export function newFileWords(): Int32Array {
  const words = new Int32Array(new SharedArrayBuffer(4 * (fileWord.spills + mostSpillFiles)));
  words[fileWord.descriptor] = -1;
  return words;
}

/** Read at once: 128 KiB. Clients wait while the main thread checks and copies them. */
const longestRun = 32;
/** So many blocks without an absent page are read with a run, because another read takes longer. */
const longestGap = 8;

/** A page is not in memory, and who needs it does not want to wait for the disk. */
export class AbsentPageError extends Error {
  readonly slot: number;

  constructor(slot: number) {
    super('a page is not in memory');
    this.slot = slot;
  }
}

/** A page that somebody needs cannot be read. */
export class LostPageError extends Error {
  constructor() {
    super('a page of a database cannot be read from the disk');
  }
}

/** A checkpoint whose blocks must stay in the file. */
interface Held {
  /** Slots of old versions whose blocks the next checkpoint has replaced. */
  left: number;
  release(): void;
}

/** The memory for filed pages. */
export interface FiledSlots {
  readonly table: SlotTable;
  /** See `fileWord`. */
  readonly words: Int32Array;
  /** Writes an absent page into memory. */
  readonly fill: (slot: number, page: Uint8Array) => void;
  /** The page of this slot is in a spill file, and is not needed there any more. */
  readonly unspill: (slot: number) => void;
}

/** The pages in the page file, on the main thread. */
export class FiledPages {
  readonly #file: PageFile;
  readonly #slots: FiledSlots;
  /** For each block of the file the slot with this content. 0: there is none. Slots in `#unlisted` may be missing. */
  #slotAt: Int32Array;
  /** Slots that follow each other. A start has more urgent work than to list them. */
  #unlisted: { readonly first: number; readonly count: number }[] = [];
  #count = 0;
  #held: Held[];
  /** Blocks that only old versions need. */
  readonly #old = new Map<number, Held>();
  readonly #page = Buffer.alloc(pageBytes);
  #closed = false;

  /** @param release the checkpoint with the first pages is not needed any more */
  constructor(file: PageFile, slots: FiledSlots, release: () => void) {
    this.#file = file;
    this.#slots = slots;
    this.#slotAt = new Int32Array(Math.max(1024, Math.ceil((file.sizeBytes ?? 0) / pageBytes)));
    this.#held = [{ left: 0, release }];
    slots.words[fileWord.descriptor] = file.descriptor ?? -1;
    slots.words[fileWord.lost] = 0;
  }

  /** Slots whose content is in the file. */
  get count(): number {
    return this.#count;
  }

  /** See `PageFile`. */
  get isQuick(): boolean {
    return this.#file.isQuick?.() === true;
  }

  /** Some pages are not in memory. */
  get hasAbsent(): boolean {
    this.#listAll();
    return this.#absentFrom(1) > 0;
  }

  /** The content of a slot is in this block. */
  add(slot: number, block: number, checksum: number): void {
    const { table } = this.#slots;
    if (isSpilled(table.blockOf(slot))) this.#slots.unspill(slot);
    else this.#leave(slot);
    table.setBlock(slot, block, checksum);
    if (block >= this.#slotAt.length) this.#slotAt = longer(this.#slotAt, block);
    this.#slotAt[block] = slot;
    this.#count++;
  }

  /** The same for `count` new slots that follow each other. They have come with their places: see `PageMemory.takeRow`. */
  addNew(first: number, count: number): void {
    this.#unlisted.push({ first, count });
    this.#count += count;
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
    const { table } = this.#slots;
    let slotAt = this.#slotAt;
    for (let slot = first; slot < first + count; slot++) {
      const block = table.blockOf(slot);
      if (block <= 0) continue;
      if (block >= slotAt.length) slotAt = longer(slotAt, block);
      slotAt[block] = slot;
    }
    this.#slotAt = slotAt;
  }

  /** The slot is free: nobody needs its page any more. */
  forget(slot: number): void {
    this.#leave(slot);
    this.#slots.table.setBlock(slot, 0, 0);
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

  /** The page of a slot, for this turn. @throws LostPageError */
  read(slot: number): Uint8Array {
    const block = this.#slots.table.blockOf(slot);
    if (block <= 0 || this.#closed) throw new LostPageError();
    let read = 0;
    let cause: unknown;
    try {
      read = this.#file.readNow(this.#page, block * pageBytes);
    } catch (error) {
      cause = error;
    }
    if (read === pageBytes && this.#isRight(slot, this.#page)) return this.#page;
    const rescued = this.#rescue(slot);
    if (rescued !== undefined) return rescued;
    this.#lose(block, cause);
    throw new LostPageError();
  }

  /** The same for other servers: they can ask somebody else. Undefined: the page cannot be read. */
  peek(slot: number): Uint8Array | undefined {
    const block = this.#slots.table.blockOf(slot);
    if (block <= 0 || this.#closed) return undefined;
    try {
      const read = this.#file.readNow(this.#page, block * pageBytes);
      return read === pageBytes && this.#isRight(slot, this.#page) ? this.#page : undefined;
    } catch {
      return undefined;
    }
  }

  /** Gets a page that the disk has lost from another server. */
  #rescue(slot: number): Uint8Array | undefined {
    const page = this.#file.rescue?.(this.#slots.table.checksumOf(slot));
    return page?.length === pageBytes && this.#isRight(slot, page) ? page : undefined;
  }

  /**
   * Lets the page of a slot come into memory while the thread does other work, and up to `count` - 1 absent pages that lie behind it in
   * the file. When the disk has lost the page, `read` tells it.
   */
  async fetch(slot: number, count: number): Promise<void> {
    const block = this.#slots.table.blockOf(slot);
    if (block <= 0 || this.#closed || this.#slots.table.frameOf(slot) !== 0) return;
    this.#slotAt[block] = slot;
    await this.#readRun(block, Buffer.allocUnsafe(Math.min(count, longestRun) * pageBytes));
  }

  /** Reads absent pages in the order of the file, until none is absent, `hasCapacity` returns false, or the file is closed. */
  async readAhead(hasCapacity: () => boolean, pause: () => Promise<void>): Promise<void> {
    await this.listInSteps(pause);
    const buffer = Buffer.alloc(longestRun * pageBytes);
    for (let next = this.#absentFrom(1); next > 0; next = this.#absentFrom(next)) {
      if (this.#closed || !hasCapacity()) return;
      next = await this.#readRun(next, buffer);
      await pause();
    }
  }

  /** Nothing is read from the file any more. Absent pages are lost, the others are only in memory. */
  close(): void {
    if (this.#closed) return;
    this.#listAll();
    const { table } = this.#slots;
    for (const slot of this.#slotAt) {
      if (slot !== 0) table.setBlock(slot, table.frameOf(slot) === 0 ? -1 : 0, 0);
    }
    this.#count = 0;
    this.closeAtEnd();
  }

  /** The same when the server ends. The slots keep their places: changing millions of them would take more than a second. */
  closeAtEnd(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#unlisted = [];
    Atomics.store(this.#slots.words, fileWord.lost, 1);
    this.#file.close().catch(() => {});
    for (const { release } of this.#held.splice(0)) release();
  }

  /** The block of a slot does not count any more. */
  #leave(slot: number): void {
    const block = this.#slots.table.blockOf(slot);
    if (block <= 0) return;
    this.#slotAt[block] = 0;
    this.#count--;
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
      if (!this.#isAbsent(block)) continue;
      const slot = this.#slotAt[block] ?? 0;
      const from = (block - first) * pageBytes;
      const page = run.subarray(from, Math.min(from + pageBytes, read));
      const isRight = page.length === pageBytes && this.#isRight(slot, page);
      // The block may have got another page while the disk was read. Otherwise the page is damaged.
      const right = isRight ? page : this.#readAgain(slot);
      if (right !== undefined) this.#slots.fill(slot, right);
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
    return this.#file.checksum(page) === this.#slots.table.checksumOf(slot);
  }

  /** `cause`: why the disk has not read the page. */
  #lose(block: number, cause: unknown): void {
    if (this.#closed) return;
    this.close();
    this.#file.failed(block * pageBytes, cause);
  }

  #isAbsent(block: number): boolean {
    const slot = this.#slotAt[block] ?? 0;
    return slot !== 0 && this.#slots.table.frameOf(slot) === 0;
  }

  /** The first block from here on with an absent page. 0: there is none. */
  #absentFrom(first: number): number {
    for (let block = first; block < this.#slotAt.length; block++) {
      if (this.#isAbsent(block)) return block;
    }
    return 0;
  }

  #endOfRun(first: number, longest: number): number {
    let end = first + 1;
    for (let at = end; at < first + longest && at - end < longestGap; at++) {
      if (this.#isAbsent(at)) end = at + 1;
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
