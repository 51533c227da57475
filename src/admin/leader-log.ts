import type { Index } from '../base/ids.ts';
import type { Lineage } from '../protocol/cluster-lineage.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { ClientError } from '../wire/client-error.ts';
import { isUnknownRequest } from '../wire/queries/cluster.ts';
import type { LeaderAccess } from './leader-access.ts';

/**
 * Asks the leader how its log relates to the archive. Each question has a connection of its own,
 * because the response of a C server would end a shared one, and with it any transaction.
 */
export class LeaderLog {
  readonly #leader: LeaderAccess;
  readonly #database: string;

  /** @param database the client may flush the archive only if it may write to this database */
  constructor(leader: LeaderAccess, database: string) {
    this.#leader = leader;
    this.#database = database;
  }

  /** Returns undefined if the leader does not tell. */
  async lineage(): Promise<Lineage | undefined> {
    const leader = this.#leader;
    const request = { kind: 'archiveName', format: 0n } as const;
    const response = await leader.withRetries(() =>
      leader.withConnection((connection) =>
        connection.ask(request, 'report', leader.signal).catch(unlessAnswered),
      ),
    );
    return response && JSON.parse(response.report);
  }

  /** Returns an index that covers every write that a query has seen. A C server does not tell. */
  lastIndex(): Promise<Index | undefined> {
    const leader = this.#leader;
    return leader.withConnection((connection) =>
      connection
        .ask({ kind: 'newestEntry', after: 0 }, 'entry', leader.signal)
        .then(({ index }) => index as Index, unlessAnswered),
    );
  }

  /**
   * Has the log archived now. Returns the last index that is archived already, or undefined if the
   * cluster has no archive or does not tell.
   */
  flushArchive(): Promise<Index | undefined> {
    const leader = this.#leader;
    const filename = nameOfText(this.#database);
    return leader.withConnection((connection) =>
      connection
        .ask({ kind: 'flushArchive', format: 0n, filename, forwarded: 0n }, 'report', leader.signal)
        .then(({ report }) => (report ? (Number(report) as Index) : undefined), unlessAnswered),
    );
  }
}

/** Rethrows an error, unless the server has answered that it does not know or allow the request. */
function unlessAnswered(error: unknown): undefined {
  if (isUnknownRequest(error) || (error instanceof ClientError && error.code === 'refused')) return;
  throw error;
}
