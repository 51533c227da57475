import type { Parcel } from './parcel.ts';

/** The sending end of a stream. It runs ahead of the reader by no more than its credit. */
export class StreamSender {
  #creditBytes: number;
  #isCancelled = false;
  #wake: (() => void) | undefined;

  constructor(creditBytes: number) {
    this.#creditBytes = creditBytes;
  }

  /** Resolves after the last parcel, or when the stream is cancelled. Rejects when `parcels` fails. */
  async send(
    parcels: AsyncIterable<Parcel<unknown>>,
    post: (parcel: Parcel<unknown>) => void,
  ): Promise<void> {
    for await (const parcel of parcels) {
      post(parcel);
      this.#creditBytes -= parcel.sizeBytes;
      while (this.#creditBytes <= 0 && !this.#isCancelled) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
      if (this.#isCancelled) return;
    }
  }

  /** The reader has used so many bytes. */
  credit(bytes: number): void {
    this.#creditBytes += bytes;
    this.#wake?.();
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#wake?.();
  }
}

/** What the reading end of a stream tells the sender. */
export interface ToSender {
  credit(bytes: number): void;
  cancel(): void;
}

/** The reading end of a stream. It is no generator, because a generator that waits for an item cannot be ended. */
export class StreamReader implements AsyncIterableIterator<unknown> {
  readonly #sender: ToSender;
  #items: { readonly value: unknown; readonly sizeBytes: number }[] = [];
  /** The size of the item that the reader has got last. It is in use until the reader asks for the next one. */
  #usedBytes = 0;
  #hasEnded = false;
  #error: Error | undefined;
  #wake: (() => void) | undefined;

  constructor(sender: ToSender) {
    this.#sender = sender;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** An item has arrived. */
  push(value: unknown, sizeBytes: number): void {
    this.#items.push({ value, sizeBytes });
    this.#wake?.();
  }

  /** No more items come. The reader gets the error behind those that have arrived. */
  end(error?: Error): void {
    this.#hasEnded = true;
    this.#error = error;
    this.#wake?.();
  }

  async next(): Promise<IteratorResult<unknown>> {
    if (this.#usedBytes > 0 && !this.#hasEnded) this.#sender.credit(this.#usedBytes);
    while (this.#items.length === 0 && !this.#hasEnded) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    const item = this.#items.shift();
    this.#usedBytes = item?.sizeBytes ?? 0;
    if (item !== undefined) return { done: false, value: item.value };
    if (this.#error !== undefined) throw this.#error;
    return { done: true, value: undefined };
  }

  async return(): Promise<IteratorResult<unknown>> {
    if (!this.#hasEnded) this.#sender.cancel();
    this.#items = [];
    this.end();
    return { done: true, value: undefined };
  }
}
