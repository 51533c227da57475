import type { Socket } from 'node:net';

/** The place of a client that is let in. */
export interface Place {
  /** The client has shown an accepted certificate. */
  leave(): void;
  /** The handshake has taken the processor for this time. Call it once, unless the client has left its place. */
  took(ms: number): void;
}

/** How long a client keeps its place at least that shows no accepted certificate. */
const STRANGER_MS = 1000;
/** Handshakes with the strangers of one group take this part of the processor at most. */
const STRANGERS_PART = 1 / 10;
/** A client that has waited for a place this long is given up. */
const WAIT_MS = 20_000;
/** How many clients of one group may wait. */
const MAX_WAITING = 1024;

interface Waiting {
  readonly socket: Socket;
  readonly start: (place: Place) => void;
}

interface Group {
  taken: number;
  /** The oldest first. Some may have left. */
  readonly waiting: Waiting[];
  /** The next place of a stranger becomes free at this time, or later. */
  freeAt: number;
}

/**
 * Limits the TLS handshakes with each group of clients, because a handshake can take the server much more work than the client.
 * Each needs a place. Clients with an accepted certificate give it back at once, so many may connect together. Strangers keep it:
 * however often they connect, they take only a small part of the processor.
 *
 * One handshake begins in each turn of the event loop, so that other requests have their turns between them.
 */
export class HandshakePlaces {
  readonly #places: number;
  /** Groups that have had no handshake for the longest time are first. */
  readonly #groups = new Map<string, Group>();
  #isScheduled = false;

  /** @param places the places of each group */
  constructor(places: number) {
    this.#places = places;
  }

  /** Calls `start` when there is a place for a client of this group, unless the socket is closed before. */
  enter(name: string, socket: Socket, start: (place: Place) => void): void {
    const group = this.#groups.get(name) ?? { taken: 0, waiting: [], freeAt: 0 };
    this.#groups.set(name, group);
    group.waiting.push({ socket, start });
    socket.setTimeout(WAIT_MS, () => socket.destroy());
    if (group.waiting.length > MAX_WAITING) group.waiting.shift()?.socket.destroy();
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

  /** False: nobody waits who could begin. */
  #startOne(): boolean {
    for (const [name, group] of this.#groups) {
      const next = group.taken < this.#places ? nextIn(group) : undefined;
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

  #take(group: Group): Place {
    group.taken++;
    let isTaken = true;
    let timer: NodeJS.Timeout | undefined;
    const leave = (): void => {
      if (!isTaken) return;
      isTaken = false;
      clearTimeout(timer);
      group.taken--;
      this.#schedule();
    };
    const took = (ms: number): void => {
      if (!isTaken) return;
      const now = performance.now();
      const at = Math.max(now + STRANGER_MS, group.freeAt);
      // The places of many strangers who came together become free one after the other.
      group.freeAt = at + Math.max(STRANGER_MS / this.#places, ms / STRANGERS_PART);
      timer = setTimeout(leave, at - now).unref();
    };
    return { leave, took };
  }
}

/** The newest is next. Old ones may have given up, and in a flood the others would all wait until they give up. */
function nextIn({ waiting }: Group): Waiting | undefined {
  let next = waiting.pop();
  while (next?.socket.destroyed) next = waiting.pop();
  return next;
}
