import type { Parcel } from './parcel.ts';

/**
 * The sending end of a stream. Credit-based flow control limits how far it can run ahead of the
 * reader.
 */
export class StreamSender {
  #creditBytes: number;
  #isCancelled = false;
  #wake: (() => void) | undefined;

  constructor(creditBytes: number) {
    this.#creditBytes = creditBytes;
  }

  /**
   * Resolves after the last parcel, or when the stream is cancelled. Rejects if `parcels` throws.
   */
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

  /** Restores credit for bytes that the reader has consumed. */
  credit(bytes: number): void {
    this.#creditBytes += bytes;
    this.#wake?.();
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#wake?.();
  }
}

/** The signals that a stream's reader sends back to its sender. */
export interface ToSender {
  credit(bytes: number): void;
  cancel(): void;
}

/**
 * The reading end of a stream. It is not a generator, because a generator cannot be cancelled while
 * it is waiting for an item.
 */
export class StreamReader implements AsyncIterableIterator<unknown> {
  readonly #sender: ToSender;
  #items: { readonly value: unknown; readonly sizeBytes: number }[] = [];
  /**
   * The size of the last item returned to the reader. This flow control credit is given back to the
   * sender only when the reader requests the next item.
   */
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

  /** Queues an item that has arrived. */
  push(value: unknown, sizeBytes: number): void {
    this.#items.push({ value, sizeBytes });
    this.#wake?.();
  }

  /** Ends the stream. The reader sees `error` only after it has consumed the queued items. */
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
