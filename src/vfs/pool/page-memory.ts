import { pageBytes } from '../../protocol/commands.ts';
import type { PageRun } from '../../protocol/unencoded-part.ts';
import {
  AbsentPageError,
  FiledPages,
  fileWord,
  LostPageError,
  newFileWords,
  type PageFile,
} from '../backing/checkpoint-source.ts';
import { SlotTable } from '../backing/slot-table.ts';
import { isSpilled, spilledBlockOf } from '../backing/spill-place.ts';
import { type Spill, SpilledPages } from '../backing/transaction-source.ts';
import { Eviction } from './eviction.ts';
import { Frames, frameAt, framesPerSlab, placeOf, slabOf } from './frames.ts';
import type { SpillWriter } from './transaction-buffer.ts';

/** Pages that leave the memory together when it is full. */
const evictedTogether = 256;

/** Slabs of another thread that become a part of a page memory. */
export interface Adoption {
  /**
   * A slot for a page of the other thread. It has counted the frames over its slabs, from 1 on. A negative number is a place in its spill file,
   * where the page has this checksum.
   */
  take(frame: number, checksum: number): number;
  /** Call it once at the end: all frames that were not taken are free. */
  end(): void;
}

/**
 * The pages of all databases. Each has a slot, which has a number from 1 on. Only the main thread takes and gives slots.
 *
 * A page that is also in the page file or in a spill file may leave the memory when there are more than `mostFrames`. Others stay.
 */
export class PageMemory {
  /** The memory is full with so many pages. */
  mostFrames = Number.POSITIVE_INFINITY;
  /**
   * Whether another thread runs a statement. Such a thread may not know the frames into which pages have come since the statement began. It
   * reads them from the page file, so the file must stay open.
   */
  isReadElsewhere: () => boolean = () => false;
  /** How often this thread has waited for a page from the file. */
  readsFromFile = 0;
  /** See `fileWord`. */
  readonly fileWords = newFileWords();
  readonly #frames = new Frames();
  readonly #slots = new SlotTable();
  readonly #eviction = new Eviction(this.#frames, this.#slots);
  /** On the main thread: the pages of large transactions. */
  readonly spilled = new SpilledPages(this.#slots, this.fileWords);
  /** On an SQL thread: takes pages when the memory is full. */
  spillWriter: SpillWriter | undefined;
  #filed: FiledPages | undefined;
  #live = 0;

  /** So many pages of one large transaction are in memory, if there are spill files: a sixteenth of all, but at least 4 MiB. */
  get transactionFrames(): number {
    return Math.max(1024, Math.floor(this.mostFrames / 16));
  }

  /** Slots in use. */
  get livePages(): number {
    return this.#live;
  }

  /** Pages in use that are only in memory. */
  get unfiledPages(): number {
    return this.#live - (this.#filed?.count ?? 0) - this.spilled.count;
  }

  /** Pages in use that are in memory. */
  get presentPages(): number {
    return this.#frames.count - this.#frames.freeCount;
  }

  /** Memory of all slabs, with their free frames. */
  get reservedBytes(): number {
    return this.#frames.count * 4096;
  }

  /** See `Frames.onGivenBack`. */
  set onGivenBack(listener: (memory: SharedArrayBuffer) => void) {
    this.#frames.onGivenBack = listener;
  }

  /** For `SharedPages.follow`. */
  get frames(): Pick<Frames, 'addSpares' | 'changeCount' | 'changesSince' | 'takeSpares'> {
    return this.#frames;
  }

  /** For `SharedPages.follow`. */
  get slots(): Pick<SlotTable, 'groups'> {
    return this.#slots;
  }

  /** Takes pages out of the memory. */
  get eviction(): Pick<Eviction, 'evictOne' | 'readers'> {
    return this.#eviction;
  }

  /** The page file. Undefined: all pages are in memory. */
  get filed(): FiledPages | undefined {
    return this.#filed;
  }

  /** Pages can be in this file from now on. Before, `closeFile` must have been called for another one. */
  openFile(file: PageFile, release: () => void): FiledPages {
    const fill = (slot: number, page: Uint8Array): void => void this.#fill(slot, page);
    this.#filed = new FiledPages(
      file,
      {
        table: this.#slots,
        words: this.fileWords,
        fill,
        unspill: (slot) => this.spilled.forget(slot),
      },
      release,
    );
    return this.#filed;
  }

  /** Pages that are only in the file are lost. */
  closeFile(): void {
    this.#filed?.close();
    this.#filed = undefined;
    this.#frames.dropSpares();
  }

  /** An SQL thread could not read the page of this slot from the file. Tells it to try again, or that the page is lost. */
  tryAgain(slot: number): void {
    try {
      // A page that came from another server is in memory then, where the thread finds it.
      if (this.#mayEvict()) this.page(slot);
    } catch (error) {
      if (!(error instanceof LostPageError)) throw error;
    }
    Atomics.add(this.fileWords, fileWord.answers, 1);
    Atomics.notify(this.fileWords, fileWord.answers);
  }

  /** Lets up to `count` pages leave the memory if there are too many. Returns false when nothing is left to do. */
  evictSurplus(count = evictedTogether): boolean {
    const surplus = this.presentPages - this.mostFrames;
    this.#frames.keepsSpares = surplus > 0 && this.#mayEvict();
    if (surplus <= 0 || !this.#mayEvict()) return false;
    this.#eviction.evict(Math.min(surplus, count));
    return true;
  }

  /** A slot with any content. */
  take(): number {
    this.#live++;
    const slot = this.#slots.take();
    this.#slots.setFrame(slot, this.#frameFor(slot));
    return slot;
  }

  /** The first of `count` slots that follow each other, for pages on the disk. @param places see `SlotTable.takeRow` */
  takeRow(count: number, places?: Uint32Array): number {
    this.#live += count;
    return this.#slots.takeRow(count, places);
  }

  /** The first of `count` slots that follow each other, for pages in a spill file from `block` on. */
  takeSpilled(spill: Spill, block: number, count: number, checksum: number): number {
    const first = this.takeRow(count);
    for (let at = 0; at < count; at++) this.spilled.add(first + at, spill, block + at, checksum);
    return first;
  }

  /** Takes a slot back. No version may name it any more. */
  give(slot: number): void {
    const frame = this.#slots.frameOf(slot);
    if (frame !== 0) {
      this.#slots.setFrame(slot, 0);
      this.#frames.give(frame);
    }
    this.#leavePlace(slot);
    this.#live--;
    this.#slots.give(slot);
  }

  /** The page of this slot is not on the disk any more. */
  #leavePlace(slot: number): void {
    const place = this.#slots.blockOf(slot);
    if (place === 0) return;
    if (isSpilled(place) && this.spillWriter === undefined) this.spilled.forget(slot);
    else if (this.#filed === undefined || isSpilled(place)) this.#slots.setBlock(slot, 0, 0);
    else this.#filed.forget(slot);
  }

  /** The 4096 bytes of a slot, for somebody who writes all of them before anything else happens. */
  renewed(slot: number): Uint8Array {
    if (this.#slots.blockOf(slot) !== 0) this.#leavePlace(slot);
    let frame = this.#slots.frameOf(slot);
    if (frame === 0) {
      frame = this.#frameFor(slot);
      this.#slots.setFrame(slot, frame);
    }
    return this.#frames.page(frame);
  }

  /** Brings these pages into memory, where they stay. Only for the thread that has written them. */
  gather(slots: Iterable<number>): void {
    for (const slot of slots) {
      if (this.#slots.frameOf(slot) !== 0) continue;
      const content = this.page(slot);
      // Not `#frameFor`: it could take another one of these pages out of the memory.
      const frame = this.#frames.take(slot);
      this.#frames.page(frame).set(content);
      this.#slots.setFrame(slot, frame);
      this.#leavePlace(slot);
    }
  }

  /** Whether another page can be written. Only an SQL thread may have no room: when its disk is full. */
  hasCapacityForPage(): boolean {
    return !this.#isFull() || this.spillWriter?.file === undefined || this.#spill();
  }

  /**
   * The 4096 bytes of a slot. When you ask for another page, they may change.
   * @param mayWait whether the thread reads an absent page now, and waits for the disk. Otherwise an AbsentPageError is thrown, unless the
   * disk is quick
   * @throws LostPageError
   */
  page(slot: number, mayWait = true): Uint8Array {
    const frame = this.#slots.frameOf(slot);
    if (frame !== 0) return this.#frames.page(frame);
    const isFiled = this.#slots.blockOf(slot) > 0;
    if (!mayWait && isFiled && this.#filed?.isQuick === false) throw new AbsentPageError(slot);
    return this.#bring(slot);
  }

  /** See `FiledPages.fetch`. */
  async fetch(slot: number, count: number): Promise<void> {
    await this.#filed?.fetch(slot, count);
  }

  /** The same as `page` for somebody who reads whole databases: an absent page does not come into memory for it. */
  glimpse(slot: number): Uint8Array {
    const frame = this.#slots.frameOf(slot);
    return frame === 0 ? this.#read(slot) : this.#frames.page(frame);
  }

  /** The same for another server. Undefined: this one has lost the page. */
  peek(slot: number): Uint8Array | undefined {
    const frame = this.#slots.frameOf(slot);
    if (frame !== 0) return this.#frames.page(frame);
    return isSpilled(this.#slots.blockOf(slot)) ? this.#read(slot) : this.#filed?.peek(slot);
  }

  /** Where the pages of these slots are. They must be only in memory: then they stay there. */
  runsOf(slots: readonly number[]): PageRun[] {
    return this.#frames.runsOf(slots.map((slot) => this.#slots.frameOf(slot)));
  }

  /** The page stays in memory while its slot is in use, until it is stored somewhere else. */
  isOnlyInMemory(slot: number): boolean {
    return this.#slots.frameOf(slot) !== 0 && this.#slots.blockOf(slot) === 0;
  }

  /** The page is in a spill file, and may not be in memory. */
  isSpilled(slot: number): boolean {
    return isSpilled(this.#slots.blockOf(slot));
  }

  /**
   * Copies the pages of these slots to `target`, one behind the other. Slot 0 stands for zeros. Undefined: it is done. Otherwise others can use
   * the thread while pages are read from a spill file.
   */
  copyTo(target: Uint8Array, slots: readonly number[]): Promise<void> | undefined {
    let isComplete = true;
    const away = slots.map((slot, at) => {
      const isAway = this.#slots.frameOf(slot) === 0 && this.isSpilled(slot);
      if (isAway) isComplete = false;
      else if (slot !== 0) target.set(this.glimpse(slot), at * pageBytes);
      else target.fill(0, at * pageBytes, (at + 1) * pageBytes);
      return isAway ? slot : 0;
    });
    return isComplete ? undefined : this.spilled.load(away, target);
  }

  /** The page of a slot is in this block of a spill file now, and leaves the memory. Nobody may read it at present. */
  moveTo(spill: Spill, slot: number, block: number, checksum: number): void {
    const frame = this.#slots.frameOf(slot);
    if (frame === 0 || this.isSpilled(slot)) return;
    this.spilled.add(slot, spill, block, checksum);
    this.#slots.setFrame(slot, 0);
    this.#frames.give(frame);
  }

  /** The frame of a page, or its negative place in a spill file, with the checksum. */
  placeOf(slot: number): readonly [place: number, checksum: number] {
    const frame = this.#slots.frameOf(slot);
    return frame === 0 ? [this.#slots.blockOf(slot), this.#slots.checksumOf(slot)] : [frame, 0];
  }

  /** The version of its database with which a slot in use has come. */
  birthOf(slot: number): number {
    return this.#slots.birthOf(slot);
  }

  setBirth(slot: number, version: number): void {
    this.#slots.setBirth(slot, version);
  }

  /** The same for `count` slots that follow each other. */
  setBirths(first: number, count: number, version: number): void {
    this.#slots.setBirths(first, count, version);
  }

  /** Gives all slabs away, in their order, and begins anew. */
  handOver(): (SharedArrayBuffer | undefined)[] {
    this.#slots.clear();
    this.#live = 0;
    return this.#frames.handOver();
  }

  /** Takes over slabs that another thread has filled, and its spill file. */
  adopt(slabs: readonly (SharedArrayBuffer | undefined)[], spill?: Spill): Adoption {
    const frames = this.#frames;
    const indexes = slabs.map((slab) => (slab === undefined ? undefined : frames.adopt(slab)));
    const taken = new Uint8Array(slabs.length * framesPerSlab + 1);
    const here = (frame: number): number => frameAt(indexes[slabOf(frame)] ?? 0, placeOf(frame));
    return {
      take: (frame, checksum) => {
        this.#live++;
        const slot = this.#slots.take();
        if (spill !== undefined && isSpilled(frame)) {
          this.spilled.add(slot, spill, spilledBlockOf(frame), checksum);
          return slot;
        }
        taken[frame] = 1;
        frames.claim(here(frame), slot);
        this.#slots.setFrame(slot, here(frame));
        return slot;
      },
      end: () => {
        if (spill !== undefined) this.spilled.close(spill);
        // As many as have come: so their memory serves the next ones, and V8 has nothing to free.
        this.evictSurplus(slabs.length * framesPerSlab);
        for (let frame = slabs.length * framesPerSlab; frame > 0; frame--) {
          if (taken[frame] === 0 && indexes[slabOf(frame)] !== undefined) frames.give(here(frame));
        }
      },
    };
  }

  /** Some pages are on the disk, and need no memory. */
  #mayEvict(): boolean {
    return this.#filed !== undefined || this.spilled.count > 0;
  }

  #isFull(): boolean {
    const { count, freeCount } = this.#frames;
    return freeCount === 0 && count >= this.mostFrames;
  }

  #spill(): boolean {
    return this.spillWriter?.spill(this.#frames, this.#slots) === true;
  }

  #bring(slot: number): Uint8Array {
    // An SQL thread keeps its memory for pages that it writes.
    if (this.spillWriter !== undefined) return this.#read(slot);
    this.readsFromFile++;
    return this.#fill(slot, this.#read(slot));
  }

  /** Reads an absent page from the disk. */
  #read(slot: number): Uint8Array {
    const place = this.#slots.blockOf(slot);
    if (isSpilled(place)) return this.spillWriter?.read(place) ?? this.spilled.read(slot);
    if (this.#filed === undefined) throw new RangeError(`slot ${slot} has no page`);
    return this.#filed.read(slot);
  }

  #fill(slot: number, page: Uint8Array): Uint8Array {
    const frame = this.#frameFor(slot);
    const content = this.#frames.page(frame);
    content.set(page);
    this.#slots.setFrame(slot, frame);
    return content;
  }

  #frameFor(slot: number): number {
    if (this.#isFull()) {
      if (this.spillWriter !== undefined) this.#spill();
      else if (this.#mayEvict()) this.#eviction.evict(evictedTogether);
    }
    return this.#frames.take(slot);
  }
}
