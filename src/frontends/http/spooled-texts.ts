import type { Text } from '../../formats/long-text.ts';
import { type Spool, SpoolFile } from './spool.ts';

/** Texts are written together once they have this total length. */
const blockLength = 128 * 1024;

interface Entry {
  /** Undefined once the text is on disk. */
  text: string | undefined;
  offset: number;
  readonly sizeBytes: number;
}

/**
 * Moves the pieces of a buffered response to disk. A response that waited for memory instead would
 * hold on to its SQL thread and its locks, which those ahead of it may need in order to finish.
 */
export class SpooledTexts {
  readonly #file: SpoolFile;
  readonly #unwritten: Entry[] = [];
  #unwrittenLength = 0;

  constructor(spool: Spool) {
    this.#file = new SpoolFile(spool);
  }

  /** Returns a stand-in for `text`, which is valid until `close`. */
  add(text: string): Text {
    const entry: Entry = { text, offset: 0, sizeBytes: Buffer.byteLength(text) };
    this.#unwritten.push(entry);
    this.#unwrittenLength += text.length;
    return this.#read(entry);
  }

  /**
   * Writes the added texts if they fill a block, and returns the number of bytes that have left
   * memory. If the disk has no room, they stay in memory.
   */
  async flush(): Promise<number> {
    if (this.#unwrittenLength < blockLength) return 0;
    this.#unwrittenLength = 0;
    const entries = this.#unwritten.splice(0);
    const block = Buffer.concat(entries.map(({ text = '' }) => Buffer.from(text)));
    let offset = this.#file.sizeBytes;
    if (!(await this.#file.append(block))) return 0;
    for (const entry of entries) {
      entry.text = undefined;
      entry.offset = offset;
      offset += entry.sizeBytes;
    }
    return block.length;
  }

  close(): void {
    this.#file.close();
  }

  *#read(entry: Entry): Generator<string> {
    yield entry.text ?? this.#file.readSync(entry.offset, entry.sizeBytes).toString();
  }
}
