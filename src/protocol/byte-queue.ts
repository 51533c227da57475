import { assert } from '../base/assert.ts';

/**
 * Chunks smaller than this are coalesced into one buffer, the *tail*. Otherwise a sender that
 * trickles single bytes would cost one Buffer object per byte.
 */
const smallChunkBytes = 4096;
/**
 * The tail, the buffer in which small chunks are coalesced, starts at this size. It is small
 * because many connections may each be buffering a few bytes.
 */
const minTailBytes = 256;
const maxTailBytes = 32 * 1024;

/**
 * Buffers the bytes received on a connection until they form a complete message. Each byte is
 * copied at most twice.
 */
export class ByteQueue {
  readonly #chunks: Buffer[] = [];
  /** The number of bytes already consumed from the first chunk. */
  #offset = 0;
  #length = 0;
  /** The buffer that backs the last chunk, while small chunks are being coalesced. */
  #tail: Buffer | undefined;
  #tailEnd = 0;

  /** The number of bytes in the queue. */
  get length(): number {
    return this.#length;
  }

  /** Appends a chunk. The caller must not modify it afterwards. */
  push(chunk: Buffer): void {
    if (chunk.length === 0) return;
    if (this.#length > 0 && chunk.length < smallChunkBytes) this.#appendSmall(chunk);
    else this.#append(chunk);
    this.#length += chunk.length;
  }

  /**
   * If only a few bytes are left in the queue, copies them so that they do not keep the whole
   * receive buffer in memory. Call this before waiting for more data.
   */
  compact(): void {
    const [first] = this.#chunks;
    if (first === undefined || this.#chunks.length > 1) return;
    if (this.#tail !== undefined || this.#length >= smallChunkBytes) return;
    this.#chunks.length = 0;
    this.#startTail(first.subarray(this.#offset));
    this.#offset = 0;
  }

  clear(): void {
    this.#chunks.length = 0;
    this.#tail = undefined;
    this.#offset = 0;
    this.#length = 0;
  }

  /**
   * Returns the next `size` bytes without consuming them, or undefined if the queue holds fewer.
   */
  peek(size: number): Buffer | undefined {
    if (this.#length < size) return undefined;
    const first = this.#chunks[0];
    if (first !== undefined && first.length - this.#offset >= size) {
      return first.subarray(this.#offset, this.#offset + size);
    }
    const joined = this.#removeJoined(size);
    this.#putBack(joined);
    return joined;
  }

  /**
   * Returns the uint32 at `offset` without consuming it, or undefined if it has not arrived yet.
   */
  peekUint32(offset: number): number | undefined {
    if (this.#length < offset + 4) return undefined;
    const first = this.#chunks[0];
    const at = this.#offset + offset;
    if (first !== undefined && at + 4 <= first.length) return first.readUInt32LE(at);
    return this.peek(offset + 4)?.readUInt32LE(offset);
  }

  /** Discards the next `size` bytes, which must already be in the queue. */
  skip(size: number): void {
    const first = this.#chunks[0];
    if (first === undefined || first.length - this.#offset < size) this.take(size);
    else this.#skip(first, size);
  }

  /**
   * Consumes and returns the next `size` bytes, which must already be in the queue. Copies them
   * only if they span several chunks.
   */
  take(size: number): Buffer {
    assert(size <= this.#length, 'the queue has enough bytes');
    const first = this.#chunks[0];
    if (first === undefined || first.length - this.#offset < size) return this.#removeJoined(size);
    const bytes = first.subarray(this.#offset, this.#offset + size);
    this.#skip(first, size);
    return bytes;
  }

  /** Consumes and returns up to `size` bytes from the first chunk, without copying. */
  takeSome(size: number): Buffer {
    const first = this.#chunks[0];
    return first === undefined
      ? Buffer.alloc(0)
      : this.take(Math.min(size, first.length - this.#offset));
  }

  #append(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#tail = undefined;
  }

  #appendSmall(chunk: Buffer): void {
    const tail = this.#tail;
    const last = this.#chunks.at(-1);
    if (tail !== undefined && last !== undefined && this.#tailEnd + chunk.length <= tail.length) {
      tail.set(chunk, this.#tailEnd);
      const start = this.#tailEnd - last.length;
      this.#tailEnd += chunk.length;
      this.#chunks[this.#chunks.length - 1] = tail.subarray(start, this.#tailEnd);
      return;
    }
    this.#startTail(chunk);
  }

  #startTail(chunk: Buffer): void {
    const wanted = Math.max(minTailBytes, 2 * Math.max(this.#length, chunk.length));
    const tail = Buffer.allocUnsafe(Math.min(maxTailBytes, wanted));
    tail.set(chunk);
    this.#chunks.push(tail.subarray(0, chunk.length));
    this.#tail = tail;
    this.#tailEnd = chunk.length;
  }

  #skip(first: Buffer, size: number): void {
    this.#length -= size;
    this.#offset += size;
    if (this.#offset < first.length) return;
    // There is usually one chunk, and V8 calls into its runtime for `shift`, but not for `pop`.
    if (this.#chunks.length === 1) this.#chunks.pop();
    else this.#chunks.shift();
    this.#offset = 0;
    if (this.#chunks.length === 0) this.#tail = undefined;
  }

  #removeJoined(size: number): Buffer {
    const joined = Buffer.allocUnsafe(size);
    let filled = 0;
    while (filled < size) {
      const piece = this.takeSome(size - filled);
      joined.set(piece, filled);
      filled += piece.length;
    }
    return joined;
  }

  #putBack(bytes: Buffer): void {
    const first = this.#chunks[0];
    if (first !== undefined && this.#offset > 0) this.#chunks[0] = first.subarray(this.#offset);
    this.#offset = 0;
    this.#chunks.unshift(bytes);
    this.#length += bytes.length;
    if (this.#chunks.length === 1) this.#tail = undefined;
  }
}
