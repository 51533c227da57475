import type { Clock, Timer } from '../../base/clock.ts';
import { Parcel } from './parcel.ts';

/** Sends a batch to the other thread, transferring the buffers in `moves`. */
export type SendBatch<Message> = (batch: readonly Message[], moves: readonly ArrayBuffer[]) => void;

/**
 * Coalesces all messages of one event loop turn into a single batch, because each message between
 * threads costs microseconds and wakes the other thread.
 */
export class Outbox<Message> {
  readonly #send: SendBatch<Message>;
  readonly #clock: Clock;
  #batch: Message[] = [];
  #moves: ArrayBuffer[] = [];
  /**
   * The deferred message, if any, which has yet to be created by calling `make`. See `addLater`.
   */
  #later: { readonly key: unknown; readonly make: () => Message | undefined } | undefined;
  #timer: Timer | undefined;
  /** When the last deferred message was created. */
  #madeAt: number;
  #isScheduled = false;
  readonly #flushInTurn = (): void => {
    this.#isScheduled = false;
    this.flush();
  };

  constructor(send: SendBatch<Message>, clock: Clock) {
    this.#send = send;
    this.#clock = clock;
    this.#madeAt = clock.now();
  }

  /**
   * Returns the value to put into the next message. If `value` is a `Parcel` (a wrapper for a value
   * that carries bytes), unwraps it and arranges for its buffers to be transferred with the batch.
   */
  unpack(value: unknown): unknown {
    if (!(value instanceof Parcel)) return value;
    this.#moves.push(...value.moves);
    return value.value;
  }

  /** Adds a message to the batch, which is sent at the end of this turn. */
  post(message: Message): void {
    this.add(message);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.nextTurn(this.#flushInTurn);
  }

  /** Adds a message to the batch without scheduling a flush, which is left to the caller. */
  add(message: Message): void {
    this.#makeLater();
    this.#batch.push(message);
  }

  /**
   * Defers a message: `make` is called just before another message is added, or after `withinMs` at
   * the latest. Repeated calls with the same `key` until then are coalesced. After a pause of that
   * length, nothing is likely to follow, so the message is sent at once.
   */
  addLater(key: unknown, make: () => Message | undefined, withinMs: number): void {
    if (this.#later?.key !== key) this.#makeLater();
    this.#later = { key, make };
    if (this.#isScheduled || this.#timer !== undefined) return;
    if (this.#clock.now() - this.#madeAt >= withinMs) this.flush();
    else this.#timer = this.#clock.after(withinMs, () => this.flush());
  }

  /** Sends the batch now. */
  flush(): void {
    this.#makeLater();
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#batch.length === 0) return;
    const [batch, moves] = [this.#batch, this.#moves];
    this.#batch = [];
    this.#moves = [];
    this.#send(batch, moves);
  }

  #makeLater(): void {
    const later = this.#later;
    if (later === undefined) return;
    this.#later = undefined;
    this.#madeAt = this.#clock.now();
    const message = later.make();
    if (message !== undefined) this.#batch.push(message);
  }
}
