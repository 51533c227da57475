import { closeSync, readSync } from 'node:fs';
import { openTemporaryFile, writeTemporary } from '../../sqlite-file/temporary-file.ts';

/** Output beyond this size is spilled to a temporary file. */
const memoryBytes = 1024 * 1024;

/** Buffers output that must not be printed yet, using bounded memory. */
export class HeldOutput {
  /** The buffered chunks. A chunk that was spilled to the file is represented by its length. */
  #pieces: (Buffer | number)[] = [];
  #bytesInMemory = 0;
  #bytesInFile = 0;
  #file: number | undefined;

  /** @throws Failure if the temporary file cannot be written */
  add(text: string): void {
    const piece = Buffer.from(text);
    if (this.#bytesInMemory + piece.length <= memoryBytes) {
      this.#bytesInMemory += piece.length;
      this.#pieces.push(piece);
      return;
    }
    this.#file ??= openTemporaryFile();
    writeTemporary(this.#file, piece, this.#bytesInFile);
    this.#bytesInFile += piece.length;
    this.#pieces.push(piece.length);
  }

  /** Yields the chunks in order, and then discards them. */
  *take(): Generator<Buffer, void> {
    let position = 0;
    for (const piece of this.#pieces) {
      if (typeof piece !== 'number') {
        yield piece;
        continue;
      }
      const bytes = Buffer.alloc(piece);
      position += readSync(this.#file ?? -1, bytes, 0, piece, position);
      yield bytes;
    }
    this.discard();
  }

  /** Discards all chunks and releases the temporary file. */
  discard(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
    this.#pieces = [];
    this.#bytesInMemory = 0;
    this.#bytesInFile = 0;
  }
}
