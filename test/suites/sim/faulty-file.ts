import type { Random } from '../../../src/base/random.ts';

/** Sector writes are atomic. Sectors are smaller than log blocks, so a crash can tear a block. */
const sectorBytes = 512;

/** An in-flight write. */
export interface WriteUnderWay {
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/**
 * A change to a file that is visible to readers but not yet synced. A write marked `certain` was
 * made with `writeDurably`, so it always survives a crash. It is queued with the others only to
 * preserve their order.
 */
type Change =
  | (WriteUnderWay & { readonly kind: 'write'; readonly certain: boolean })
  | { readonly kind: 'resize'; readonly sizeBytes: number };

/**
 * A file on the simulated disk. It tracks the content that readers see separately from the durable
 * content.
 */
export class FaultyFile {
  #live = new Content();
  readonly #durable = new Content();
  /** The unsynced changes, oldest first. */
  #unsynced: Change[] = [];
  #changes = 0;

  get sizeBytes(): number {
    return this.#live.sizeBytes;
  }

  /**
   * The number of changes since the file was created. A sync that starts now covers all of them.
   */
  get changes(): number {
    return this.#changes;
  }

  read(target: Uint8Array, offset: number): number {
    return this.#live.read(target, offset);
  }

  /** Writes bytes that are visible immediately, but durable only after the next `sync`. */
  write(bytes: Uint8Array, offset: number): void {
    this.#live.put(bytes, offset);
    this.#later({ kind: 'write', offset, bytes: bytes.slice(), certain: false });
  }

  /** Writes bytes durably, without flushing earlier writes. */
  writeDurably(bytes: Uint8Array, offset: number): void {
    this.#live.put(bytes, offset);
    if (this.#unsynced.length === 0) this.#durable.put(bytes, offset);
    else this.#later({ kind: 'write', offset, bytes: bytes.slice(), certain: true });
  }

  truncate(sizeBytes: number): void {
    this.#live.resize(sizeBytes);
    this.#later({ kind: 'resize', sizeBytes });
  }

  /**
   * Makes the changes that preceded the sync durable.
   * @param changes the value of `changes` when the sync began
   */
  sync(changes: number): void {
    const before = this.#changes - this.#unsynced.length;
    for (const change of this.#unsynced.splice(0, Math.max(0, changes - before))) {
      this.#durable.apply(change);
    }
  }

  /** Simulates a power cut, in which any sector of an unsynced write may be lost. */
  crash(random: Random, underWay: WriteUnderWay | undefined): void {
    for (const change of this.#unsynced) {
      if (change.kind === 'write' && !change.certain) this.#tear(random, change);
      else if (change.kind === 'write' || random.int(0, 1) === 1) this.#durable.apply(change);
    }
    if (underWay !== undefined) this.#tear(random, underWay);
    this.#unsynced = [];
    this.#live = this.#durable.copy();
  }

  /** Flips one bit to simulate corruption. */
  flipBit(offset: number): void {
    this.#live.flipBit(offset);
    this.#durable.flipBit(offset);
  }

  #later(change: Change): void {
    this.#unsynced.push(change);
    this.#changes++;
  }

  /** Simulates a torn write by persisting none, some or all of its sectors. */
  #tear(random: Random, { offset, bytes }: WriteUnderWay): void {
    const chance = random.int(0, 3);
    for (let at = 0; at < bytes.length; at += sectorBytes) {
      const reached = chance === 3 ? random.int(0, 1) === 1 : chance === 2;
      if (reached) this.#durable.put(bytes.subarray(at, at + sectorBytes), offset + at);
    }
  }
}

/** Returns the length of `bytes` without trailing zeros. */
function lengthWithoutZeros(bytes: Uint8Array): number {
  let end = bytes.length;
  if (bytes.byteOffset % 4 === 0 && end % 4 === 0) {
    const words = new Int32Array(bytes.buffer, bytes.byteOffset, end / 4);
    while (end > 0 && words[end / 4 - 1] === 0) end -= 4;
  }
  while (end > 0 && bytes[end - 1] === 0) end--;
  return end;
}

/** A file's bytes. Trailing zeros are not stored, because new log segments are full of them. */
class Content {
  #bytes = new Uint8Array(0);
  #used = 0;
  sizeBytes = 0;

  read(target: Uint8Array, offset: number): number {
    const available = Math.max(0, Math.min(target.length, this.sizeBytes - offset));
    const kept = this.#bytes.subarray(offset, Math.min(offset + available, this.#used));
    target.fill(0, kept.length, available);
    target.set(kept);
    return available;
  }

  put(bytes: Uint8Array, offset: number): void {
    const end = Math.max(lengthWithoutZeros(bytes), Math.min(bytes.length, this.#used - offset));
    const needed = Math.max(this.#used, end <= 0 ? 0 : offset + end);
    if (needed > this.#bytes.length) {
      const larger = new Uint8Array(Math.max(needed, 2 * this.#bytes.length));
      larger.set(this.#bytes.subarray(0, this.#used));
      this.#bytes = larger;
    }
    if (end > 0) this.#bytes.set(bytes.subarray(0, end), offset);
    this.#used = needed;
    this.sizeBytes = Math.max(this.sizeBytes, offset + bytes.length);
  }

  /** Truncates the content, or extends it with zeros. */
  resize(sizeBytes: number): void {
    if (sizeBytes < this.#used) {
      this.#bytes.fill(0, sizeBytes, this.#used);
      this.#used = sizeBytes;
    }
    this.sizeBytes = sizeBytes;
  }

  apply(change: Change): void {
    if (change.kind === 'write') this.put(change.bytes, change.offset);
    else this.resize(change.sizeBytes);
  }

  copy(): Content {
    const copy = new Content();
    copy.#bytes = this.#bytes.slice(0, this.#used);
    copy.#used = this.#used;
    copy.sizeBytes = this.sizeBytes;
    return copy;
  }

  flipBit(offset: number): void {
    if (offset < this.#used) this.#bytes[offset] = (this.#bytes[offset] ?? 0) ^ 1;
  }
}
