import { assert } from '../../base/assert.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { loadNativeAddon } from '../../native/addon.ts';
import { FastLane, type LaneAddress } from './fast-lane.ts';
import { MessageNumbers } from './message-numbers.ts';
import { SharedMemoryAccount } from './shared-memory-account.ts';
import type { Transfer } from './snapshot-stream.ts';
import type { FromRaft, ToRaft } from './thread-messages.ts';

/** A message port, or the Worker that has one. */
export interface Port {
  postMessage(message: unknown, transfer: Transfer): void;
  on(event: 'message', receive: (message: unknown) => void): unknown;
}

/** What travels through the port. `sequence` counts the batches of the channel, whichever way they take. */
interface Letter<Message> {
  readonly sequence: number;
  readonly batch: readonly Message[];
}

/**
 * One end of the channel between the main thread and the Raft thread. A message between threads costs microseconds and
 * wakes the other thread, so all messages of one turn of the event loop travel as one batch. A batch takes the fast lane
 * if there is one and the batch can be written as numbers, else the port. Messages arrive in the order of the calls.
 */
export class ThreadChannel<Out extends ToRaft | FromRaft, In extends ToRaft | FromRaft> {
  /** Called before a batch leaves. It may still `add` messages. */
  beforeFlush: () => void = () => {};
  readonly #port: Port;
  readonly #clock: Clock;
  readonly #outgoing = new MessageNumbers<Out>();
  readonly #incoming = new MessageNumbers<In>();
  #lane: FastLane<Out, In> | undefined;
  #heldMemory: SharedMemoryAccount | undefined;
  #receive: (message: In) => void = () => {};
  #sent = 0;
  #received = 0;
  #batch: Out[] = [];
  #transfer: ArrayBuffer[] = [];
  /** See `postLater`. */
  #later: (() => void) | undefined;
  #timer: Timer | undefined;
  #scheduled = false;
  readonly #flushInTurn = (): void => {
    this.#scheduled = false;
    this.flush();
  };

  constructor(port: Port, clock: Clock) {
    this.#port = port;
    this.#clock = clock;
  }

  /**
   * Calls `receive` for each message of the other thread, also for those that it has sent already. Call this once, before
   * `post`. @param lane this thread's end of the fast lane, if there is one
   */
  listen(receive: (message: In) => void, lane: LaneAddress | undefined): void {
    this.#receive = receive;
    this.#port.on('message', (letter) => this.#arrived(letter as Letter<In>));
    if (lane === undefined) return;
    const { addon } = loadNativeAddon();
    assert(addon !== undefined, 'a lane needs the addon');
    this.#heldMemory = new SharedMemoryAccount((bytes) => addon.adjustExternalMemory(bytes));
    const codec = {
      encode: this.#outgoing.encode.bind(this.#outgoing),
      decode: this.#incoming.decode.bind(this.#incoming),
    };
    this.#lane = new FastLane(lane, addon, codec, () => this.#drain());
    // Batches may have arrived before the doorbell was registered.
    this.#drain();
  }

  /** Sends a message at the end of this turn. The caller must not use the memory in `transfer` any more. */
  post(message: Out, transfer: Transfer = []): void {
    this.add(message, transfer);
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.#clock.nextTurn(this.#flushInTurn);
  }

  /**
   * For a message that no client waits for, and that may still grow. The channel calls `addMessage` before it takes any other message, or
   * after `withinMs`. Several calls with the same function until then count as one.
   */
  postLater(addMessage: () => void, withinMs: number): void {
    if (this.#later !== addMessage) this.#addLater();
    this.#later = addMessage;
    if (this.#scheduled || this.#timer !== undefined) return;
    this.#timer = this.#clock.after(withinMs, () => this.flush());
  }

  /** Adds a message to the next batch. */
  add(message: Out, transfer: Transfer = []): void {
    this.#addLater();
    this.#batch.push(message);
    for (const buffer of transfer) this.#transfer.push(buffer);
  }

  /** Sends the batch now. */
  flush(): void {
    this.#addLater();
    this.beforeFlush();
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#batch.length === 0) return;
    const batch = this.#batch;
    const transfer = this.#transfer;
    this.#batch = [];
    this.#transfer = [];
    const sequence = ++this.#sent;
    if (this.#lane?.post(sequence, batch) === true) return;
    this.#outgoing.seen(batch);
    const letter: Letter<Out> = { sequence, batch };
    this.#port.postMessage(letter, transfer);
  }

  /** Closes the fast lane. The owner of the port closes the port. Idempotent. */
  close(): void {
    this.#lane?.close();
  }

  #addLater(): void {
    const addMessage = this.#later;
    this.#later = undefined;
    addMessage?.();
  }

  /** A letter may overtake batches in the lane, and the other way round. The sequence numbers restore the order. */
  #arrived({ sequence, batch }: Letter<In>): void {
    this.#drain();
    assert(sequence === this.#received + 1, 'the lane has the batches before this letter');
    this.#received = sequence;
    this.#incoming.seen(batch);
    for (const message of batch) {
      if (message.type === 'propose') {
        for (const piece of message.pieces) {
          // The pages of a part are encoded at once, and not kept.
          if ('sizes' in piece) this.#heldMemory?.add(piece.memory);
        }
      }
      this.#receive(message);
    }
    this.#drain();
  }

  /** Receives the batches in the lane, up to the next letter that has not arrived yet. */
  #drain(): void {
    for (;;) {
      const batch = this.#lane?.take(this.#received + 1);
      if (batch === undefined) return;
      this.#received++;
      for (const message of batch) this.#receive(message);
    }
  }
}
