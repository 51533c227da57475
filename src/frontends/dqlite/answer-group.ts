import type { Clock } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';

/** When the oldest answer of a group has waited for this time, the next answer ends the group. */
const longestWaitMs = 0.5;

/** A longer answer leaves at once: its write is a small part of its work. */
const mostBytes = 2048;

const resolved = Promise.resolve();

/** A connection with an answer that waits. */
export interface GroupMember {
  /** Sends the answer that waits, if there still is one. */
  sendWaiting(): void;
}

/**
 * Sends short answers to different clients together, after the requests that arrived together are served. A write runs much code of the
 * kernel, and often wakes the client. The next request would then find the caches of the processor cold. See
 * docs/design/front-ends.md.
 */
export class AnswerGroup {
  readonly #clock: Clock;
  #members: GroupMember[] = [];
  /** The connection that had the last answer. */
  #last: GroupMember | undefined;
  #beganAt = 0 as Instant;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * A connection has an answer. False: it must send the answer now. True: it must keep the answer until `sendWaiting` is called, which happens
   * before the event loop goes on.
   */
  add(member: GroupMember, sizeBytes: number): boolean {
    // A client that is alone gains nothing.
    const isAlone = member === this.#last;
    this.#last = member;
    const isFirst = this.#members.length === 0;
    if (isAlone || sizeBytes > mostBytes || (!isFirst && this.#isOld())) {
      this.send();
      return false;
    }
    if (isFirst) this.#begin();
    this.#members.push(member);
    return true;
  }

  #isOld(): boolean {
    return this.#clock.now() - this.#beganAt >= longestWaitMs;
  }

  #begin(): void {
    this.#beganAt = this.#clock.now();
    // Cheaper than `queueMicrotask`, which makes an object for Node's async hooks.
    void resolved.then(this.send);
  }

  /** Sends all answers that wait. */
  readonly send = (): void => {
    const members = this.#members;
    if (members.length === 0) return;
    this.#members = [];
    for (const member of members) member.sendWaiting();
  };
}
