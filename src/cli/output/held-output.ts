import { closeSync, readSync } from 'node:fs';
import { openTemporaryFile, writeTemporary } from '../../sqlite-file/temporary-file.ts';

/** Output beyond this size waits in a temporary file. */
const memoryBytes = 1024 * 1024;

/** Text that may not be printed yet, in bounded memory. */
export class HeldOutput {
  /** A number is the size of a piece in the file. */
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

  /** Yields the pieces in their order, and then forgets them. */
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

  /** Forgets all pieces, and frees the file. */
  discard(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
    this.#pieces = [];
    this.#bytesInMemory = 0;
    this.#bytesInFile = 0;
  }
}
