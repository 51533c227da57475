import { foldedByte } from '../../base/sql-names.ts';

/** Longer statements are cut, and count as one if they differ only after this point. */
const maxNormalizedBytes = 16 * 1024;

const space = 0x20;
const decoder = new TextDecoder();

function isInWord(byte: number): boolean {
  return (byte >= 0x61 && byte <= 0x7a) || (byte >= 0x30 && byte <= 0x39) || byte >= 0x5f;
}

/** A reusable buffer in which a normalized statement is built. */
export class NormalizedText {
  /** The bytes appended so far, including any that did not fit. Lower it to take text back. */
  length = 0;
  readonly #bytes = new Uint8Array(maxNormalizedBytes);

  get isCut(): boolean {
    return this.length > maxNormalizedBytes;
  }

  /** Appends ASCII text. */
  add(text: string): void {
    for (let i = 0; i < text.length; i++) this.#bytes[this.length++] = text.charCodeAt(i);
  }

  copy(source: Uint8Array, start: number, end: number): void {
    const bytes = this.#bytes;
    const shift = this.length - start;
    const last = Math.min(end, maxNormalizedBytes - shift);
    for (let at = start; at < last; at++) bytes[at + shift] = source[at] as number;
    this.length = end + shift;
  }

  /** Returns true if the text from `start` on repeats the `length` bytes at `earlier`. */
  repeats(start: number, earlier: number, length: number): boolean {
    if (this.length - start !== length || this.isCut) return false;
    const bytes = this.#bytes;
    for (let i = 0; i < length; i++) if (bytes[start + i] !== bytes[earlier + i]) return false;
    return true;
  }

  /** Returns true if the text from `start` on is a single placeholder. */
  isPlaceholderFrom(start: number): boolean {
    return this.length === start + 1 && this.#bytes[start] === 0x3f;
  }

  /** Returns a 53-bit hash that ignores case, and any space that does not separate two words. */
  hash(): number {
    const bytes = this.#bytes;
    const end = Math.min(this.length, maxNormalizedBytes);
    let low = 0x811c9dc5;
    let high = 0x2545f491;
    let previous = space;
    for (let at = 0; at < end; at++) {
      const byte = foldedByte(bytes[at] as number);
      if (byte === space) {
        const next = at + 1 < end ? foldedByte(bytes[at + 1] as number) : space;
        if (!isInWord(previous) || !isInWord(next)) continue;
      }
      previous = byte;
      low = Math.imul(low ^ byte, 0x01000193);
      high = Math.imul(high ^ byte, 0x5bd1e995);
      high ^= high >>> 15;
    }
    return (high >>> 11) * 2 ** 32 + (low >>> 0);
  }

  toString(): string {
    const text = decoder.decode(this.#bytes.subarray(0, this.length)).trimEnd();
    return this.isCut ? `${text} /* ... */` : text;
  }
}
