import { assert } from '../../base/assert.ts';
import type { LinearMemory } from '../../vfs/files/linear-memory.ts';
import type { TemporarySpace } from '../../vfs/files/temporary-space.ts';

const pageBytes = 65_536;

/**
 * The memory grows by at least 16 MiB at a time, because growing is slow and invalidates every view
 * of it.
 */
const minStepBytes = 16 * 1024 * 1024;

/** Smaller free blocks hold too few whole pages of the system to be worth releasing. */
const releasedBlockBytes = [4096, 256, 32].map((kib) => kib * 1024);

/** A build's linear memory, together with SQLite's allocator. */
export class WasmMemory implements LinearMemory {
  /** The underlying memory, for other WebAssembly modules to import. */
  readonly shared: WebAssembly.Memory;
  /** See `EngineLimits.mayGrow`. */
  mayGrow: (moreBytes: number, sizeBytes: number, spareBytes: number) => boolean = () => true;
  readonly #limitBytes: number;
  #bytes: Uint8Array;
  #view: DataView;
  #allocate: ((sizeBytes: number) => number) | undefined;
  #free: ((pointer: number) => void) | undefined;
  #space: TemporarySpace | undefined;

  constructor(memory: WebAssembly.Memory, limitBytes: number) {
    this.shared = memory;
    this.#limitBytes = limitBytes;
    this.#bytes = new Uint8Array(memory.buffer);
    this.#view = new DataView(memory.buffer);
  }

  /** Sets SQLite's allocator, which is only available after instantiation. */
  useAllocator(allocate: (sizeBytes: number) => number, free: (pointer: number) => void): void {
    this.#allocate = allocate;
    this.#free = free;
  }

  get bytes(): Uint8Array {
    // Recreate the view if the memory has grown. Growing detaches the old view, which then has
    // length 0.
    if (this.#bytes.length === 0) this.#refresh();
    return this.#bytes;
  }

  get view(): DataView {
    if (this.#bytes.length === 0) this.#refresh();
    return this.#view;
  }

  get sizeBytes(): number {
    return this.bytes.length;
  }

  readUint32(pointer: number): number {
    return this.view.getUint32(pointer, true);
  }

  writeInt32(pointer: number, value: number): void {
    this.view.setInt32(pointer, value, true);
  }

  allocate(sizeBytes: number): number {
    assert(this.#allocate !== undefined, 'the build is instantiated');
    return this.#allocate(sizeBytes) >>> 0;
  }

  free(pointer: number): void {
    assert(this.#free !== undefined, 'the build is instantiated');
    this.#free(pointer);
  }

  /**
   * The memory cannot shrink, but its free blocks need not be resident. They are found by allocating
   * them, which needs no knowledge of the allocator.
   */
  releaseFree(release: (bytes: Uint8Array) => void): void {
    const { mayGrow } = this;
    this.mayGrow = () => false;
    const blocks: number[] = [];
    for (const size of releasedBlockBytes) {
      for (let at = this.allocate(size); at !== 0; at = this.allocate(size)) {
        blocks.push(at);
        release(this.bytes.subarray(at, at + size));
      }
    }
    for (const at of blocks) this.free(at);
    this.mayGrow = mayGrow;
  }

  /** Allocates a C string, which the caller must free. Returns undefined if memory is exhausted. */
  cString(value: string): number | undefined {
    const bytes = Buffer.from(`${value}\0`);
    const pointer = this.allocate(bytes.length);
    if (pointer === 0) return undefined;
    this.bytes.set(bytes, pointer);
    return pointer;
  }

  /** Allocates a C string that is never freed. */
  permanentCString(value: string): number {
    const pointer = this.allocate(value.length + 1);
    assert(pointer !== 0, 'a new build has memory');
    Buffer.from(this.bytes.buffer, pointer).write(`${value}\0`, 'latin1');
    return pointer;
  }

  /**
   * Counts all further growth of this memory against `space`, the limit on temporary data.
   * WebAssembly memory never shrinks, so that amount is never given back.
   */
  growWithin(space: TemporarySpace): void {
    this.#space = space;
  }

  /**
   * Grows the memory to at least `neededBytes`. Returns false if a limit is reached, which makes
   * SQLite fail with SQLITE_NOMEM.
   */
  grow(neededBytes: number): boolean {
    const now = this.shared.buffer.byteLength;
    if (neededBytes <= now) return true;
    if (neededBytes > this.#limitBytes) return false;
    const step = Math.max(minStepBytes, Math.floor(now / 4));
    const wanted = Math.min(this.#limitBytes, Math.max(neededBytes, now + step));
    return this.#tryGrow(wanted, wanted - neededBytes) || this.#tryGrow(neededBytes, 0);
  }

  #tryGrow(sizeBytes: number, spareBytes: number): boolean {
    const missing = sizeBytes - this.shared.buffer.byteLength;
    if (!this.mayGrow(missing, sizeBytes, spareBytes)) return false;
    if (this.#space?.take(missing) === false) return false;
    try {
      this.shared.grow(Math.ceil(missing / pageBytes));
      return true;
    } catch {
      this.#space?.release(missing);
      return false;
    }
  }

  #refresh(): void {
    this.#bytes = new Uint8Array(this.shared.buffer);
    this.#view = new DataView(this.shared.buffer);
  }
}
