/** An async queue between a producer loop and a consumer loop. */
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

  /** Signals that no more items will be pushed. */
  end(): void {
    this.#ended = true;
    this.#changed();
  }

  /** Makes all pending and future reads reject with `error`. */
  fail(error: Error): void {
    this.#error ??= error;
    this.#changed();
  }

  /** Resolves to the next item, or to undefined once the queue has ended and drained. */
  async next(): Promise<Item | undefined> {
    await this.#until(() => this.#items.length > 0 || this.#ended);
    const item = this.#items.shift();
    this.#changed();
    return item;
  }

  /** Resolves once fewer than `length` items are queued. */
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
