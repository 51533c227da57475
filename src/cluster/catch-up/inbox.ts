/** A queue between two loops. */
export class Inbox<Item> {
  readonly #items: Item[] = [];
  #ended = false;
  #error: Error | undefined;
  #waiting: (() => void)[] = [];

  get length(): number {
    return this.#items.length;
  }

  push(item: Item): void {
    this.#items.push(item);
    this.#changed();
  }

  /** No more items come. */
  end(): void {
    this.#ended = true;
    this.#changed();
  }

  /** From now on all readers get this error. */
  fail(error: Error): void {
    this.#error ??= error;
    this.#changed();
  }

  /** The next item. Undefined after the last one. */
  async next(): Promise<Item | undefined> {
    await this.#until(() => this.#items.length > 0 || this.#ended);
    const item = this.#items.shift();
    this.#changed();
    return item;
  }

  /** Resolves when fewer items than `length` wait. */
  shorterThan(length: number): Promise<void> {
    return this.#until(() => this.#items.length < length);
  }

  async #until(isTrue: () => boolean): Promise<void> {
    while (this.#error === undefined && !isTrue()) {
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    if (this.#error !== undefined) throw this.#error;
  }

  #changed(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }
}
