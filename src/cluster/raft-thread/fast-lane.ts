import { threadId } from 'node:worker_threads';
import { longestRecord, SharedRing } from '../../base/shared-ring.ts';
import type { NativeAddon } from '../../native/addon.ts';

/** Writes batches of messages as numbers, and reads them back. `MessageNumbers` implements it. */
export interface NumberCodec<Out, In> {
  encode(batch: readonly Out[], into: Float64Array, from: number): number;
  decode(from: Float64Array, start: number, end: number): In[];
}

/** One end of a fast lane. Plain data, which may cross to another thread. */
export interface LaneAddress {
  readonly outgoing: SharedArrayBuffer;
  readonly incoming: SharedArrayBuffer;
  /** The number of the doorbell that wakes this thread. */
  readonly ownBell: number;
  /** The number of the doorbell that wakes the other thread. */
  readonly otherBell: number;
}

/** The doorbells of native-aio. */
export type Doorbells = Pick<NativeAddon, 'Doorbell' | 'ringDoorbell'>;

/** How many doorbells of one thread have different numbers. */
const BELLS_OF_THREAD = 1024;

let lastBell = 0;

/** A number that no open doorbell of the process has: an application may run several servers, each on a thread of its own. */
function nextBell(): number {
  lastBell = (lastBell + 1) % BELLS_OF_THREAD;
  return (threadId * BELLS_OF_THREAD + lastBell) % 2 ** 32;
}

/** Makes a lane. Returns the end of this thread and the end of the other thread. */
export function newLane(): { readonly own: LaneAddress; readonly other: LaneAddress } {
  const [outgoing, incoming] = [new SharedRing().memory, new SharedRing().memory];
  const [ownBell, otherBell] = [nextBell(), nextBell()];
  return {
    own: { outgoing, incoming, ownBell, otherBell },
    other: { outgoing: incoming, incoming: outgoing, ownBell: otherBell, otherBell: ownBell },
  };
}

/**
 * Sends messages between two threads, much faster than a message port. The messages are numbers in rings of shared memory,
 * and each thread has a doorbell that wakes it. (With a port the other thread wakes up twice, because the sender still holds
 * a lock that it needs.)
 */
export class FastLane<Out, In> {
  readonly #doorbells: Doorbells;
  readonly #codec: NumberCodec<Out, In>;
  readonly #outgoing: SharedRing;
  readonly #incoming: SharedRing;
  readonly #bell: { close(): void };
  readonly #otherBell: number;
  readonly #record = new Float64Array(longestRecord);

  /**
   * @param onRing called when a batch may have arrived: then call `take`. Batches may have arrived before the doorbell was
   * registered, so also call `take` once at the beginning.
   */
  constructor(
    address: LaneAddress,
    doorbells: Doorbells,
    codec: NumberCodec<Out, In>,
    onRing: () => void,
  ) {
    this.#doorbells = doorbells;
    this.#codec = codec;
    this.#outgoing = new SharedRing(address.outgoing);
    this.#incoming = new SharedRing(address.incoming);
    this.#otherBell = address.otherBell;
    this.#bell = new doorbells.Doorbell(address.ownBell, onRing);
  }

  /** Sends a batch and wakes the other thread. Returns false when the batch must take the message port. */
  post(sequence: number, batch: readonly Out[]): boolean {
    const record = this.#record;
    const end = this.#codec.encode(batch, record, 1);
    if (end === 0) return false;
    record[0] = sequence;
    if (!this.#outgoing.put(record, end)) return false;
    this.#doorbells.ringDoorbell(this.#otherBell);
    return true;
  }

  /** Removes and returns the batch with this number. Undefined: it has not arrived, or it takes the message port. */
  take(sequence: number): In[] | undefined {
    if (this.#incoming.first !== sequence) return undefined;
    const end = this.#incoming.take(this.#record);
    return this.#codec.decode(this.#record, 1, end);
  }

  /** After this `onRing` is not called any more. Idempotent. */
  close(): void {
    this.#bell.close();
  }
}
