/** The number of pieces that are joined at once. */
const maxPieces = 4096;

/** Concatenates many short strings. With `+=`, each would keep 32 bytes or more until the end. */
export class TextBuilder {
  #text = '';
  readonly #pieces: string[] = [];

  add(piece: string): void {
    if (this.#pieces.push(piece) === maxPieces) this.#text += this.#pieces.splice(0).join('');
  }

  toString(): string {
    return this.#text + this.#pieces.join('');
  }
}
