import { DqliteError, errorTable } from '../../base/errors.ts';
import { ClientSession } from '../../frontends/forwarding/client-session.ts';
import { IdleSessions, type SessionTarget } from '../../frontends/forwarding/idle-sessions.ts';
import type { Links } from '../../frontends/forwarding/links.ts';
import type { LocalLink } from '../../frontends/forwarding/local-link.ts';
import { hasLostDatabase, isInDoubt, isRefusal } from '../../frontends/forwarding/outcomes.ts';
import type { Sessions } from '../../frontends/forwarding/sessions.ts';
import { type Ran, type RowsReader, WireSession } from '../../frontends/forwarding/wire-session.ts';
import { type Identity, noRights } from '../../gateway/access/access.ts';
import type { Shared } from '../../gateway/sessions/shared.ts';
import { nameOfText } from '../../protocol/kinds.ts';
import { openFlag } from '../../protocol/open-flags.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import type { ReadPages } from './page-watcher.ts';

/** A read-only statement and its parameters. */
export interface Select {
  readonly database: string;
  readonly sql: string;
  readonly parameters: Parameters;
}

/** The end of a run. Only a run on this server has `pages`. */
export interface QueryRun {
  readonly ran: Ran;
  readonly pages?: ReadPages;
}

export interface QueryRunnerDependencies {
  readonly links: Links;
  readonly sessions: Sessions;
  readonly shared: Pick<Shared, 'consensus' | 'machine' | 'server'>;
}

/**
 * Runs live queries as ordinary reads, which see every previously acknowledged write. A result is
 * therefore never older than one that any server has already sent.
 */
export class QueryRunner {
  readonly #deps: QueryRunnerDependencies;
  readonly #idle = new IdleSessions();
  readonly #links = new WeakMap<WireSession, LocalLink>();

  constructor(deps: QueryRunnerDependencies) {
    this.#deps = deps;
  }

  /**
   * Runs a query on this server, and also returns the pages that it read. Returns undefined if this
   * server cannot currently serve the query.
   * @throws DqliteError, or any error from `reader`
   */
  async runLocally(
    select: Select,
    reader: RowsReader,
    stop: AbortSignal,
  ): Promise<QueryRun | undefined> {
    if (this.#isSpare()) return undefined;
    const opening = { database: select.database, identity: readerOf(select.database) };
    let session: WireSession | undefined;
    const close = (): void => session?.close();
    stop.addEventListener('abort', close);
    try {
      session = this.#takeIdle(opening) ?? (await this.#open(opening));
      stop.throwIfAborted();
      const pages = this.#links.get(session)?.session.open?.trackPages();
      const ran = await session.run(select.sql, select.parameters, reader);
      return pages && { ran, pages };
    } catch (error) {
      // A query is interrupted both when --statement-timeout expires and when this server gains or
      // loses leadership. Only the latter closes the session's database, which is how the two are
      // told apart.
      const isInterrupt =
        error instanceof DqliteError && error.wire === errorTable.interrupted.wire;
      const isLoss = isInterrupt && session !== undefined && !this.#isOpen(session);
      if (!(isLoss || isRefusal(error) || isInDoubt(error) || hasLostDatabase(error))) throw error;
      close();
      return undefined;
    } finally {
      stop.removeEventListener('abort', close);
      if (session !== undefined) this.#idle.giveBack(opening, session);
    }
  }

  /**
   * Runs a query on the leader, waiting for one if necessary, as `POST /app` would for this client.
   * @throws the same errors as `ClientSession.run`
   */
  async runOnLeader(
    select: Select,
    identity: Identity,
    reader: RowsReader,
    stop: AbortSignal,
  ): Promise<QueryRun> {
    const session = new ClientSession(this.#deps.sessions, { database: select.database, identity });
    const abort = (): void => session.abort();
    stop.addEventListener('abort', abort);
    try {
      return { ran: await session.run(select.sql, select.parameters, reader) };
    } finally {
      stop.removeEventListener('abort', abort);
      session.close();
    }
  }

  /**
   * Returns true if this server is a spare, which receives no log entries and therefore cannot
   * serve queries.
   */
  #isSpare(): boolean {
    const { consensus, server } = this.#deps.shared;
    const { servers } = consensus.latest.configuration;
    return servers.some(({ id, role }) => id === server.id && role === 'spare');
  }

  /**
   * Returns true if the session still has its database open. The database is closed when this
   * server gains or loses leadership.
   */
  #isOpen(session: WireSession): boolean {
    return this.#links.get(session)?.session.open !== undefined;
  }

  #takeIdle(opening: SessionTarget): WireSession | undefined {
    for (;;) {
      const session = this.#idle.take(opening);
      if (session === undefined || this.#isOpen(session)) return session;
      session.close();
    }
  }

  async #open({ database, identity }: SessionTarget): Promise<WireSession> {
    const { links, shared } = this.#deps;
    if (shared.machine.restoring) throw DqliteError.of('notLeader');
    // Open the database's replica first, which creates an empty one if it doesn't exist yet.
    // Followers and read-only clients can only open existing databases, but a live query must be
    // able to wait for a database's first write.
    const replica = shared.machine.open(nameOfText(database));
    try {
      let link: LocalLink | undefined;
      const session = await WireSession.open(
        (user) => {
          link = links.toLocal(identity)(user);
          return link;
        },
        database,
        openFlag.readsAnywhere,
      );
      if (link !== undefined) this.#links.set(session, link);
      return session;
    } finally {
      shared.machine.close(replica);
    }
  }
}

/**
 * Returns the identity under which a database's live queries run. SQLite rejects all writes under
 * this identity, and the SQL threads schedule it as a single client. Sharing it is safe because
 * results are the same for everyone with read access, and each subscription checks its own client's
 * access before sending each line.
 */
function readerOf(database: string): Identity {
  const name = nameOfText(database);
  const rightTo = (wanted: string) => (wanted === name ? ('read' as const) : undefined);
  return {
    name: `live:${database}`,
    proof: 'server',
    rights: { ...noRights, known: true, rightTo, ignoresSuspension: true },
  };
}
