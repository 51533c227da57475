import { errorTable } from '../base/error-table.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Connection } from '../wire/connection.ts';
import { type Deadline, pause, untilAborted } from '../wire/deadline.ts';
import { ConnectionCaps } from './connection-caps.ts';
import type { DatabaseConnection } from './database-connection.ts';
import { Waiters } from './waiters.ts';

/** Connects to a server, and opens the database if one is named. */
export type OpenConnection = (
  signal: AbortSignal | undefined,
  database: string | undefined,
) => Promise<DatabaseConnection>;

/** A connection that has been idle for this long is tested before it is used. */
export const trustedMs = 1000;
/** If that test takes this long, a new connection is opened for comparison. */
const slowPingMs = 300;
/** The time that a server gets to notice the connections that `makeRoom` has closed. */
const closingMs = 20;

/**
 * A pool of connections. Each call has exclusive use of a connection while it runs, and waiting calls
 * are served in FIFO order. Closed connections are replaced on demand. Once the pool is full, a call
 * for another database takes over the connection that has been idle longest. If a database refuses
 * a further connection, its calls wait for those that it has accepted.
 */
export class ConnectionPool {
  /** Called whenever a connection is acquired. */
  onUse: () => void = () => {};
  /** Closes the client's connections outside this pool, after a refusal. Returns false if it had none. */
  makeRoom: () => boolean = () => false;
  /**
   * Whether a full server may close the connections that have been idle for `trustedMs`. Set this only
   * if they hold no state.
   */
  parksIdle = false;
  readonly openConnection: OpenConnection;
  readonly #limit: number;
  readonly #idle: DatabaseConnection[] = [];
  readonly #inUse = new Set<DatabaseConnection>();
  readonly #waiters = new Waiters();
  readonly #caps = new ConnectionCaps();
  /** The database of each connection that is being opened. */
  readonly #opening: (string | undefined)[] = [];
  /** When a connection last came back closed. Whatever broke it may have broken the idle ones too. */
  #lostAt = 0;
  #closed = false;
  #parking: NodeJS.Timeout | undefined;

  /** @param limit the maximum number of open connections */
  constructor(openConnection: OpenConnection, limit: number) {
    this.openConnection = openConnection;
    this.#limit = limit;
  }

  /** Whether any connection is in use. */
  get isBusy(): boolean {
    return this.#inUse.size > 0;
  }

  /** The longest time for which any call has been waiting for a response. */
  get silentMs(): number {
    return Math.max(0, ...[...this.#inUse].map(({ silentMs }) => silentMs));
  }

  /** Returns the servers on which a call has been waiting for a response for at least `ms`. */
  silentServers(ms: number): string[] {
    const silent = [...this.#inUse].filter(({ silentMs }) => silentMs >= ms);
    return [...new Set(silent.map(({ address }) => address))];
  }

  /** Closes all connections to an unresponsive server. */
  closeAllTo(address: string): void {
    for (const connection of [...this.#idle, ...this.#inUse]) {
      if (connection.address === address) connection.giveUp('it is not responding');
    }
  }

  /**
   * Closes all connections that do not lead to `leader`. One that knows the leader by an earlier
   * address is kept if `responds` finds a server where it was dialed.
   */
  async closeOthers(
    leader: Connection,
    responds: (dialed: string) => Promise<boolean>,
  ): Promise<void> {
    const others = [...this.#idle, ...this.#inUse].filter(
      ({ address }) => address !== leader.address,
    );
    await Promise.all(
      others.map(async (connection) => {
        if (connection.leaderId === leader.route?.id && (await responds(connection.dialed))) return;
        connection.giveUp('it is not responding, and another server is the leader');
      }),
    );
  }

  /**
   * Returns a connection for the caller's exclusive use until it calls `release`.
   * @param database undefined for requests that need no open database
   * @param session with `fresh`, the connection has no settings or tables from an earlier use
   */
  async acquire(
    deadline: Deadline | undefined,
    database: string | undefined,
    session?: 'fresh',
  ): Promise<DatabaseConnection> {
    for (;;) {
      while (this.#isCapped(database)) await this.#waitAtCap(database, deadline);
      const idle = this.#takeIdle(database);
      if (idle !== undefined) {
        this.#use(idle);
        const works = !this.#isSuspect(idle) || (await this.#passesTest(idle, deadline));
        if (works && idle.database === database && session === undefined) return idle;
        const onRefusal = (error: unknown): unknown =>
          this.#capsAfter(error, database) ? asRetryable(error) : error;
        const deferral = session === undefined ? onRefusal : undefined;
        const reopening = works ? idle.reopen(database, deadline, deferral) : undefined;
        const moved = reopening instanceof Promise ? await reopening : reopening;
        this.#inUse.delete(idle);
        if (moved !== undefined) return this.#use(moved);
      } else if (this.#hasRoom) {
        const opened = await this.#open(deadline, database, true);
        if (opened !== undefined) return opened;
      } else await this.#waiters.wait(deadline);
    }
  }

  /**
   * Returns whether an acquired connection that has been idle still works, and closes it if not. A
   * NAT or firewall drops idle connections silently, and a write sent on one has an unknown outcome.
   */
  async isAlive(connection: DatabaseConnection): Promise<boolean> {
    if (this.#isSuspect(connection)) {
      const answered = new AbortController();
      void this.#closeIfOvertaken(connection, answered.signal);
      await connection.ping();
      answered.abort();
    }
    return connection.usable;
  }

  /**
   * Like `acquire`, but always opens a new connection. The caller must close that connection before
   * calling `release`.
   * @param keepsIdle if false, an idle connection is closed to make room in the pool. Pass true if
   * idle connections hold session state, such as temporary tables, that must survive
   */
  async acquireNew(
    deadline: Deadline | undefined,
    database: string,
    keepsIdle: boolean,
  ): Promise<DatabaseConnection> {
    for (;;) {
      while (this.#isCapped(database)) await this.#waitAtCap(database, deadline);
      const idle = this.#takeIdle(database);
      if (idle !== undefined && keepsIdle) this.#idle.push(idle);
      else idle?.close();
      if (this.#hasRoom) {
        // A connection that is kept idle would never make room.
        const opened = await this.#open(deadline, database, !keepsIdle);
        if (opened !== undefined) return opened;
      } else await this.#waiters.wait(deadline);
    }
  }

  /**
   * Returns a connection to the pool.
   * @param leaderGone whether the connection's server has lost leadership. If so, this connection
   * is closed, and so are all idle connections, since they are connected to the same server
   */
  release(connection: DatabaseConnection, leaderGone = false): void {
    this.#inUse.delete(connection);
    if (leaderGone) {
      connection.close();
      this.closeIdle();
    }
    if (this.#closed) connection.close();
    if (connection.usable) this.#idle.push(connection);
    else this.#lostAt = performance.now();
    if (this.parksIdle) this.#parkLater();
    this.#caps.wakeOne(connection.database);
    this.#waiters.wakeOne();
  }

  /** Returns false if there was no idle connection. */
  closeIdle(): boolean {
    const idle = this.#idle.splice(0);
    for (const connection of idle) connection.close();
    return idle.length > 0;
  }

  /** Closes all connections, including those in use. */
  close(): void {
    this.#closed = true;
    for (const connection of [...this.#idle.splice(0), ...this.#inUse]) connection.close();
    this.#caps.clear();
    this.#waiters.wakeAll();
  }

  get #hasRoom(): boolean {
    return this.#inUse.size + this.#opening.length < this.#limit;
  }

  /** Counts a database's connections among `connections`, and those that are being opened. */
  #countFor(database: string | undefined, connections: Iterable<DatabaseConnection>): number {
    const open = [...connections].filter((one) => one.database === database && one.usable);
    return open.length + this.#opening.filter((name) => name === database).length;
  }

  #isCapped(database: string | undefined): boolean {
    const cap = this.#caps.of(database);
    return cap !== undefined && this.#countFor(database, this.#inUse) >= cap;
  }

  #waitAtCap(database: string | undefined, deadline: Deadline | undefined): Promise<void> {
    // This call may have been woken for a connection that a call to another database can use.
    this.#waiters.wakeOne();
    return this.#caps.wait(database, deadline);
  }

  /** Returns true if a database has refused a connection, and the call can wait for another one. */
  #capsAfter(error: unknown, database: string | undefined): error is ClientError {
    if (!lacksRoom(error)) return false;
    const count = this.#countFor(database, [...this.#idle, ...this.#inUse]);
    if (count > 0) this.#caps.set(database, count);
    return count > 0;
  }

  #takeIdle(database: string | undefined): DatabaseConnection | undefined {
    if (this.#closed) throw new ClientError('misuse', 'the client was closed');
    for (;;) {
      const at = this.#idle.findLastIndex((idle) => idle.database === database);
      if (at < 0 && this.#idle.length + this.#inUse.size + this.#opening.length < this.#limit)
        return;
      const [connection] = this.#idle.splice(Math.max(at, 0), 1);
      if (connection === undefined || connection.usable) return connection;
    }
  }

  #parkLater(): void {
    this.#parking ??= setTimeout(() => {
      this.#parking = undefined;
      for (const idle of this.#idle) {
        // A suspect connection is tested before its next use, which shows if the server has closed it.
        if (this.#isSuspect(idle)) idle.park();
        else this.#parkLater();
      }
    }, trustedMs).unref();
  }

  #isSuspect({ usedAt }: DatabaseConnection): boolean {
    return usedAt < this.#lostAt || performance.now() - usedAt > trustedMs;
  }

  /** If the call ends first, the test continues, so that a healthy connection keeps its session. */
  #passesTest(connection: DatabaseConnection, deadline: Deadline | undefined): Promise<boolean> {
    const test = this.isAlive(connection);
    return untilAborted(test, deadline).catch((error: unknown) => {
      void test.then(() => this.release(connection));
      throw error;
    });
  }

  /**
   * Gives up on a connection, and on the other suspect ones, if a new connection opens before its
   * ping is answered. Unlike a timeout, this does not mistake a slow server for a dead connection.
   */
  async #closeIfOvertaken(connection: DatabaseConnection, answered: AbortSignal): Promise<void> {
    while (!answered.aborted) {
      const fresh = await pause(slowPingMs, answered)
        .then(() => this.openConnection(answered, connection.database))
        .catch(() => undefined);
      fresh?.close();
      if (fresh === undefined || answered.aborted) continue;
      for (const dead of [connection, ...this.#idle.filter((idle) => this.#isSuspect(idle))]) {
        dead.giveUp('it was dropped while it was idle');
      }
      return;
    }
  }

  #use(connection: DatabaseConnection): DatabaseConnection {
    this.#inUse.add(connection);
    this.onUse();
    return connection;
  }

  /** Returns a connection in use, or undefined if it was refused and the call should try again. */
  async #open(
    deadline: Deadline | undefined,
    database: string | undefined,
    mayWait: boolean,
  ): Promise<DatabaseConnection | undefined> {
    let failure: unknown;
    this.#opening.push(database);
    try {
      return this.#use(await this.openConnection(deadline?.signal, database));
    } catch (error) {
      failure = error;
    } finally {
      this.#opening.splice(this.#opening.indexOf(database), 1);
    }
    this.#caps.wakeOne(database);
    this.#waiters.wakeOne();
    if (lacksRoom(failure) && this.makeRoom()) await pause(closingMs, deadline);
    else if (!(mayWait && this.#capsAfter(failure, database))) throw failure;
    return undefined;
  }
}

/** Every limit on connections has this code. */
function lacksRoom(error: unknown): boolean {
  return error instanceof ClientError && error.wire === errorTable.tooManyToDatabase.wire;
}

function asRetryable({ code, message, wire }: ClientError): ClientError {
  return new ClientError(code, message, { wire, retryable: true });
}
