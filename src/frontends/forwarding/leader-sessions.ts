import { setTimeout as pause } from 'node:timers/promises';
import { backoffMs } from '../../base/backoff.ts';
import { DqliteError } from '../../base/errors.ts';
import { openFlag } from '../../protocol/open-flags.ts';
import { IdleSessions, type SessionTarget } from './idle-sessions.ts';
import type { Links } from './links.ts';
import { isTransient } from './outcomes.ts';
import { WireSession } from './wire-session.ts';

/** How long clients wait for a leader. */
export const leaderWaitMs = 15_000;

/** The backoff between attempts to reach the leader. */
const backoff = { firstMs: 2, maxMs: 50 };

/** A pool of sessions on the leader, which may be this server or another one. */
export class LeaderSessions {
  readonly #links: Links;
  readonly #idle = new IdleSessions();
  /** The TLS credentials that this server used to open each session. */
  readonly #credentials = new WeakMap<WireSession, object | undefined>();

  constructor(links: Links) {
    this.#links = links;
  }

  /**
   * Returns a session with the database open and with no transaction or settings. Waits for a
   * leader if there is none.
   * @throws DqliteError `notLeader` if no leader is found in time, or the error from opening the
   * database
   */
  async take(opening: SessionTarget): Promise<WireSession> {
    return this.takeIdle(opening) ?? this.#open(opening);
  }

  /** Like `take`, but returns undefined instead of opening a session. */
  takeIdle(opening: SessionTarget): WireSession | undefined {
    for (;;) {
      const session = this.#idle.take(opening);
      if (session === undefined || !this.isOutdated(session)) return session;
      session.close();
    }
  }

  /**
   * Returns true if this server has renewed its certificate since it opened the session. The leader
   * closes the connection when the old certificate expires, so clients should move off it before
   * then.
   */
  isOutdated(session: WireSession): boolean {
    return this.#credentials.get(session) !== this.#links.credentials;
  }

  /** Returns a session to the pool. An open transaction is rolled back. */
  giveBack(opening: SessionTarget, session: WireSession): void {
    this.#idle.giveBack(opening, session);
  }

  /** Closes the idle sessions, because the leader may have changed. */
  forget(): void {
    this.#idle.forget();
  }

  async #open({ administers, database, identity }: SessionTarget): Promise<WireSession> {
    const flags = administers ? openFlag.administers : 0n;
    const deadline = performance.now() + leaderWaitMs;
    for (let retries = 0; ; retries++) {
      let reason = '';
      try {
        const { credentials } = this.#links;
        const openLink = await this.#links.toLeader(identity);
        const session = await WireSession.open(openLink, database, flags);
        this.#credentials.set(session, credentials);
        return session;
      } catch (error) {
        if (!isTransient(error)) throw error;
        const isNotLeader = error instanceof DqliteError && error.code === 'notLeader';
        reason = isNotLeader ? 'no leader was found in time' : (error as Error).message;
      }
      if (performance.now() > deadline) throw DqliteError.of('notLeader', reason);
      await pause(backoffMs(backoff, retries));
    }
  }
}
