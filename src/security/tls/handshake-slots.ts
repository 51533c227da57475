import type { Socket } from 'node:net';

/** A handshake slot held by one client. */
export interface HandshakeSlot {
  /**
   * Releases the slot immediately. Call it when the client has presented an accepted certificate.
   */
  release(): void;
  /**
   * Reports the CPU time that the handshake used, and schedules the delayed release of the slot.
   * Call it exactly once, unless the slot has already been released with `release`.
   */
  releaseAfterDelay(cpuMs: number): void;
}

/**
 * A client needs one of a limited number of slots to start a TLS handshake. If it does not present
 * an accepted certificate, its slot stays occupied for at least this long, which limits how often
 * such clients can connect.
 */
const unauthenticatedHoldMs = 1000;
/**
 * Clients are divided into groups for rate limiting. This is the maximum share of a CPU that may be
 * spent on TLS handshakes with the unauthenticated clients of one group.
 */
const unauthenticatedCpuShare = 1 / 10;
/** A client is disconnected after waiting this long for a slot. */
const waitMs = 20_000;
/** The maximum number of waiting clients per group. */
const maxWaiting = 1024;

interface Waiting {
  readonly socket: Socket;
  readonly start: (slot: HandshakeSlot) => void;
}

interface Group {
  taken: number;
  /**
   * The clients waiting for a handshake slot, oldest first. Some of their sockets may already be
   * closed.
   */
  readonly waiting: Waiting[];
  /** The earliest time at which the next slot held by an unauthenticated client may be released. */
  freeAt: number;
}

/**
 * Rate-limits TLS handshakes per group of clients, because a handshake can cost the server far more
 * than the client. Each handshake needs a slot. A client with an accepted certificate releases its
 * slot immediately, so many of them can connect at once. Other clients hold theirs for a while, so
 * they use only a small share of the CPU however often they connect.
 *
 * At most one handshake starts per event loop iteration, so that requests can run in between.
 */
export class HandshakeSlots {
  readonly #capacity: number;
  /** In round-robin order: the group that has gone longest without a handshake is first. */
  readonly #groups = new Map<string, Group>();
  #isScheduled = false;

  /** @param capacity the number of slots per group */
  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  /** Calls `start` once the named group has a free slot, unless the socket closes first. */
  enter(name: string, socket: Socket, start: (slot: HandshakeSlot) => void): void {
    const group = this.#groups.get(name) ?? { taken: 0, waiting: [], freeAt: 0 };
    this.#groups.set(name, group);
    group.waiting.push({ socket, start });
    socket.setTimeout(waitMs, () => socket.destroy());
    if (group.waiting.length > maxWaiting) group.waiting.shift()?.socket.destroy();
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      if (this.#startOne()) this.#schedule();
    });
  }

  /** Starts one handshake. Returns false if no waiting client can get a slot. */
  #startOne(): boolean {
    for (const [name, group] of this.#groups) {
      const next = group.taken < this.#capacity ? nextIn(group) : undefined;
      if (next === undefined) {
        if (group.taken === 0) this.#groups.delete(name);
        continue;
      }
      this.#groups.delete(name);
      this.#groups.set(name, group);
      next.socket.setTimeout(0);
      next.start(this.#take(group));
      return true;
    }
    return false;
  }

  #take(group: Group): HandshakeSlot {
    group.taken++;
    let isTaken = true;
    let timer: NodeJS.Timeout | undefined;
    let chargeMs = 0;
    const vacate = (): void => {
      isTaken = false;
      group.taken--;
      this.#schedule();
    };
    const release = (): void => {
      if (!isTaken) return;
      clearTimeout(timer);
      // Without this refund, busy clients with certificates would make other slots stay taken ever longer.
      group.freeAt -= chargeMs;
      vacate();
    };
    const releaseAfterDelay = (cpuMs: number): void => {
      if (!isTaken) return;
      const now = performance.now();
      const at = Math.max(now + unauthenticatedHoldMs, group.freeAt);
      // Stagger the release of the slots when many unauthenticated clients connect at once.
      chargeMs = Math.max(unauthenticatedHoldMs / this.#capacity, cpuMs / unauthenticatedCpuShare);
      group.freeAt = at + chargeMs;
      timer = setTimeout(vacate, at - now).unref();
    };
    return { release, releaseAfterDelay };
  }
}

/**
 * Picks the newest waiting client (LIFO). Older ones may have given up already, and during a flood
 * a FIFO queue would make every client wait until it times out.
 */
function nextIn({ waiting }: Group): Waiting | undefined {
  let next = waiting.pop();
  while (next?.socket.destroyed) next = waiting.pop();
  return next;
}
