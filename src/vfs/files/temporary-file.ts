import type { ScratchFile } from '../backing/scratch-file.ts';
import { resultCode } from './sqlite-codes.ts';
import { chunkBytes, type TemporarySpace } from './temporary-space.ts';

/**
 * Marks a chunk that is on disk rather than in memory. Only a `counted` chunk is charged to the
 * limit for temporary data.
 */
type OnDisk = 'counted' | 'uncounted';

/**
 * One of SQLite's temporary files: a journal, a temporary database, or the data of a large sort. It
 * is private to one SQL connection. The contents are stored in chunks outside the WebAssembly
 * memory, and chunks that do not fit in memory spill to a scratch file at the same offsets.
 */
export class TemporaryFile {
  readonly #space: TemporarySpace;
  /**
   * The file's contents, in fixed-size chunks. Each element is the chunk's bytes, a marker that the
   * chunk is on disk, or undefined if it was never written.
   */
  #chunks: (Uint8Array | OnDisk | undefined)[] = [];
  #scratch: ScratchFile | undefined;
  #sizeBytes = 0;

  constructor(space: TemporarySpace) {
    this.#space = space;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  read(memory: Uint8Array, pointer: number, length: number, offset: number): number {
    const end = Math.min(offset + length, this.#sizeBytes);
    let at = offset;
    while (at < end) {
      const within = at % chunkBytes;
      const part = Math.min(end - at, chunkBytes - within);
      const chunk = this.#chunks[Math.floor(at / chunkBytes)];
      const to = pointer + at - offset;
      if (chunk === undefined) memory.fill(0, to, to + part);
      else if (typeof chunk === 'string') this.#scratch?.read(memory.subarray(to, to + part), at);
      else memory.set(chunk.subarray(within, within + part), to);
      at += part;
    }
    if (end >= offset + length) return resultCode.ok;
    memory.fill(0, pointer + Math.max(0, end - offset), pointer + length);
    return resultCode.shortRead;
  }

  write(memory: Uint8Array, pointer: number, length: number, offset: number): number {
    let at = offset;
    while (at < offset + length) {
      const within = at % chunkBytes;
      const part = Math.min(offset + length - at, chunkBytes - within);
      const chunk = this.#chunkFor(Math.floor(at / chunkBytes));
      if (chunk === undefined) return resultCode.full;
      const from = pointer + at - offset;
      const source = memory.subarray(from, from + part);
      if (typeof chunk !== 'string') chunk.set(source, within);
      else if (this.#scratch?.write(source, at) !== true) {
        this.#space.refuse('temporaryDiskFull');
        return resultCode.full;
      }
      at += part;
      if (at > this.#sizeBytes) this.#sizeBytes = at;
    }
    return resultCode.ok;
  }

  truncate(sizeBytes: number): number {
    this.#sizeBytes = Math.min(this.#sizeBytes, sizeBytes);
    const kept = Math.ceil(this.#sizeBytes / chunkBytes);
    for (const chunk of this.#chunks.splice(kept)) this.#release(chunk);
    // Zero the bytes past the new end, in case the file grows again.
    const last = this.#chunks[kept - 1];
    if (last instanceof Uint8Array) last.fill(0, this.#sizeBytes - (kept - 1) * chunkBytes);
    this.#scratch?.truncate(this.#sizeBytes);
    return resultCode.ok;
  }

  close(): void {
    for (const chunk of this.#chunks.splice(0)) this.#release(chunk);
    this.#sizeBytes = 0;
    this.#scratch?.close();
    this.#scratch = undefined;
  }

  #release(chunk: Uint8Array | OnDisk | undefined): void {
    if (chunk instanceof Uint8Array) this.#space.giveMemory();
    else if (chunk === 'counted') this.#space.release(chunkBytes);
  }

  /**
   * Returns the chunk at `index`, allocating it if necessary, or undefined if there is no space for
   * it.
   */
  #chunkFor(index: number): Uint8Array | OnDisk | undefined {
    this.#chunks[index] ??= this.#newChunk();
    return this.#chunks[index];
  }

  #newChunk(): Uint8Array | OnDisk | undefined {
    const location = this.#space.takeForFile();
    if (location === 'memory') return new Uint8Array(chunkBytes);
    if (location !== undefined) this.#scratch ??= this.#space.openScratchFile?.();
    return location;
  }
}
