/*
 * A slot is a stable handle for the contents of a page, and page maps consist of slots. The slot
 * table records where those contents are: in a memory frame, in a block of a `PageSource`, or both.
 * All threads read the table, but only the main thread modifies it.
 */

/** The source id of a page that is only in memory. */
export const noSource = 0;
export const checkpointSourceId = 1;

/** The location of a page on disk. */
export interface PageLocation {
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

/** The shared memory of a `SlotGroup`, from which an SQL thread constructs its own instance. */
export interface SharedGroup {
  readonly memory: SharedArrayBuffer;
  /**
   * The on-disk locations that this group's slots had when they were loaded from a checkpoint, or
   * undefined if they were not. This is the checkpoint's own array, shared rather than copied to
   * keep startup fast, and it is never modified.
   */
  readonly firstLocations: Uint32Array | undefined;
}

/**
 * A group of 65 536 consecutive slots in shared memory. The operating system only allocates the
 * parts that are touched.
 */
export class SlotGroup {
  readonly shared: SharedGroup;
  /**
   * For each slot, the number of the memory frame that holds its page, or 0 if the page is not in
   * memory.
   */
  readonly frames: Int32Array;
  /** The block number and checksum of each slot, in the same layout as in a checkpoint. */
  readonly locations: Uint32Array;
  /** The id of the source that each slot's block belongs to. */
  readonly sources: Uint8Array;
  /**
   * A flag per slot, set to 1 once the slot's page has moved on disk. Its location is then in
   * `locations` rather than in the read-only `firstLocations`.
   */
  readonly #hasMoved: Uint8Array;

  constructor(shared: SharedGroup) {
    const { memory } = shared;
    this.shared = shared;
    this.frames = new Int32Array(memory, 0, slotsPerGroup);
    this.locations = new Uint32Array(memory, columnBytes, 2 * slotsPerGroup);
    this.sources = new Uint8Array(memory, 3 * columnBytes, slotsPerGroup);
    this.#hasMoved = new Uint8Array(memory, 3 * columnBytes + slotsPerGroup, slotsPerGroup);
  }

  /** Returns the array that holds a slot's current location. */
  locationsOf(index: number): Uint32Array {
    const { firstLocations } = this.shared;
    const isOwn = firstLocations === undefined || Atomics.load(this.#hasMoved, index) === 1;
    return isOwn ? this.locations : firstLocations;
  }

  sourceOf(index: number): number {
    const isFirst = this.locationsOf(index) !== this.locations;
    return isFirst ? checkpointSourceId : (this.sources[index] ?? noSource);
  }

  /**
   * Reads a slot's on-disk location from another thread, without locking.
   *
   * If the main thread is changing the location at the same time, the result may mix old and new
   * fields. The new source with the old block is harmless, because the page then fails its
   * checksum. The old source with the new block could go undetected, because the table has no
   * checksums for pages in the Raft log. The source is therefore loaded last, which rules out that
   * combination.
   */
  loadLocation(index: number): PageLocation {
    const locations = this.locationsOf(index);
    const block = Atomics.load(locations, 2 * index);
    const checksum = Atomics.load(locations, 2 * index + 1);
    const source =
      locations === this.locations ? Atomics.load(this.sources, index) : checkpointSourceId;
    return { source, block, checksum };
  }

  /**
   * Sets a slot's on-disk location. The source is stored first and the block last, the reverse of
   * the order in `loadLocation`, so that a concurrent reader never pairs the old source with the new
   * block.
   */
  setLocation(index: number, source: number, block: number, checksum: number): void {
    Atomics.store(this.sources, index, source);
    Atomics.store(this.locations, 2 * index + 1, checksum);
    Atomics.store(this.locations, 2 * index, block);
    if (this.shared.firstLocations !== undefined) Atomics.store(this.#hasMoved, index, 1);
  }
}

export function groupOf(slot: number): number {
  return slot >>> groupBits;
}

export function indexIn(slot: number): number {
  return slot & groupMask;
}

/**
 * The main thread's table of page slots, which records where each page is in memory and on disk.
 */
export class SlotTable {
  readonly groups: SlotGroup[] = [];
  /** For each group, the database versions that created its slots. */
  readonly #births: Births[] = [];
  #free: number[] = [];
  /**
   * The lowest slot number that has never been allocated. It starts at 1, because slot 0 is
   * reserved to mean "none".
   */
  #next = 1;
  #count = 0;

  /** The number of slots in use. */
  get count(): number {
    return this.#count;
  }

  take(): number {
    const slot = this.#free.pop();
    if (slot === undefined) return this.takeRow(1);
    this.#count++;
    return slot;
  }

  /**
   * Allocates `count` consecutive slots and returns the first.
   * @param locations the location of each slot's page in the checkpoint, as pairs of block number and
   * checksum. The table may keep a reference to the array, so it must never be modified
   */
  takeRow(count: number, locations?: Uint32Array): number {
    this.#count += count;
    if (locations !== undefined && count === slotsPerGroup) return this.#takeGroup(locations);
    const first = this.#next;
    this.#next += count;
    while (this.groups.length <= groupOf(this.#next - 1)) this.#addGroup(undefined);
    if (locations !== undefined) this.#copyLocations(first, locations);
    return first;
  }

  /**
   * Copies the locations of new slots into the table. No atomics are needed, because no other
   * thread knows these slots yet.
   */
  #copyLocations(first: number, locations: Uint32Array): void {
    for (let at = 0; at < locations.length; ) {
      const slot = first + at / 2;
      const index = slot & groupMask;
      const some = locations.subarray(at, at + 2 * (slotsPerGroup - index));
      const group = this.groups[slot >>> groupBits];
      group?.locations.set(some, 2 * index);
      group?.sources.fill(checkpointSourceId, index, index + some.length / 2);
      at += some.length;
    }
  }

  /**
   * Allocates an entire new group of slots, whose on-disk locations are given by `locations`, and
   * returns its first slot. The group references the array instead of copying it. Any slots left
   * over in the previous group stay unused.
   */
  #takeGroup(locations: Uint32Array): number {
    // Skip group 0, which cannot be allocated as a whole because it contains the reserved slot 0.
    if (this.groups.length === 0) this.#addGroup(undefined);
    const first = this.groups.length * slotsPerGroup;
    this.#next = first + slotsPerGroup;
    this.#addGroup(locations);
    return first;
  }

  #addGroup(firstLocations: Uint32Array | undefined): void {
    this.groups.push(new SlotGroup({ memory: new SharedArrayBuffer(groupBytes), firstLocations }));
    this.#births.push(new Births(0));
  }

  /**
   * Frees a slot. Its page must already have been dropped from memory, and its on-disk location
   * cleared.
   */
  free(slot: number): void {
    this.#count--;
    this.#free.push(slot);
  }

  /** Frees all slots. */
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

  /**
   * Records which memory frame holds a slot's page. The store is atomic, so that any thread that
   * sees the new frame number also sees the page contents that were written to the frame
   * beforehand.
   */
  setFrame(slot: number, frame: number): void {
    const group = this.groups[slot >>> groupBits];
    if (group !== undefined) Atomics.store(group.frames, slot & groupMask, frame);
  }

  /** Returns the id of the source that holds the slot's page. */
  sourceOf(slot: number): number {
    return this.groups[slot >>> groupBits]?.sourceOf(slot & groupMask) ?? noSource;
  }

  blockOf(slot: number): number {
    const index = slot & groupMask;
    return this.groups[slot >>> groupBits]?.locationsOf(index)[2 * index] ?? 0;
  }

  checksumOf(slot: number): number {
    const index = slot & groupMask;
    return this.groups[slot >>> groupBits]?.locationsOf(index)[2 * index + 1] ?? 0;
  }

  setLocation(slot: number, source: number, block: number, checksum: number): void {
    this.groups[slot >>> groupBits]?.setLocation(slot & groupMask, source, block, checksum);
  }

  birthOf(slot: number): number {
    return this.#births[slot >>> groupBits]?.of(slot & groupMask) ?? 0;
  }

  setBirth(slot: number, version: number): void {
    this.#births[slot >>> groupBits]?.set(slot & groupMask, version);
  }

  /**
   * Records that database version `version` created the `count` consecutive slots starting at
   * `first`.
   */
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

/**
 * A group of slots normally records one creating version for all of them, plus a map of the slots
 * that differ. Once that map reaches this size, the group switches to an array with one version
 * number per slot.
 */
const maxExceptions = 1024;

/**
 * Records the database version that created each slot in a group. After startup most slots share
 * the same version, so only the exceptions are stored. Storing one number per slot would take 2 MiB
 * per GiB of data.
 */
class Births {
  readonly #usual: number;
  readonly #exceptions = new Map<number, number>();
  /** One version per slot. Once this exists, it supersedes `#usual` and `#exceptions`. */
  #each: Float64Array | undefined;

  constructor(usual: number) {
    this.#usual = usual;
  }

  of(index: number): number {
    const each = this.#each;
    return each === undefined ? (this.#exceptions.get(index) ?? this.#usual) : (each[index] ?? 0);
  }

  set(index: number, version: number): void {
    if (this.#each === undefined && this.#exceptions.size < maxExceptions) {
      this.#exceptions.set(index, version);
    } else this.#listed()[index] = version;
  }

  /** Like `set`, but for the slots from `from` up to, but not including, `end`. */
  fill(version: number, from: number, end: number): void {
    const isUsual = version === this.#usual && this.#exceptions.size === 0;
    if (this.#each !== undefined || !isUsual) this.#listed().fill(version, from, end);
  }

  #listed(): Float64Array {
    if (this.#each !== undefined) return this.#each;
    const each = new Float64Array(slotsPerGroup);
    // Skip the fill if the value is 0. The new array is already zeroed, and the operating system
    // does not allocate its memory until it is touched.
    if (this.#usual !== 0) each.fill(this.#usual);
    for (const [index, version] of this.#exceptions) each[index] = version;
    this.#exceptions.clear();
    this.#each = each;
    return each;
  }
}
