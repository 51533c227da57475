import { DqliteError } from '../base/errors.ts';
import { IdleSessions, type Opening } from './idle-sessions.ts';
import type { Links } from './links.ts';
import { isPassing } from './outcomes.ts';
import { WireSession } from './wire-session.ts';

/** How long clients wait for a leader. */
export const LEADER_WAIT_MS = 15_000;

/** The pause between two attempts to reach the leader doubles up to this time. */
const LONGEST_PAUSE_MS = 50;

/** Lends sessions on the leader, which is this server or another one. */
export class LeaderSessions {
  readonly #links: Links;
  readonly #idle = new IdleSessions();
  /** The credentials of this server with which each session was opened. */
  readonly #credentials = new WeakMap<WireSession, object | undefined>();

  constructor(links: Links) {
    this.#links = links;
  }

  /**
   * A session with a database open, and without a transaction or settings. Waits for a leader if there is none.
   * @throws DqliteError `notLeader` when there is no leader in time, or the reason why the database cannot be opened
   */
  async take(opening: Opening): Promise<WireSession> {
    for (;;) {
      const session = this.#idle.take(opening);
      if (session === undefined) return this.#open(opening);
      if (!this.isOutdated(session)) return session;
      session.close();
    }
  }

  /**
   * This server has renewed its certificate since it opened the session. The leader closes the
   * connection when the old one ends, so a client should leave it before that.
   */
  isOutdated(session: WireSession): boolean {
    return this.#credentials.get(session) !== this.#links.credentials;
  }

  /** Takes back a session. An open transaction is rolled back. */
  giveBack(opening: Opening, session: WireSession): void {
    this.#idle.giveBack(opening, session);
  }

  /** Closes the sessions without a user, because the leader may have changed. */
  forget(): void {
    this.#idle.forget();
  }

  async #open({ database, identity }: Opening): Promise<WireSession> {
    const deadline = performance.now() + LEADER_WAIT_MS;
    for (let pauseMs = 2; ; pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
      let reason = '';
      try {
        const { credentials } = this.#links;
        const session = await WireSession.open(await this.#links.toLeader(identity), database);
        this.#credentials.set(session, credentials);
        return session;
      } catch (error) {
        if (!isPassing(error)) throw error;
        reason = (error as Error).message;
      }
      if (performance.now() > deadline) throw DqliteError.of('notLeader', reason);
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }
}
