import { WireError } from '../base/errors.ts';

/**
 * Provides exact-length reads from a stream of chunks. Only the current chunk and the requested
 * bytes are held in memory.
 */
export class ByteStream {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #chunk: Buffer = Buffer.alloc(0);

  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.#chunks = chunks[Symbol.asyncIterator]();
  }

  /**
   * Returns the next `size` bytes, which are valid until the next call.
   *
   * @throws WireError if the stream ends prematurely
   */
  async take(size: number): Promise<Buffer> {
    const bytes = await this.takeUpTo(size);
    if (bytes.length < size) throw new WireError('a snapshot is truncated');
    return bytes;
  }

  /** Like `take`, but returns fewer bytes at the end of the stream. */
  async takeUpTo(size: number): Promise<Buffer> {
    if (size <= this.#chunk.length) return this.#split(size);
    const pieces: Buffer[] = [];
    for (let missing = size; missing > 0; ) {
      if (this.#chunk.length === 0 && !(await this.#next())) break;
      const piece = this.#split(Math.min(missing, this.#chunk.length));
      pieces.push(piece);
      missing -= piece.length;
    }
    return pieces.length === 1 && pieces[0] !== undefined ? pieces[0] : Buffer.concat(pieces);
  }

  /** Like `take`, but stops at the end of a chunk, so that it copies nothing. */
  async takeSome(maxSize: number): Promise<Buffer> {
    if (this.#chunk.length === 0) await this.#next();
    return this.take(Math.min(maxSize, this.#chunk.length || 1));
  }

  /** Reads a little-endian uint64 as a number. */
  async takeCount(): Promise<number> {
    const value = (await this.take(8)).readBigUInt64LE();
    if (value > BigInt(Number.MAX_SAFE_INTEGER))
      throw new WireError('a count of more than 53 bits');
    return Number(value);
  }

  /** Stops reading and closes the source. */
  async close(): Promise<void> {
    await this.#chunks.return?.();
  }

  /** Fetches the next chunk. Returns false at the end of the stream. */
  async #next(): Promise<boolean> {
    const { value, done } = await this.#chunks.next();
    if (done !== true) this.#chunk = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
    return done !== true;
  }

  #split(size: number): Buffer {
    const piece = this.#chunk.subarray(0, size);
    this.#chunk = this.#chunk.subarray(size);
    return piece;
  }
}
