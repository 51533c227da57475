import { DqliteError, errorTable } from '../base/errors.ts';
import { anySignal } from '../base/signals.ts';
import { DatabaseConnection } from '../client/internal.ts';
import { openFlag } from '../protocol/open-flags.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Connection } from '../wire/connection.ts';
import { pause } from '../wire/deadline.ts';
import { connectToLeader, refusedForMs, ServerList } from '../wire/leader.ts';
import type { Dial } from '../wire/socket.ts';
import { type ListedDatabase, type ListOptions, listDatabasesOn } from './database-list.ts';
import { DumpConnection } from './dump.ts';

const retryPauseMs = 100;
/**
 * The maximum number of retries after a lost connection. Without it, a command would keep retrying
 * until its timeout against a server that drops every connection.
 */
const maxLostConnections = 5;
/**
 * How long a command tolerates refused connections once it has reached the cluster. The servers may
 * be restarting.
 */
const restartMs = 15_000;

type Idle = { connection: Connection; dumps: DumpConnection };

/** Connects a command to the current leader, and follows leader changes. */
export class LeaderAccess {
  readonly dial: Dial;
  readonly signal: AbortSignal | undefined;
  readonly #servers: ServerList;
  readonly #firstWaitMs: number | undefined;
  #hasReached = false;
  /** The idle connections, during `reusingConnections`. */
  #idle: Partial<Idle> | undefined;

  /**
   * @param firstWaitMs limits the first search for a leader. If it expires, nothing has been sent,
   * and the error is a `DqliteError`.
   */
  constructor(
    servers: readonly string[],
    dial: Dial,
    signal: AbortSignal | undefined,
    firstWaitMs?: number,
  ) {
    this.#firstWaitMs = firstWaitMs;
    this.#servers = new ServerList(servers, dial);
    this.dial = dial;
    this.signal = signal;
  }

  /** Calls `work` with a new connection to the leader, and closes the connection afterwards. */
  async withConnection<T>(work: (connection: Connection) => Promise<T>): Promise<T> {
    const connection = await this.#connect();
    try {
      return await work(connection);
    } finally {
      connection.close();
    }
  }

  /** Like `withConnection`, with a database open. */
  withDatabase<T>(
    name: string,
    work: (database: DatabaseConnection, connection: Connection) => Promise<T>,
  ): Promise<T> {
    const [connect, { replaces }] = [() => this.#connect(), openFlag];
    return this.#lend('connection', connect, async (connection) =>
      work(await DatabaseConnection.open(connection, name, this.signal, {}, replaces), connection),
    );
  }

  /** Calls `work` with a connection like that of `openDumps`. */
  withDumps<T>(work: (dumps: DumpConnection) => Promise<T>): Promise<T> {
    const [connect, reused] = [() => this.openDumps(), this.#idle?.dumps];
    return this.#lend('dumps', connect, async (dumps) => {
      if (dumps === reused) await dumps.confirmLeader();
      return work(dumps);
    });
  }

  /**
   * Lets `withDatabase` and `withDumps` keep their connections until `work` ends. Finding the leader
   * costs more than loading a small database.
   */
  async reusingConnections(work: () => Promise<void>): Promise<void> {
    this.#idle = {};
    await work().finally(() => {
      for (const connection of Object.values(this.#idle ?? {})) connection.close();
      this.#idle = undefined;
    });
  }

  /** A connection is reused only if its work has succeeded. */
  async #lend<K extends keyof Idle, T>(
    kind: K,
    open: () => Promise<Idle[K]>,
    work: (connection: Idle[K]) => Promise<T>,
  ): Promise<T> {
    const idle: Partial<Idle> = this.#idle ?? {};
    const kept: Idle[K] | undefined = idle[kind];
    delete idle[kind];
    const connection = kept ?? (await open());
    try {
      const result = await work(connection);
      if (idle === this.#idle) idle[kind] ??= connection;
      return result;
    } finally {
      if (idle[kind] !== connection) connection.close();
    }
  }

  async #connect(): Promise<Connection> {
    if (this.#hasReached) return connectToLeader(this.#servers, this.signal, restartMs);
    const limit = this.#firstWaitMs === undefined ? [] : [AbortSignal.timeout(this.#firstWaitMs)];
    const signal = anySignal(this.signal === undefined ? limit : [this.signal, ...limit]);
    try {
      const connection = await connectToLeader(this.#servers, signal, refusedForMs);
      this.#hasReached = true;
      return connection;
    } catch (error) {
      if (limit[0]?.aborted !== true || this.#hasReached) throw error;
      throw DqliteError.of('notLeader', 'no leader was found in time');
    }
  }

  /**
   * Opens a connection whose dumps include every write acknowledged before this call. The caller
   * must close it.
   */
  async openDumps(): Promise<DumpConnection> {
    const leader = await this.withConnection(async (connection) => connection);
    const dumps = await DumpConnection.open(leader.dialed, this.signal, this.#servers.dial);
    try {
      if (leader.isIndirect) await dumps.relay();
      await dumps.confirmLeader();
      return dumps;
    } catch (error) {
      dumps.close();
      throw error;
    }
  }

  /** Lists the databases, as of every write that was acknowledged before this call. */
  listDatabases(options?: ListOptions): Promise<readonly ListedDatabase[]> {
    return this.withConnection(async (connection) => {
      // See `DumpConnection.confirmLeader`.
      connection.send({ kind: 'newestEntry', after: 0 });
      const response = await connection.receive(this.signal);
      if (response.kind === 'failure' && response.code !== errorTable.unrecognizedSchema.wire)
        throw ClientError.ofFailure(response.code, response.message);
      return listDatabasesOn(connection, this.signal, options);
    });
  }

  /**
   * Runs `attempt`, and retries it after a leader change or a lost connection. A failed attempt
   * must have no side effects, unless `isOnce`: then only a definite rejection is retried.
   */
  async withRetries<T>(attempt: () => Promise<T>, isOnce = false): Promise<T> {
    for (let lost = 0; ; ) {
      try {
        return await attempt();
      } catch (error) {
        if (!isLeaderChange(error) || (isOnce && isUncertain(error))) throw error;
        if (error.code === 'connection' && ++lost > maxLostConnections) throw error;
      }
      await pause(retryPauseMs, this.signal);
    }
  }
}

function isLeaderChange(error: unknown): error is ClientError {
  const codes = ['notLeader', 'leadershipLost', 'connection'];
  return error instanceof ClientError && codes.includes(error.code);
}

/** Reports whether a request that failed with this error may nevertheless have been executed. */
export function isUncertain(error: unknown): boolean {
  return !(error instanceof ClientError && ['notLeader', 'busy', 'refused'].includes(error.code));
}
