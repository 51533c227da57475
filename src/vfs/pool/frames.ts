import { assert } from '../../base/assert.ts';
import type { PageRun } from '../../pages/page-slice.ts';
import { pageBytes } from '../../protocol/commands.ts';

/*
 * A frame is memory for one page. All threads share the frames. They lie in slabs of 1 MiB; a frame has a number from 1 on. Only the
 * main thread takes and gives frames.
 */

const slabBits = 8;
export const framesPerSlab = 2 ** slabBits;

/** Free frames below which no memory is given back: 16 MiB. */
const keptFreeFrames = 16 * framesPerSlab;

/** Slabs without a page that are kept for new ones: 128 MiB. */
const mostSpares = 128;

/** The pages of a slab come first in its memory, then their slots, then their marks. */
const slotsAt = framesPerSlab * pageBytes;
const usedAt = slotsAt + framesPerSlab * Int32Array.BYTES_PER_ELEMENT;
const memoryBytes = usedAt + framesPerSlab;

/** A slab as other threads need it. Undefined: the slab was given back. */
export interface SlabChange {
  readonly index: number;
  readonly slab: SharedArrayBuffer | undefined;
}

/** A slab as one thread sees it. */
export class Slab {
  readonly memory: SharedArrayBuffer;
  /** For each frame the slot whose page it holds. 0: the frame is free. */
  readonly slots: Int32Array;
  /** 1: somebody has used the page since `Eviction` has looked at it. */
  readonly used: Uint8Array;
  /** For `Frames`: the places without a page. The first `freeCount` count. */
  readonly freePlaces = new Uint8Array(framesPerSlab);
  freeCount = 0;
  /** Views of the memory. They are made when they are needed. */
  readonly #pages: (Uint8Array | undefined)[] = new Array(framesPerSlab);

  constructor(memory = new SharedArrayBuffer(memoryBytes)) {
    this.memory = memory;
    this.slots = new Int32Array(memory, slotsAt, framesPerSlab);
    this.used = new Uint8Array(memory, usedAt, framesPerSlab);
  }

  /** The 4096 bytes of a frame. */
  page(place: number): Uint8Array {
    this.used[place] = 1;
    return this.#pages[place] ?? this.#view(place);
  }

  #view(place: number): Uint8Array {
    const page = new Uint8Array(this.memory, place * pageBytes, pageBytes);
    this.#pages[place] = page;
    return page;
  }
}

export function slabOf(frame: number): number {
  return (frame - 1) >>> slabBits;
}

export function placeOf(frame: number): number {
  return (frame - 1) & (framesPerSlab - 1);
}

/** The frame at this place of a slab. */
export function frameAt(slab: number, place: number): number {
  return slab * framesPerSlab + place + 1;
}

/** Called with the memory of each slab that is given back. V8 frees it when no thread has a slab in it any more. */
export type OnGivenBack = (memory: SharedArrayBuffer) => void;

/** All frames, on the main thread. A slab without a page is given back when many other frames are free. */
export class Frames {
  readonly #onGivenBack: OnGivenBack | undefined;
  readonly slabs: (Slab | undefined)[] = [];
  /**
   * Memory of slabs that were given back, for new ones. V8 would free it only when each thread that has seen it has collected its garbage,
   * which may take minutes.
   */
  readonly #spares: SharedArrayBuffer[] = [];
  /** Whether memory is kept for new slabs. */
  keepsSpares = false;
  /** The number of the last change of each slab. */
  readonly #changedAt: number[] = [];
  #changes = 0;
  readonly #freeIndexes: number[] = [];
  /** The slabs with free frames. Frames come from the last one. */
  readonly #withFree: number[] = [];
  #freeCount = 0;
  #slabCount = 0;

  constructor(onGivenBack?: OnGivenBack) {
    this.#onGivenBack = onGivenBack;
  }

  /** Frames that were taken, and free ones. */
  get count(): number {
    return this.#slabCount * framesPerSlab;
  }

  get freeCount(): number {
    return this.#freeCount;
  }

  /** Changes of slabs so far. */
  get changeCount(): number {
    return this.#changes;
  }

  /** The slabs that have changed since there were this many changes, for another thread. */
  changesSince(changeCount: number): SlabChange[] {
    const changes: SlabChange[] = [];
    if (changeCount === this.#changes) return changes;
    for (const [index, slab] of this.slabs.entries()) {
      if ((this.#changedAt[index] ?? 0) > changeCount) changes.push({ index, slab: slab?.memory });
    }
    return changes;
  }

  /** A frame with any content, for the page of this slot. */
  take(slot: number): number {
    const index = this.#withFree.at(-1) ?? this.#carve();
    const slab = this.slabs[index];
    assert(slab !== undefined && slab.freeCount > 0, 'the slab has a free frame');
    const place = slab.freePlaces[--slab.freeCount] ?? 0;
    this.#freeCount--;
    if (slab.freeCount === 0) this.#withFree.pop();
    slab.slots[place] = slot;
    return frameAt(index, place);
  }

  /** The frame holds the page of this slot. */
  claim(frame: number, slot: number): void {
    const slab = this.slabs[slabOf(frame)];
    if (slab !== undefined) slab.slots[placeOf(frame)] = slot;
  }

  /** No thread reads the frame any more. */
  give(frame: number): void {
    const index = slabOf(frame);
    const slab = this.slabs[index];
    assert(slab !== undefined, 'a frame that was taken has a slab');
    const place = placeOf(frame);
    slab.slots[place] = 0;
    if (slab.freeCount === 0) this.#withFree.push(index);
    slab.freePlaces[slab.freeCount++] = place;
    this.#freeCount++;
    const isEmpty = slab.freeCount === framesPerSlab;
    if (isEmpty && this.#freeCount > keptFreeFrames + framesPerSlab) this.#drop(index);
  }

  /** Where the pages of these frames are, in this order. */
  runsOf(frames: readonly number[]): PageRun[] {
    const runs: { memory: SharedArrayBuffer; start: number; count: number }[] = [];
    let before = 0;
    for (const frame of frames) {
      const run = runs.at(-1);
      const memory = this.slabs[slabOf(frame)]?.memory;
      if (memory === undefined) throw new RangeError(`there is no frame ${frame}`);
      if (run?.memory === memory && frame === before + 1) run.count++;
      else runs.push({ memory, start: placeOf(frame) * pageBytes, count: 1 });
      before = frame;
    }
    return runs;
  }

  page(frame: number): Uint8Array {
    const slab = this.slabs[slabOf(frame)];
    if (slab === undefined) throw new RangeError(`there is no frame ${frame}`);
    return slab.page(placeOf(frame));
  }

  /** Takes memory for `count` slabs at most, for another thread. */
  takeSpares(count: number): SharedArrayBuffer[] {
    return this.#spares.splice(0, count);
  }

  /** Gives the memory back that is kept for new slabs. */
  dropSpares(): void {
    this.keepsSpares = false;
    for (const memory of this.#spares.splice(0)) this.#onGivenBack?.(memory);
  }

  /** Takes memory for new slabs. */
  addSpares(spares: readonly SharedArrayBuffer[]): void {
    this.#spares.push(...spares);
  }

  /** Gives all slabs away, in their order, and begins anew. */
  handOver(): (SharedArrayBuffer | undefined)[] {
    const slabs = this.slabs.splice(0).map((slab) => slab?.memory);
    this.#changedAt.length = 0;
    this.#withFree.length = 0;
    this.#freeIndexes.length = 0;
    this.#freeCount = 0;
    this.#slabCount = 0;
    return slabs;
  }

  /** Takes a slab over that another thread has filled. Returns its index. */
  adopt(memory: SharedArrayBuffer): number {
    const slab = new Slab(memory);
    // The other thread had slots of its own.
    slab.slots.fill(0);
    return this.#add(slab);
  }

  /** Makes a slab. Returns its index. */
  #carve(): number {
    const spare = this.#spares.pop();
    const index = spare === undefined ? this.#add(new Slab()) : this.adopt(spare);
    const slab = this.slabs[index];
    assert(slab !== undefined, 'the slab was added');
    for (let place = 0; place < framesPerSlab; place++) slab.freePlaces[place] = ~place;
    slab.freeCount = framesPerSlab;
    this.#freeCount += framesPerSlab;
    this.#withFree.push(index);
    return index;
  }

  #add(slab: Slab): number {
    const index = this.#freeIndexes.pop() ?? this.slabs.length;
    this.#slabCount++;
    this.#change(index, slab);
    return index;
  }

  #change(index: number, slab: Slab | undefined): void {
    this.slabs[index] = slab;
    this.#changedAt[index] = ++this.#changes;
  }

  #drop(index: number): void {
    const slab = this.slabs[index];
    const isKept = this.keepsSpares && this.#spares.length < mostSpares;
    if (slab !== undefined && isKept) this.#spares.push(slab.memory);
    else if (slab !== undefined) this.#onGivenBack?.(slab.memory);
    this.#slabCount--;
    this.#freeCount -= framesPerSlab;
    this.#withFree.splice(this.#withFree.lastIndexOf(index), 1);
    this.#freeIndexes.push(index);
    this.#change(index, undefined);
  }
}
