import { DqliteError, errorTable } from '../base/errors.ts';
import { type Identity, noRights } from '../gateway/ports/access.ts';
import type { Shared } from '../gateway/sessions/shared.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { openFlag } from '../protocol/open-flags.ts';
import type { Parameters } from '../protocol/parameters.ts';
import { ClientSession } from '../sessions/client-session.ts';
import { IdleSessions, type Opening } from '../sessions/idle-sessions.ts';
import type { Links } from '../sessions/links.ts';
import type { LocalLink } from '../sessions/local-link.ts';
import { hasLostDatabase, isInDoubt, isRefusal } from '../sessions/outcomes.ts';
import type { Sessions } from '../sessions/sessions.ts';
import { type RowsReader, WireSession } from '../sessions/wire-session.ts';
import type { ReadPages } from './page-watch.ts';

/** A statement that only reads, with its values. */
export interface Select {
  readonly database: string;
  readonly sql: string;
  readonly parameters: Parameters;
}

/** The dependencies of `QueryRunner`. */
export interface QueryRunnerDependencies {
  readonly links: Links;
  readonly sessions: Sessions;
  readonly shared: Pick<Shared, 'consensus' | 'machine' | 'server'>;
}

/** Runs live queries as ordinary reads, which see everything that was acknowledged before. So no result is older than one that any server has sent. */
export class QueryRunner {
  readonly #deps: QueryRunnerDependencies;
  readonly #idle = new IdleSessions();
  readonly #links = new WeakMap<WireSession, LocalLink>();

  constructor(deps: QueryRunnerDependencies) {
    this.#deps = deps;
  }

  /**
   * Runs a query on this server, and returns the pages that it has read. Undefined: this server cannot answer now.
   * @throws DqliteError, or the error of the reader
   */
  async here(
    select: Select,
    reader: RowsReader,
    stop: AbortSignal,
  ): Promise<ReadPages | undefined> {
    if (this.#isSpare()) return undefined;
    const opening = { database: select.database, identity: readerOf(select.database) };
    let session: WireSession | undefined;
    const close = (): void => session?.close();
    stop.addEventListener('abort', close);
    try {
      session = this.#takeIdle(opening) ?? (await this.#open(opening));
      stop.throwIfAborted();
      const pages = this.#links.get(session)?.session.open?.notePages();
      await session.run(select.sql, select.parameters, reader);
      return pages;
    } catch (error) {
      // A statement is interrupted after --statement-timeout, but also when this server changes its role.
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

  /** Runs a query as `POST /app` would for this client: on the leader, for which it waits. @throws as `ClientSession.run` */
  async anywhere(select: Select, identity: Identity, reader: RowsReader, stop: AbortSignal) {
    const session = new ClientSession(this.#deps.sessions, { database: select.database, identity });
    const abort = (): void => session.abort();
    stop.addEventListener('abort', abort);
    try {
      await session.run(select.sql, select.parameters, reader);
    } finally {
      stop.removeEventListener('abort', abort);
      session.close();
    }
  }

  /** A spare gets no entries of the log. */
  #isSpare(): boolean {
    const { consensus, server } = this.#deps.shared;
    const { servers } = consensus.latest.configuration;
    return servers.some(({ id, role }) => id === server.id && role === 'spare');
  }

  /** A session loses its database when this server begins or ends to lead. */
  #isOpen(session: WireSession): boolean {
    return this.#links.get(session)?.session.open !== undefined;
  }

  #takeIdle(opening: Opening): WireSession | undefined {
    for (;;) {
      const session = this.#idle.take(opening);
      if (session === undefined || this.#isOpen(session)) return session;
      session.close();
    }
  }

  async #open({ database, identity }: Opening): Promise<WireSession> {
    const { links, shared } = this.#deps;
    if (shared.machine.restoring) throw DqliteError.of('notLeader');
    // Followers and readers open only databases that the server has. A live query may wait for the first write.
    const replica = shared.machine.open(nameOfText(database));
    try {
      let link: LocalLink | undefined;
      const session = await WireSession.open(
        (user) => {
          link = links.toHere(identity)(user);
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
 * The client as which the live queries of a database run. SQLite refuses it every write, and SQL threads give it the share of one client. A
 * result is the same for all who may read the database, and each subscription checks that right for each line.
 */
function readerOf(database: string): Identity {
  const name = nameOfText(database);
  const rightTo = (wanted: string) => (wanted === name ? ('read' as const) : undefined);
  return {
    name: `live:${database}`,
    proof: 'server',
    rights: { ...noRights, known: true, rightTo },
  };
}
