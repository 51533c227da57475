/**
 * The size of the chunks of shared memory from which buffers are allocated. Larger chunks mean
 * fewer allocations, but a single long-lived buffer keeps its entire chunk from being freed.
 */
export const sharedChunkBytes = 1024 * 1024;

/**
 * An arena of shared memory that several threads can read without copying. Each buffer is written
 * once, before other threads see it. Many buffers share a chunk, which is freed once no thread
 * references any of them.
 */
export class SharedArena {
  #chunk: Buffer = Buffer.alloc(0);
  #end = 0;

  /**
   * Returns an uninitialized, 8-byte-aligned buffer of `size` bytes. A large buffer gets its own
   * chunk.
   */
  allocate(size: number): Buffer {
    if (size > sharedChunkBytes / 4) return Buffer.from(new SharedArrayBuffer(size));
    if (this.#end + size > this.#chunk.length) {
      this.#chunk = Buffer.from(new SharedArrayBuffer(sharedChunkBytes));
      this.#end = 0;
    }
    const start = this.#end;
    this.#end += Math.ceil(size / 8) * 8;
    return this.#chunk.subarray(start, start + size);
  }
}
