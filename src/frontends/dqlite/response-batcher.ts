import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';

/**
 * The maximum delay for a batched response. If the oldest buffered response has waited this long
 * when another one is added, the batch is sent.
 */
const maxWaitMs = 0.5;

/**
 * Larger responses are sent immediately, since the system call is only a small part of their cost.
 */
const maxBytes = 2048;

const resolved = Promise.resolve();

/** A connection that can hold back a response. */
export interface GroupMember {
  /** Sends the buffered response, if there still is one. */
  sendWaiting(): void;
}

/**
 * Batches small responses to different clients and sends them once all requests that arrived
 * together have been served. A socket write runs a lot of kernel code and often wakes the client,
 * so writing after each request would leave the CPU caches cold for the next one. See
 * docs/design/front-ends.md.
 */
export class ResponseBatcher {
  readonly #clock: Clock;
  #members: GroupMember[] = [];
  /** The connection that produced the previous response. */
  #last: GroupMember | undefined;
  #beganAt = 0 as Instant;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Offers a connection's response for batching. If this returns false, the connection must send
   * the response now. Otherwise it must buffer the response until `sendWaiting` is called, which
   * happens before control returns to the event loop.
   */
  add(member: GroupMember, sizeBytes: number): boolean {
    // Batching gains nothing if only one client is active, which is assumed when two consecutive
    // responses go to the same connection.
    const isAlone = member === this.#last;
    this.#last = member;
    const isFirst = this.#members.length === 0;
    if (isAlone || sizeBytes > maxBytes || (!isFirst && this.#isOld())) {
      this.send();
      return false;
    }
    if (isFirst) this.#begin();
    this.#members.push(member);
    return true;
  }

  #isOld(): boolean {
    return this.#clock.now() - this.#beganAt >= maxWaitMs;
  }

  #begin(): void {
    this.#beganAt = this.#clock.now();
    // Send the batch in a microtask. A resolved promise is cheaper than `queueMicrotask`, which
    // allocates an object for Node's async hooks.
    void resolved.then(this.send);
  }

  /** Flushes all buffered responses. */
  readonly send = (): void => {
    const members = this.#members;
    if (members.length === 0) return;
    this.#members = [];
    for (const member of members) member.sendWaiting();
  };
}
