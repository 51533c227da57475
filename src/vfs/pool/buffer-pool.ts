import type { PageRun } from '../../pages/page-slice.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { CheckpointSource, type PageFile } from '../backing/checkpoint-source.ts';
import type { LogAccess } from '../backing/log-file.ts';
import { LostPageError, PageFault, type PageSource, PageSources } from '../backing/page-source.ts';
import { noSource } from '../backing/slot-table.ts';
import { type Spill, type SpillFile, TransactionSource } from '../backing/transaction-source.ts';
import { Eviction } from './eviction.ts';
import { Frames, frameAt, framesPerSlab, type OnGivenBack, placeOf, slabOf } from './frames.ts';
import { PageMemory } from './page-memory.ts';
import type { WrittenPlaces } from './transaction-buffer.ts';

/** Pages that leave the memory together when it is full. */
const evictedTogether = 256;

/** The disk and the process around a `BufferPool`. */
export interface BufferPoolDependencies {
  /** Absent: the pages of large transactions stay in memory. */
  readonly createSpillFile?: () => SpillFile;
  /** For pages that a start leaves in the log. Absent: it leaves none. */
  readonly logAccess?: LogAccess;
  readonly onGivenBack?: OnGivenBack | undefined;
}

/** Slabs of an SQL thread that become a part of the pool. */
export interface Adoption {
  /** A slot for the page at this index of `places`. */
  take(places: WrittenPlaces, at: number): number;
  /** Call it once at the end: all frames that were not taken are free. */
  end(): void;
}

/**
 * The pages of all databases. Only the main thread takes and gives slots. A page that has a `PageSource` may leave the memory when there are
 * more than `mostFrames`. Others stay.
 */
export class BufferPool extends PageMemory {
  /**
   * Whether another thread runs a statement. Such a thread may not know the frames into which pages have come since the statement began. It
   * reads them from the checkpoint, so the file must stay open.
   */
  isReadElsewhere: () => boolean = () => false;
  readonly deps: BufferPoolDependencies;
  readonly sources = new PageSources(this.slots);
  readonly eviction = new Eviction(this.frames, this.slots);
  #checkpoint: CheckpointSource | undefined;

  constructor(deps: BufferPoolDependencies = {}) {
    super(new Frames(deps.onGivenBack));
    this.deps = deps;
  }

  /** Slots in use. */
  get livePages(): number {
    return this.slots.count;
  }

  /** Pages in use that are only in memory. */
  get dirtyPages(): number {
    return this.slots.count - this.sources.pageCount;
  }

  /** Pages in use that are in memory. */
  get residentPages(): number {
    return this.frames.count - this.frames.freeCount;
  }

  /** Memory of all slabs, with their free frames. */
  get reservedBytes(): number {
    return this.frames.count * pageBytes;
  }

  /** Undefined: the checkpoint is not open, and no page needs it. */
  get checkpoint(): CheckpointSource | undefined {
    return this.#checkpoint;
  }

  /** Pages can be in this file from now on. Before, `closeCheckpoint` must have been called for another one. */
  openCheckpoint(file: PageFile, release: () => void): CheckpointSource {
    const fill = (slot: number, page: Uint8Array): void => void this.newFrame(slot, page);
    this.#checkpoint = new CheckpointSource(file, { sources: this.sources, fill }, release);
    return this.#checkpoint;
  }

  /** Pages that are only in the checkpoint are lost. */
  closeCheckpoint(): void {
    this.#checkpoint?.close();
    this.#checkpoint = undefined;
    this.frames.dropSpares();
  }

  /** Makes a spill file. Close it when all pages are added, or none will come. Undefined: that is impossible. */
  openSpill(): Spill | undefined {
    const id = this.sources.freeId();
    const { createSpillFile } = this.deps;
    if (id === undefined || createSpillFile === undefined) return undefined;
    return new TransactionSource(this.sources, id, createSpillFile());
  }

  /** An SQL thread could not read the page of this slot from its source. Tells it to try again, or that the page is lost. */
  tryAgain(slot: number): void {
    try {
      // A page that came from another server is in memory then, where the thread finds it.
      this.page(slot);
    } catch (error) {
      if (!(error instanceof LostPageError)) throw error;
    }
    const { answers } = this.sources.shared;
    Atomics.add(answers, 0, 1);
    Atomics.notify(answers, 0);
  }

  /** Lets up to `count` pages leave the memory if there are too many. Returns false when nothing is left to do. */
  evictSurplus(count = evictedTogether): boolean {
    const surplus = this.residentPages - this.mostFrames;
    const evicts = surplus > 0 && this.#mayEvict();
    this.frames.keepsSpares = evicts;
    if (evicts) this.eviction.evict(Math.min(surplus, count));
    return evicts;
  }

  /** The main thread refuses no page: see `PageStore.capacity`. */
  hasCapacityForPage(): boolean {
    return true;
  }

  /** @param mayWait whether the thread waits for a non-resident page. Otherwise a PageFault is thrown, unless the source is quick */
  page(slot: number, mayWait = true): Uint8Array {
    const frame = this.slots.frameOf(slot);
    if (frame !== 0) return this.frames.page(frame);
    const source = this.#sourceOf(slot);
    if (!mayWait && !source.isQuick) throw new PageFault(slot);
    this.readsFromFile++;
    return this.frames.page(this.newFrame(slot, source.read(slot)));
  }

  /** Resolves a PageFault: see `CheckpointSource.fetch`. */
  async fetch(slot: number, count: number): Promise<void> {
    await this.#checkpoint?.fetch(slot, count);
  }

  /** The same as `page` for somebody who reads whole databases: a non-resident page does not come into memory. */
  readUncached(slot: number): Uint8Array {
    const frame = this.slots.frameOf(slot);
    return frame === 0 ? this.#sourceOf(slot).read(slot) : this.frames.page(frame);
  }

  /** The same for somebody who can do without the page. Undefined: this server has lost it. */
  tryRead(slot: number): Uint8Array | undefined {
    const frame = this.slots.frameOf(slot);
    return frame === 0 ? this.sources.of(slot)?.tryRead(slot) : this.frames.page(frame);
  }

  /** The page stays in memory while its slot is in use, until it gets a source. */
  isOnlyInMemory(slot: number): boolean {
    return this.slots.frameOf(slot) !== 0 && this.slots.sourceOf(slot) === noSource;
  }

  share(slots: readonly number[], buffer: () => SharedArrayBuffer): PageRun[] | Promise<PageRun[]> {
    if (slots.every((slot) => this.isOnlyInMemory(slot))) return this.runsOf(slots);
    const memory = buffer();
    const runs = [{ memory, start: 0, count: slots.length }];
    return this.copyTo(new Uint8Array(memory), slots)?.then(() => runs) ?? runs;
  }

  /**
   * Copies the pages of these slots to `target`, one behind the other. Slot 0 stands for zeros. Undefined: it is done. Otherwise others can use
   * the thread while pages are read.
   */
  copyTo(target: Uint8Array, slots: readonly number[]): Promise<unknown> | undefined {
    const reads: Promise<void>[] = [];
    for (let at = 0; at < slots.length; at++) {
      const slot = slots[at] ?? 0;
      const frame = this.slots.frameOf(slot);
      if (frame !== 0) target.set(this.frames.page(frame), at * pageBytes);
      else if (slot === 0) target.fill(0, at * pageBytes, (at + 1) * pageBytes);
      else {
        const first = at;
        while (this.#isReadAfter(slots[at + 1] ?? 0, slots[at] ?? 0)) at++;
        const bytes = target.subarray(first * pageBytes, (at + 1) * pageBytes);
        const read = this.#sourceOf(slot).copy(slots.slice(first, at + 1), bytes);
        if (read !== undefined) reads.push(read);
      }
    }
    return reads.length === 0 ? undefined : Promise.all(reads);
  }

  /** The page of a slot is in this block of a spill file now, and leaves the memory. Nobody may read it at present. */
  moveTo(spill: Spill, slot: number, block: number, checksum: number): void {
    if (!this.isOnlyInMemory(slot)) return;
    spill.add(slot, block, checksum);
    this.freeFrame(slot);
  }

  /** Takes over slabs that an SQL thread has filled, and its spill file. */
  adopt(slabs: readonly (SharedArrayBuffer | undefined)[], spill?: Spill): Adoption {
    const { frames, slots } = this;
    const indexes = slabs.map((slab) => (slab === undefined ? undefined : frames.adopt(slab)));
    const taken = new Uint8Array(slabs.length * framesPerSlab + 1);
    const here = (frame: number): number => frameAt(indexes[slabOf(frame)] ?? 0, placeOf(frame));
    return {
      take: (places, at) => {
        const slot = slots.take();
        const frame = places.frames[at] ?? 0;
        if (frame === 0) {
          spill?.add(slot, places.spilled?.[2 * at] ?? 0, places.spilled?.[2 * at + 1]);
          return slot;
        }
        taken[frame] = 1;
        frames.claim(here(frame), slot);
        slots.setFrame(slot, here(frame));
        return slot;
      },
      end: () => {
        spill?.close();
        // As many as have come: so their memory serves the next ones, and V8 has nothing to free.
        this.evictSurplus(slabs.length * framesPerSlab);
        for (let frame = slabs.length * framesPerSlab; frame > 0; frame--) {
          if (taken[frame] === 0 && indexes[slabOf(frame)] !== undefined) frames.give(here(frame));
        }
      },
    };
  }

  protected forgetPlace(slot: number): void {
    this.sources.forget(slot);
  }

  protected freeSome(): void {
    if (this.#mayEvict()) this.eviction.evict(evictedTogether);
  }

  /** Some pages are on the disk, and need no memory. */
  #mayEvict(): boolean {
    return this.#checkpoint !== undefined || this.sources.pageCount > 0;
  }

  #sourceOf(slot: number): PageSource {
    const source = this.sources.of(slot);
    if (source === undefined) throw new LostPageError();
    return source;
  }

  /** Whether one read can bring both pages, and has to. */
  #isReadAfter(slot: number, before: number): boolean {
    const { slots } = this;
    const isSameSource = slots.sourceOf(slot) === slots.sourceOf(before);
    const follows = slots.blockOf(slot) === slots.blockOf(before) + 1;
    return isSameSource && follows && slots.frameOf(slot) === 0;
  }
}
