/*
 * A slot is the name of a page's content. Page maps hold slots. The slot table tells where the content is: in a frame of the memory, in
 * a block of a `PageSource`, or in both. All threads read the table; only the main thread changes it.
 */

/** The source id of a page that is only in memory. */
export const noSource = 0;
export const checkpointSourceId = 1;

/** Where the disk has a page. */
export interface PagePlace {
  /** The id of a `PageSource`. */
  readonly source: number;
  readonly block: number;
  readonly checksum: number;
}

const groupBits = 16;
export const slotsPerGroup = 2 ** groupBits;
const groupMask = slotsPerGroup - 1;
const columnBytes = 4 * slotsPerGroup;
const groupBytes = 3 * columnBytes + 2 * slotsPerGroup;

/** The shared memory of a `SlotGroup`. An SQL thread makes its own `SlotGroup` from it. */
export interface SharedGroup {
  readonly memory: SharedArrayBuffer;
  /**
   * The places with which the slots have come, in the memory of the checkpoint that lists them. Nobody changes this list. A copy would make a
   * start slower.
   */
  readonly firstPlaces: Uint32Array | undefined;
}

/** 65 536 slots that follow each other, in shared memory. The operating system gives only the memory that is used. */
export class SlotGroup {
  readonly shared: SharedGroup;
  /** 0: the content is not in memory. */
  readonly frames: Int32Array;
  /** For each slot a block, and the checksum of its content: as a checkpoint lists them. */
  readonly places: Uint32Array;
  /** The id of the source that has this block. */
  readonly sources: Uint8Array;
  /** 1: the first place of the slot does not count any more. */
  readonly #hasMoved: Uint8Array;

  constructor(shared: SharedGroup) {
    const { memory } = shared;
    this.shared = shared;
    this.frames = new Int32Array(memory, 0, slotsPerGroup);
    this.places = new Uint32Array(memory, columnBytes, 2 * slotsPerGroup);
    this.sources = new Uint8Array(memory, 3 * columnBytes, slotsPerGroup);
    this.#hasMoved = new Uint8Array(memory, 3 * columnBytes + slotsPerGroup, slotsPerGroup);
  }

  /** The list that has the place of a slot now. */
  placesOf(index: number): Uint32Array {
    const { firstPlaces } = this.shared;
    const isOwn = firstPlaces === undefined || Atomics.load(this.#hasMoved, index) === 1;
    return isOwn ? this.places : firstPlaces;
  }

  sourceOf(index: number): number {
    const isFirst = this.placesOf(index) !== this.places;
    return isFirst ? checkpointSourceId : (this.sources[index] ?? noSource);
  }

  /**
   * The place of a slot, for another thread. While the main thread changes the place, the result may have the new source and the old block:
   * then the checksum does not match. The old source never comes with the new block. That matters for the log, whose pages have no checksum here.
   */
  loadPlace(index: number): PagePlace {
    const places = this.placesOf(index);
    const block = Atomics.load(places, 2 * index);
    const checksum = Atomics.load(places, 2 * index + 1);
    const source = places === this.places ? Atomics.load(this.sources, index) : checkpointSourceId;
    return { source, block, checksum };
  }

  /** In the opposite order of `loadPlace`. */
  setPlace(index: number, source: number, block: number, checksum: number): void {
    Atomics.store(this.sources, index, source);
    Atomics.store(this.places, 2 * index + 1, checksum);
    Atomics.store(this.places, 2 * index, block);
    if (this.shared.firstPlaces !== undefined) Atomics.store(this.#hasMoved, index, 1);
  }
}

export function groupOf(slot: number): number {
  return slot >>> groupBits;
}

export function indexIn(slot: number): number {
  return slot & groupMask;
}

/** The slots, on the main thread. */
export class SlotTable {
  readonly groups: SlotGroup[] = [];
  /** The versions with which the slots have come, for each group. */
  readonly #births: Births[] = [];
  #free: number[] = [];
  /** Slot 0 stands for nothing. */
  #next = 1;
  #count = 0;

  /** Slots in use. */
  get count(): number {
    return this.#count;
  }

  take(): number {
    const slot = this.#free.pop();
    if (slot === undefined) return this.takeRow(1);
    this.#count++;
    return slot;
  }

  /** The first of `count` slots that follow each other. @param places a block of the checkpoint and a checksum for each of them. They must never change */
  takeRow(count: number, places?: Uint32Array): number {
    this.#count += count;
    if (places !== undefined && count === slotsPerGroup) return this.#takeGroup(places);
    const first = this.#next;
    this.#next += count;
    while (this.groups.length <= groupOf(this.#next - 1)) this.#addGroup(undefined);
    if (places !== undefined) this.#copyPlaces(first, places);
    return first;
  }

  /** No other thread knows these slots yet. */
  #copyPlaces(first: number, places: Uint32Array): void {
    for (let at = 0; at < places.length; ) {
      const slot = first + at / 2;
      const index = slot & groupMask;
      const some = places.subarray(at, at + 2 * (slotsPerGroup - index));
      const group = this.groups[slot >>> groupBits];
      group?.places.set(some, 2 * index);
      group?.sources.fill(checkpointSourceId, index, index + some.length / 2);
      at += some.length;
    }
  }

  /** The first slot of a new group whose slots have these places: see `SharedGroup`. Slots of the group before stay unused. */
  #takeGroup(places: Uint32Array): number {
    // Slot 0 stands for nothing.
    if (this.groups.length === 0) this.#addGroup(undefined);
    const first = this.groups.length * slotsPerGroup;
    this.#next = first + slotsPerGroup;
    this.#addGroup(places);
    return first;
  }

  #addGroup(firstPlaces: Uint32Array | undefined): void {
    this.groups.push(new SlotGroup({ memory: new SharedArrayBuffer(groupBytes), firstPlaces }));
    this.#births.push(new Births(0));
  }

  /** The slot has neither a frame nor a source any more. */
  give(slot: number): void {
    this.#count--;
    this.#free.push(slot);
  }

  /** Forgets all slots. */
  clear(): void {
    for (const [at, { frames, sources }] of this.groups.entries()) {
      const end = Math.max(0, this.#next - at * slotsPerGroup);
      frames.fill(0, 0, end);
      sources.fill(noSource, 0, end);
    }
    this.#free = [];
    this.#next = 1;
    this.#count = 0;
  }

  frameOf(slot: number): number {
    return this.groups[slot >>> groupBits]?.frames[slot & groupMask] ?? 0;
  }

  /** Other threads that see the frame also see what was written into it before. */
  setFrame(slot: number, frame: number): void {
    const group = this.groups[slot >>> groupBits];
    if (group !== undefined) Atomics.store(group.frames, slot & groupMask, frame);
  }

  /** The id of the source that has the page. */
  sourceOf(slot: number): number {
    return this.groups[slot >>> groupBits]?.sourceOf(slot & groupMask) ?? noSource;
  }

  blockOf(slot: number): number {
    const index = slot & groupMask;
    return this.groups[slot >>> groupBits]?.placesOf(index)[2 * index] ?? 0;
  }

  checksumOf(slot: number): number {
    const index = slot & groupMask;
    return this.groups[slot >>> groupBits]?.placesOf(index)[2 * index + 1] ?? 0;
  }

  setPlace(slot: number, source: number, block: number, checksum: number): void {
    this.groups[slot >>> groupBits]?.setPlace(slot & groupMask, source, block, checksum);
  }

  birthOf(slot: number): number {
    return this.#births[slot >>> groupBits]?.of(slot & groupMask) ?? 0;
  }

  setBirth(slot: number, version: number): void {
    this.#births[slot >>> groupBits]?.set(slot & groupMask, version);
  }

  /** The same for `count` slots that follow each other. */
  setBirths(first: number, count: number, version: number): void {
    for (let slot = first; slot < first + count; ) {
      const end = Math.min(first + count, (slot | groupMask) + 1);
      const from = slot & groupMask;
      const group = slot >>> groupBits;
      const isFirstInGroup = from === 0 && first + count === this.#next;
      if (isFirstInGroup) this.#births[group] = new Births(version);
      else this.#births[group]?.fill(version, from, from + end - slot);
      slot = end;
    }
  }
}

/** With more exceptions a group has a number for each of its slots. */
const mostExceptions = 1024;

/**
 * The version of its database with which each slot of a group has come. After a start most slots have come with the same one. A number for
 * each slot would take 2 MiB for each GiB of data.
 */
class Births {
  readonly #usual: number;
  readonly #exceptions = new Map<number, number>();
  /** A version for each slot. When this list exists, `#usual` and `#exceptions` do not count any more. */
  #each: Float64Array | undefined;

  constructor(usual: number) {
    this.#usual = usual;
  }

  of(index: number): number {
    const each = this.#each;
    return each === undefined ? (this.#exceptions.get(index) ?? this.#usual) : (each[index] ?? 0);
  }

  set(index: number, version: number): void {
    if (this.#each === undefined && this.#exceptions.size < mostExceptions) {
      this.#exceptions.set(index, version);
    } else this.#listed()[index] = version;
  }

  /** The same for the slots from `from` up to `end`. */
  fill(version: number, from: number, end: number): void {
    const isUsual = version === this.#usual && this.#exceptions.size === 0;
    if (this.#each !== undefined || !isUsual) this.#listed().fill(version, from, end);
  }

  #listed(): Float64Array {
    if (this.#each !== undefined) return this.#each;
    const each = new Float64Array(slotsPerGroup);
    // Memory with zeros costs nothing until it is used.
    if (this.#usual !== 0) each.fill(this.#usual);
    for (const [index, version] of this.#exceptions) each[index] = version;
    this.#exceptions.clear();
    this.#each = each;
    return each;
  }
}
