import type { DatabaseConnection } from './database-connection.ts';
import { type Deadline, untilAborted } from './deadline.ts';
import { ClientError } from './errors.ts';

/** Opens a connection with the database. */
export type OpenConnection = (signal: AbortSignal | undefined) => Promise<DatabaseConnection>;

/**
 * Connections with the database open. Each call has a connection for itself while it runs. Calls that wait for a
 * connection get one in the order in which they came. A closed connection is replaced when a call needs it.
 */
export class ConnectionPool {
  /** Called when a call gets a connection. */
  onUse: () => void = () => {};
  readonly #openConnection: OpenConnection;
  readonly #limit: number;
  readonly #idle: DatabaseConnection[] = [];
  readonly #inUse = new Set<DatabaseConnection>();
  /** Calls that wait for `release`. */
  readonly #waiting: (() => void)[] = [];
  #opening = 0;
  #closed = false;

  /** @param limit how many connections there may be at the same time */
  constructor(openConnection: OpenConnection, limit: number) {
    this.#openConnection = openConnection;
    this.#limit = limit;
  }

  /** A call runs on one of the connections. */
  get isBusy(): boolean {
    return this.#inUse.size > 0;
  }

  /** The longest time that a call waits for an answer by now. */
  get silentMs(): number {
    return Math.max(0, ...[...this.#inUse].map(({ silentMs }) => silentMs));
  }

  /** The servers that have left a call without an answer for at least `ms`. */
  silentServers(ms: number): string[] {
    const silent = [...this.#inUse].filter(({ silentMs }) => silentMs >= ms);
    return [...new Set(silent.map(({ address }) => address))];
  }

  /** Closes all connections to a server that hangs. */
  closeAllTo(address: string): void {
    for (const connection of [...this.#idle, ...this.#inUse]) {
      if (connection.address === address) connection.giveUp('it does not answer');
    }
  }

  /** Closes all connections to other servers than this one, which leads. */
  closeOthers(leader: string): void {
    for (const connection of [...this.#idle, ...this.#inUse]) {
      if (connection.address !== leader)
        connection.giveUp('it does not answer, and another server leads');
    }
  }

  /** Returns a connection that only the caller uses until it calls `release`. */
  async acquire(deadline: Deadline | undefined): Promise<DatabaseConnection> {
    for (;;) {
      const connection = this.#takeIdle();
      if (connection !== undefined) return this.#use(connection);
      if (this.#hasRoom) return this.#use(await this.#open(deadline));
      await this.#oneReleased(deadline);
    }
  }

  /**
   * Like `acquire`, but the connection is always a new one. Close it before `release`.
   * @param keepsIdle no idle connection is closed to make room, because it has a session that must go on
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
   * Gives a connection back.
   * @param leaderGone the server does not lead any more: closes this connection, and the idle ones, which go to the same server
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

  /** Closes all connections, also those in use. */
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
      // This call was woken and aborted at the same time: wake the next one in its place.
      if (at < 0) this.#waiting.shift()?.();
      else this.#waiting.splice(at, 1);
      throw error;
    }
  }
}
