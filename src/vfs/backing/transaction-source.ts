import { pageBytes } from '../../protocol/commands.ts';
import { fileWord, LostPageError } from './checkpoint-source.ts';
import type { LogAccess } from './log-file.ts';
import { LogRuns } from './log-runs.ts';
import type { ScratchFile } from './scratch-file.ts';
import type { SlotTable } from './slot-table.ts';
import {
  isSpilled,
  mostSpillFiles,
  spilledBlockOf,
  spillFileOf,
  spillPlace,
} from './spill-place.ts';

/** A spill file that the main thread can read. */
export interface SpillFile extends ScratchFile {
  /** Like `read`, while this thread does other things. */
  readLater(target: Uint8Array, offset: number): Promise<void>;
  /** Like `write`, while this thread does other things. */
  writeLater(source: Uint8Array, offset: number): Promise<boolean>;
  readonly checksum: (page: Uint8Array) => number;
  /** A page cannot be read. The server has to end: the log has the pages. */
  failed(cause: unknown): void;
}

/** A spill file with pages. It is closed when nobody needs one of them any more. */
export interface Spill {
  readonly file: SpillFile;
  readonly number: number;
  /** More pages can come. */
  isOpen: boolean;
  /** Slots whose pages are here, reads that go on, and one while the file is open for others. */
  uses: number;
}

/** The pages in spill files, on the main thread. */
export class SpilledPages {
  /** Undefined: all pages stay in memory. */
  createFile: (() => SpillFile) | undefined;
  /** For pages that a start leaves in the log. Undefined: it leaves none. */
  logAccess: LogAccess | undefined;
  readonly logRuns = new LogRuns();
  readonly #slots: SlotTable;
  /** See `fileWord`. */
  readonly #words: Int32Array;
  readonly #spills: (Spill | undefined)[] = new Array(mostSpillFiles).fill(undefined);
  readonly #page = Buffer.alloc(pageBytes);
  #count = 0;

  constructor(slots: SlotTable, words: Int32Array) {
    this.#slots = slots;
    this.#words = words;
  }

  /** Slots whose pages are in spill files. */
  get count(): number {
    return this.#count;
  }

  /** Makes a file for pages, or takes the one that is given. Call `close` when all of them are added, or none will come. Undefined: that is impossible. */
  open(given?: SpillFile): Spill | undefined {
    const number = this.#spills.indexOf(undefined);
    const file = number < 0 ? undefined : (given ?? this.createFile?.());
    if (file === undefined) return undefined;
    const spill: Spill = { file, number, isOpen: true, uses: 1 };
    this.#spills[number] = spill;
    Atomics.store(this.#words, fileWord.spills + number, file.descriptor);
    return spill;
  }

  /** May be called more than once. */
  close(spill: Spill): void {
    if (spill.isOpen) this.#release(spill);
    spill.isOpen = false;
  }

  /** The content of a slot is in this block. */
  add(slot: number, { number }: Spill, block: number, checksum: number): void {
    const spill = this.#spills[number];
    if (spill === undefined) return;
    this.#slots.setBlock(slot, spillPlace(number, block), checksum);
    spill.uses++;
    this.#count++;
  }

  /** The page of this slot is at another place from now on, or nowhere. */
  forget(slot: number): void {
    const spill = this.#spillOf(slot);
    this.#slots.setBlock(slot, 0, 0);
    this.#count--;
    if (spill !== undefined) this.#release(spill);
  }

  /** The page of a slot, until the next call. The thread waits for the disk. @throws LostPageError */
  read(slot: number): Uint8Array {
    const spill = this.#spillOf(slot);
    if (spill === undefined) throw new LostPageError();
    try {
      spill.file.read(this.#page, this.#offsetOf(slot));
      this.#check(slot, spill, this.#page);
    } catch (error) {
      spill.file.failed(error);
      throw new LostPageError();
    }
    return this.#page;
  }

  /** Reads the pages of these slots into `target`, in this order. Leaves the places of others as they are: those with slot 0. */
  async load(slots: readonly number[], target: Uint8Array): Promise<void> {
    const reads: Promise<void>[] = [];
    for (let at = 0; at < slots.length; at++) {
      if (slots[at] === 0) continue;
      const first = at;
      while (this.#follows(slots[at + 1] ?? 0, slots[at] ?? 0)) at++;
      const row = slots.slice(first, at + 1);
      reads.push(this.#readRow(row, target.subarray(first * pageBytes, (at + 1) * pageBytes)));
    }
    await Promise.all(reads);
  }

  /** Whether one read can bring both pages. */
  #follows(slot: number, before: number): boolean {
    return slot !== 0 && this.#slots.blockOf(slot) === this.#slots.blockOf(before) - 1;
  }

  async #readRow(slots: readonly number[], target: Uint8Array): Promise<void> {
    const [first = 0] = slots;
    const spill = this.#spillOf(first);
    if (spill === undefined) throw new LostPageError();
    // The file stays open until its pages are here.
    spill.uses++;
    const checksums = slots.map((slot) => this.#slots.checksumOf(slot));
    try {
      await spill.file.readLater(target, this.#offsetOf(first));
      for (const [at, checksum] of checksums.entries()) {
        const page = target.subarray(at * pageBytes, (at + 1) * pageBytes);
        if (spill.file.checksum(page) !== checksum)
          throw new Error('a page in a scratch file has changed');
      }
    } catch (error) {
      spill.file.failed(error);
      throw error;
    } finally {
      this.#release(spill);
    }
  }

  #check(slot: number, { file }: Spill, page: Uint8Array): void {
    if (file.checksum(page) === this.#slots.checksumOf(slot)) return;
    throw new Error('a page in a scratch file has changed');
  }

  #offsetOf(slot: number): number {
    return spilledBlockOf(this.#slots.blockOf(slot)) * pageBytes;
  }

  #spillOf(slot: number): Spill | undefined {
    const place = this.#slots.blockOf(slot);
    return isSpilled(place) ? this.#spills[spillFileOf(place)] : undefined;
  }

  #release(spill: Spill): void {
    spill.uses--;
    if (spill.uses > 0) return;
    this.#spills[spill.number] = undefined;
    Atomics.store(this.#words, fileWord.spills + spill.number, -1);
    spill.file.close();
  }
}
