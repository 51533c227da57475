import { openFlag } from '../../protocol/open-flags.ts';
import { IdleSessions, type SessionTarget } from './idle-sessions.ts';
import type { Links } from './links.ts';
import { isTransient } from './outcomes.ts';
import { WireSession } from './wire-session.ts';

/**
 * A pool of read-only sessions on this server, for use while it is a follower. This lets read
 * throughput scale with the number of servers.
 */
export class FollowerSessions {
  readonly #links: Links;
  readonly #idle = new IdleSessions();

  constructor(links: Links) {
    this.#links = links;
  }

  /** Whether this server is a follower, so that `take` can succeed. */
  get available(): boolean {
    return this.#links.follows;
  }

  /**
   * Returns a session with the database open, or undefined if the request has to go to the leader.
   * @throws DqliteError if the client is not allowed to open the database
   */
  async take(opening: SessionTarget): Promise<WireSession | undefined> {
    const idle = this.#idle.take(opening);
    if (idle !== undefined) return idle;
    const { database, identity } = opening;
    try {
      return await WireSession.open(
        this.#links.toLocal(identity),
        database,
        openFlag.readsAnywhere,
      );
    } catch (error) {
      if (isTransient(error)) return undefined;
      throw error;
    }
  }

  giveBack(opening: SessionTarget, session: WireSession): void {
    this.#idle.giveBack(opening, session);
  }
}
