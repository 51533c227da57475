import { clientKey, type Identity } from '../gateway/ports/access.ts';
import type { WireSession } from './wire-session.ts';

/** The database and the client of a session. */
export interface Opening {
  readonly database: string;
  readonly identity: Identity;
}

/** Sessions without a user are closed after this time, or a little later. */
const IDLE_MS = 10_000;
const CHECK_MS = 1000;
/** How many of them are kept for a client and a database. To open another one costs more than the statement. */
const KEPT_SESSIONS = 256;

interface Idle {
  readonly session: WireSession;
  readonly since: number;
}

/** Keeps sessions without a user for the next request of the same client to the same database. */
export class IdleSessions {
  /** By client and database. The session that was used last is at the end. */
  readonly #idle = new Map<string, Idle[]>();
  #timer: NodeJS.Timeout | undefined;

  /** Takes out a session that can be used. */
  take(opening: Opening): WireSession | undefined {
    const idle = this.#idle.get(keyOf(opening));
    for (;;) {
      const last = idle?.pop();
      if (last === undefined || last.session.usable) return last?.session;
    }
  }

  /** Keeps a session, or closes it when something of its client would reach the next one. */
  giveBack(opening: Opening, session: WireSession): void {
    if (!session.reusable) {
      session.close();
      return;
    }
    const key = keyOf(opening);
    const idle = this.#idle.get(key) ?? [];
    this.#idle.set(key, idle);
    idle.push({ session, since: performance.now() });
    if (idle.length > KEPT_SESSIONS) idle.shift()?.session.close();
    this.#timer ??= setInterval(() => this.#closeUnused(), CHECK_MS).unref();
  }

  /** Closes all, because their server may not be the right one any more. */
  forget(): void {
    for (const idle of this.#idle.values()) {
      for (const { session } of idle.splice(0)) session.close();
    }
  }

  #closeUnused(): void {
    const limit = performance.now() - IDLE_MS;
    for (const [key, idle] of this.#idle) {
      while ((idle[0]?.since ?? limit) < limit) idle.shift()?.session.close();
      if (idle.length === 0) this.#idle.delete(key);
    }
    if (this.#idle.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}

function keyOf({ database, identity }: Opening): string {
  // No name has this character.
  return `${clientKey(identity)}\0${database}`;
}
