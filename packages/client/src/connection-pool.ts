import type { DatabaseConnection } from './database-connection.ts';
import { type Deadline, untilAborted } from './deadline.ts';
import { ClientError } from './errors.ts';

/** Connects to a server and opens the database. */
export type OpenConnection = (signal: AbortSignal | undefined) => Promise<DatabaseConnection>;

/**
 * A pool of connections to one database. Each call has exclusive use of a connection while it runs,
 * and waiting calls are served in FIFO order. Closed connections are replaced on demand.
 */
export class ConnectionPool {
  /** Called whenever a connection is acquired. */
  onUse: () => void = () => {};
  readonly #openConnection: OpenConnection;
  readonly #limit: number;
  readonly #idle: DatabaseConnection[] = [];
  readonly #inUse = new Set<DatabaseConnection>();
  /** The calls that are waiting for a connection to be released. */
  readonly #waiting: (() => void)[] = [];
  #opening = 0;
  #closed = false;

  /** @param limit the maximum number of open connections */
  constructor(openConnection: OpenConnection, limit: number) {
    this.#openConnection = openConnection;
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

  /** Closes all connections to servers other than `leader`. */
  closeOthers(leader: string): void {
    for (const connection of [...this.#idle, ...this.#inUse]) {
      if (connection.address !== leader)
        connection.giveUp('it is not responding, and another server is the leader');
    }
  }

  /** Returns a connection for the caller's exclusive use until it calls `release`. */
  async acquire(deadline: Deadline | undefined): Promise<DatabaseConnection> {
    for (;;) {
      const connection = this.#takeIdle();
      if (connection !== undefined) return this.#use(connection);
      if (this.#hasRoom) return this.#use(await this.#open(deadline));
      await this.#oneReleased(deadline);
    }
  }

  /**
   * Like `acquire`, but always opens a new connection. The caller must close that connection before
   * calling `release`.
   * @param keepsIdle if false, an idle connection is closed to make room in the pool. Pass true if
   * idle connections hold session state, such as temporary tables, that must survive
   */
  async acquireNew(
    deadline: Deadline | undefined,
    keepsIdle: boolean,
  ): Promise<DatabaseConnection> {
    for (;;) {
      const idle = this.#takeIdle();
      if (idle !== undefined && keepsIdle) this.#idle.push(idle);
      else idle?.close();
      if (this.#hasRoom) return this.#use(await this.#open(deadline));
      await this.#oneReleased(deadline);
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
      for (const idle of this.#idle.splice(0)) idle.close();
    }
    if (this.#closed) connection.close();
    if (connection.usable) this.#idle.push(connection);
    this.#waiting.shift()?.();
  }

  /** Closes all connections, including those in use. */
  close(): void {
    this.#closed = true;
    for (const connection of [...this.#idle.splice(0), ...this.#inUse]) connection.close();
    for (const wake of this.#waiting.splice(0)) wake();
  }

  get #hasRoom(): boolean {
    return this.#inUse.size + this.#opening < this.#limit;
  }

  #takeIdle(): DatabaseConnection | undefined {
    if (this.#closed) throw new ClientError('misuse', 'the client was closed');
    for (;;) {
      const connection = this.#idle.pop();
      if (connection === undefined || connection.usable) return connection;
    }
  }

  #use(connection: DatabaseConnection): DatabaseConnection {
    this.#inUse.add(connection);
    this.onUse();
    return connection;
  }

  async #open(deadline: Deadline | undefined): Promise<DatabaseConnection> {
    this.#opening += 1;
    try {
      return await this.#openConnection(deadline?.signal);
    } catch (error) {
      this.#waiting.shift()?.();
      throw error;
    } finally {
      this.#opening -= 1;
    }
  }

  async #oneReleased(deadline: Deadline | undefined): Promise<void> {
    let wake = (): void => {};
    const released = new Promise<void>((resolve) => {
      wake = resolve;
    });
    this.#waiting.push(wake);
    try {
      await untilAborted(released, deadline);
    } catch (error) {
      const at = this.#waiting.indexOf(wake);
      // This call was aborted just as it was woken, so pass the wakeup on to the next waiter.
      if (at < 0) this.#waiting.shift()?.();
      else this.#waiting.splice(at, 1);
      throw error;
    }
  }
}
