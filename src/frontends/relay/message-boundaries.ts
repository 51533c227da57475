import { wordBytes } from '../../protocol/words.ts';

/** A header starts with the number of words in the body, as a 32-bit integer. */
const sizeBytes = 4;

/** Tracks where the messages of a stream end, without buffering them. */
export class MessageBoundaries {
  /** How many bytes of the current message's size have passed. */
  #sizeBytesSeen = 0;
  #words = 0;
  /** The bytes that remain of the current message, once its size is known. */
  #remainingBytes = 0;

  get isBetweenMessages(): boolean {
    return this.#remainingBytes === 0 && this.#sizeBytesSeen === 0;
  }

  pass(bytes: Uint8Array): void {
    let at = this.#remainingBytes;
    while (at < bytes.length) {
      this.#words += (bytes[at++] ?? 0) * 256 ** this.#sizeBytesSeen++;
      if (this.#sizeBytesSeen < sizeBytes) continue;
      at += (this.#words + 1) * wordBytes - sizeBytes;
      this.#words = 0;
      this.#sizeBytesSeen = 0;
    }
    this.#remainingBytes = at - bytes.length;
  }
}
