import { assert } from '../../base/assert.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type { PageRun } from '../checkpoint/page-slice.ts';

/*
 * A frame is the memory for one page. Frames are numbered from 1, grouped into slabs of 1 MiB, and
 * shared by all threads. Only the main thread allocates and frees them.
 */

const slabBits = 8;
export const framesPerSlab = 2 ** slabBits;

/**
 * An empty slab (a 1 MiB block of page frames) is only released if more than this many other
 * frames, 16 MiB in total, are free.
 */
const keptFreeFrames = 16 * framesPerSlab;

/** The maximum number of empty slabs kept for reuse. At 1 MiB per slab, this is 128 MiB. */
const maxSpares = 128;

/**
 * The layout of a slab's memory: first the contents of all its pages, then the slot number of each
 * page, and then one "recently used" flag per page.
 */
const slotsAt = framesPerSlab * pageBytes;
const usedAt = slotsAt + framesPerSlab * Int32Array.BYTES_PER_ELEMENT;
const memoryBytes = usedAt + framesPerSlab;

/**
 * Tells another thread that the slab (a block of page frames) at `index` has been allocated or
 * released. `slab` is its memory, or undefined if it was released.
 */
export interface SlabChange {
  readonly index: number;
  readonly slab: SharedArrayBuffer | undefined;
}

/**
 * One thread's view of a slab, which is a 1 MiB block of shared memory that is divided into page
 * frames.
 */
export class Slab {
  readonly memory: SharedArrayBuffer;
  /** The slot whose page each frame holds, or 0 if the frame is free. */
  readonly slots: Int32Array;
  /**
   * The reference bit of each frame, which is 1 if the page has been used since `Eviction` last
   * scanned it.
   */
  readonly used: Uint8Array;
  /**
   * A stack of the positions of this slab's free frames, managed by `Frames`. Only the first
   * `freeCount` elements are valid.
   */
  readonly freePositions = new Uint8Array(framesPerSlab);
  freeCount = 0;

  constructor(memory = new SharedArrayBuffer(memoryBytes)) {
    this.memory = memory;
    this.slots = new Int32Array(memory, slotsAt, framesPerSlab);
    this.used = new Uint8Array(memory, usedAt, framesPerSlab);
  }

  /** Returns the 4096 bytes of a frame, and marks it as used. */
  page(position: number): Uint8Array {
    this.used[position] = 1;
    // A new view costs less than the cache misses of fetching a stored one.
    return new Uint8Array(this.memory, position * pageBytes, pageBytes);
  }
}

export function slabOf(frame: number): number {
  return (frame - 1) >>> slabBits;
}

export function positionInSlab(frame: number): number {
  return (frame - 1) & (framesPerSlab - 1);
}

/** Returns the number of the frame at a given position in a slab. */
export function frameAt(slab: number, position: number): number {
  return slab * framesPerSlab + position + 1;
}

/**
 * Called with the memory of each released slab. V8 frees that memory once no thread refers to it
 * anymore.
 */
export type OnGivenBack = (memory: SharedArrayBuffer) => void;

/**
 * Allocates page frames, each of which holds one page. Memory is obtained in 1 MiB blocks called
 * slabs. An empty slab is released when many other frames are free.
 */
export class Frames {
  readonly #onGivenBack: OnGivenBack | undefined;
  readonly slabs: (Slab | undefined)[] = [];
  /**
   * The memory of released slabs, kept for reuse. If it were dropped, V8 would free it only after
   * every thread that has seen it has collected garbage, which can take minutes.
   */
  readonly #spares: SharedArrayBuffer[] = [];
  /** Whether released slabs are kept for reuse. */
  keepsSpares = false;
  /**
   * For each slab index, the value of the change counter when a slab was last allocated or released
   * there. See `changesSince`.
   */
  readonly #changedAt: number[] = [];
  #changes = 0;
  readonly #freeIndexes: number[] = [];
  /** The slabs that have free frames. Frames are allocated from the last one. */
  readonly #withFree: number[] = [];
  #freeCount = 0;
  #slabCount = 0;

  constructor(onGivenBack?: OnGivenBack) {
    this.#onGivenBack = onGivenBack;
  }

  /** The total number of frames, both used and free. */
  get count(): number {
    return this.#slabCount * framesPerSlab;
  }

  get freeCount(): number {
    return this.#freeCount;
  }

  /**
   * A counter of how many times a slab has been allocated or released. Pass it to `changesSince`
   * later to get the changes made in between.
   */
  get changeCount(): number {
    return this.#changes;
  }

  /**
   * Returns the slabs that have changed since `changeCount`, for bringing another thread up to
   * date.
   */
  changesSince(changeCount: number): SlabChange[] {
    const changes: SlabChange[] = [];
    if (changeCount === this.#changes) return changes;
    for (const [index, slab] of this.slabs.entries()) {
      if ((this.#changedAt[index] ?? 0) > changeCount) changes.push({ index, slab: slab?.memory });
    }
    return changes;
  }

  /** Allocates an uninitialized frame for a slot's page. */
  take(slot: number): number {
    const index = this.#withFree.at(-1) ?? this.#allocateSlab();
    const slab = this.slabs[index];
    assert(slab !== undefined && slab.freeCount > 0, 'the slab has a free frame');
    const position = slab.freePositions[--slab.freeCount] ?? 0;
    this.#freeCount--;
    if (slab.freeCount === 0) this.#withFree.pop();
    slab.slots[position] = slot;
    return frameAt(index, position);
  }

  /** Records that a frame holds a slot's page. */
  claim(frame: number, slot: number): void {
    const slab = this.slabs[slabOf(frame)];
    if (slab !== undefined) slab.slots[positionInSlab(frame)] = slot;
  }

  /** Frees a frame. No thread may still be reading it. */
  free(frame: number): void {
    const index = slabOf(frame);
    const slab = this.slabs[index];
    assert(slab !== undefined, 'a frame that was taken has a slab');
    const position = positionInSlab(frame);
    slab.slots[position] = 0;
    if (slab.freeCount === 0) this.#withFree.push(index);
    slab.freePositions[slab.freeCount++] = position;
    this.#freeCount++;
    const isEmpty = slab.freeCount === framesPerSlab;
    if (isEmpty && this.#freeCount > keptFreeFrames + framesPerSlab) this.#drop(index);
  }

  /** Returns the memory locations of these frames, in order, as contiguous runs. */
  runsOf(frames: readonly number[]): PageRun[] {
    const runs: { memory: SharedArrayBuffer; start: number; count: number }[] = [];
    let before = 0;
    for (const frame of frames) {
      const run = runs.at(-1);
      const memory = this.slabs[slabOf(frame)]?.memory;
      if (memory === undefined) throw new RangeError(`there is no frame ${frame}`);
      if (run?.memory === memory && frame === before + 1) run.count++;
      else runs.push({ memory, start: positionInSlab(frame) * pageBytes, count: 1 });
      before = frame;
    }
    return runs;
  }

  page(frame: number): Uint8Array {
    const slab = this.slabs[slabOf(frame)];
    if (slab === undefined) throw new RangeError(`there is no frame ${frame}`);
    return slab.page(positionInSlab(frame));
  }

  /** Removes up to `count` spare slabs, to be given to another thread. */
  takeSpares(count: number): SharedArrayBuffer[] {
    return this.#spares.splice(0, count);
  }

  /** Releases all spare slabs, and passes each to `discard`. */
  dropSpares(discard?: OnGivenBack): void {
    this.keepsSpares = false;
    for (const memory of this.#spares.splice(0)) {
      discard?.(memory);
      this.#onGivenBack?.(memory);
    }
  }

  /**
   * Adds unused memory blocks, which are used for new slabs before any more memory is allocated.
   */
  addSpares(spares: readonly SharedArrayBuffer[]): void {
    this.#spares.push(...spares);
  }

  /** Returns the memory of all slabs, in order, and resets the allocator. */
  handOver(): (SharedArrayBuffer | undefined)[] {
    const slabs = this.slabs.splice(0).map((slab) => slab?.memory);
    this.#changedAt.length = 0;
    this.#withFree.length = 0;
    this.#freeIndexes.length = 0;
    this.#freeCount = 0;
    this.#slabCount = 0;
    return slabs;
  }

  /** Takes ownership of a slab that another thread has filled, and returns its index. */
  adopt(memory: SharedArrayBuffer): number {
    const slab = new Slab(memory);
    // Clear the slot numbers, which were only meaningful on the other thread.
    slab.slots.fill(0);
    return this.#add(slab);
  }

  /** Allocates a slab and returns its index. */
  #allocateSlab(): number {
    const spare = this.#spares.pop();
    const index = spare === undefined ? this.#add(new Slab()) : this.adopt(spare);
    const slab = this.slabs[index];
    assert(slab !== undefined, 'the slab was added');
    for (let position = 0; position < framesPerSlab; position++)
      slab.freePositions[position] = ~position;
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
    const isKept = this.keepsSpares && this.#spares.length < maxSpares;
    if (slab !== undefined && isKept) this.#spares.push(slab.memory);
    else if (slab !== undefined) this.#onGivenBack?.(slab.memory);
    this.#slabCount--;
    this.#freeCount -= framesPerSlab;
    this.#withFree.splice(this.#withFree.lastIndexOf(index), 1);
    this.#freeIndexes.push(index);
    this.#change(index, undefined);
  }
}
