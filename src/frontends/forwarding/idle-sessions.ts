import { clientKey, type Identity } from '../../gateway/access/access.ts';
import type { WireSession } from './wire-session.ts';

/** The database and the client identity for which a session is opened. */
export interface SessionTarget {
  readonly database: string;
  readonly identity: Identity;
  /** See `openFlag.administers`. It applies only to sessions on the leader. */
  readonly administers?: true;
}

/** An idle session is closed at the first periodic check after it has been idle for this long. */
const idleMs = 10_000;
const checkMs = 1000;
/**
 * The maximum number of idle sessions per client and database. It is generous because connecting
 * costs more than running a statement.
 */
const keptSessions = 256;

interface Idle {
  readonly session: WireSession;
  readonly since: number;
}

/**
 * Keeps sessions open for the next request from the same client to the same database. On this server,
 * only those of the latest client and database are kept, and only as long as `ConnectionPool` keeps
 * their connections.
 */
export class IdleSessions {
  /**
   * The idle sessions, keyed by client and database. In each list, the most recently used session
   * is last.
   */
  readonly #idle = new Map<string, Idle[]>();
  #timer: NodeJS.Timeout | undefined;

  /** Removes and returns a usable session, if there is one. */
  take(opening: SessionTarget): WireSession | undefined {
    const idle = this.#idle.get(keyOf(opening));
    for (;;) {
      const last = idle?.pop();
      if (last === undefined || last.session.usable) return last?.session;
    }
  }

  /** Returns a session to the pool, or closes it if it is not `reusable`. */
  giveBack(opening: SessionTarget, session: WireSession): void {
    if (!session.reusable) {
      session.close();
      return;
    }
    const key = keyOf(opening);
    if (!session.isRemote && !this.#idle.has(key)) this.forget();
    const idle = this.#idle.get(key) ?? [];
    this.#idle.set(key, idle);
    session.park(false);
    idle.push({ session, since: performance.now() });
    if (idle.length > keptSessions) idle.shift()?.session.close();
    this.#timer ??= setInterval(() => this.#closeUnused(), checkMs).unref();
  }

  /** Closes all idle sessions. */
  forget(): void {
    for (const idle of this.#idle.values()) {
      for (const { session } of idle) session.close();
    }
    this.#idle.clear();
  }

  #closeUnused(): void {
    const limit = performance.now() - idleMs;
    for (const [key, idle] of this.#idle) {
      while ((idle[0]?.since ?? limit) < limit) idle.shift()?.session.close();
      if (idle.length === 0) this.#idle.delete(key);
    }
    if (this.#idle.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}

/** The last result of `keyOf`. A new string would have to be hashed again for each lookup. */
let latest: (SessionTarget & { readonly key: string }) | undefined;

function keyOf({ administers, database, identity }: SessionTarget): string {
  if (administers) return `${keyOf({ database, identity })}\0administers`;
  if (latest?.identity === identity && latest.database === database) return latest.key;
  // NUL is a safe separator, since it cannot occur in a name.
  latest = { database, identity, key: `${clientKey(identity)}\0${database}` };
  return latest.key;
}
