import { DqliteError } from '../base/errors.ts';
import type { Identity } from '../gateway/ports/access.ts';
import { IdleSessions, type Opening } from './idle-sessions.ts';
import type { OpenLink } from './link.ts';
import { isPassing } from './outcomes.ts';
import { WireSession } from './wire-session.ts';

/** What `LeaderSessions` needs to find the leader. */
export interface LeaderSessionsDependencies {
  /** The way to the server that leads now, or is about to. */
  readonly findLeader: (identity: Identity) => Promise<OpenLink>;
  /** How long clients wait for a leader. */
  readonly waitMs: number;
}

/** The pause before the leader is looked for again. */
const PAUSE_MS = 50;

/** Lends sessions on the leader, which is this server or another one. */
export class LeaderSessions {
  readonly #deps: LeaderSessionsDependencies;
  readonly #idle = new IdleSessions();

  constructor(deps: LeaderSessionsDependencies) {
    this.#deps = deps;
  }

  /**
   * A session with a database open, and without a transaction or settings. Waits for a leader if there is none.
   * @throws DqliteError `notLeader` when there is no leader in time, or the reason why the database cannot be opened
   */
  async take(opening: Opening): Promise<WireSession> {
    return this.#idle.take(opening) ?? (await this.#open(opening));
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
    const deadline = performance.now() + this.#deps.waitMs;
    for (;;) {
      let reason = '';
      try {
        return await WireSession.open(await this.#deps.findLeader(identity), database);
      } catch (error) {
        if (!isPassing(error)) throw error;
        reason = (error as Error).message;
      }
      if (performance.now() > deadline) throw DqliteError.of('notLeader', reason);
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
  }
}
