/**
 * The size of a chunk. With larger chunks the arena allocates less often. With smaller chunks less memory stays in use when
 * a single piece of a chunk is kept for long.
 */
export const sharedChunkBytes = 1024 * 1024;

/**
 * Allocates memory that several threads can read without copying it. Each piece is written once, before other threads see it.
 * Many pieces share one chunk, and the chunk is freed when no thread has a buffer in it any more.
 */
export class SharedArena {
  readonly #chunkBytes: number;
  #chunk: Buffer = Buffer.alloc(0);
  #end = 0;

  constructor(chunkBytes = sharedChunkBytes) {
    this.#chunkBytes = chunkBytes;
  }

  /** A buffer of `size` bytes with undefined content. It starts at a multiple of 8. A large buffer gets its own chunk. */
  allocate(size: number): Buffer {
    if (size > this.#chunkBytes / 4) return Buffer.from(new SharedArrayBuffer(size));
    if (this.#end + size > this.#chunk.length) {
      this.#chunk = Buffer.from(new SharedArrayBuffer(this.#chunkBytes));
      this.#end = 0;
    }
    const start = this.#end;
    this.#end += Math.ceil(size / 8) * 8;
    return this.#chunk.subarray(start, start + size);
  }
}
