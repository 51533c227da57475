import { openFlag } from '../protocol/open-flags.ts';
import { IdleSessions, type Opening } from './idle-sessions.ts';
import type { Links } from './links.ts';
import { isPassing } from './outcomes.ts';
import { WireSession } from './wire-session.ts';

/** Lends sessions on this server that only read, while it follows a leader. So the reads of a cluster grow with its servers. */
export class FollowerSessions {
  readonly #links: Links;
  readonly #idle = new IdleSessions();

  constructor(links: Links) {
    this.#links = links;
  }

  /** This server follows, so `take` may find a session. */
  get available(): boolean {
    return this.#links.follows;
  }

  /** A session with a database open. Undefined: the leader has to answer. @throws DqliteError when the client may not open it */
  async take(opening: Opening): Promise<WireSession | undefined> {
    const idle = this.#idle.take(opening);
    if (idle !== undefined) return idle;
    const { database, identity } = opening;
    try {
      return await WireSession.open(this.#links.toHere(identity), database, openFlag.readsAnywhere);
    } catch (error) {
      if (isPassing(error)) return undefined;
      throw error;
    }
  }

  giveBack(opening: Opening, session: WireSession): void {
    this.#idle.giveBack(opening, session);
  }
}
