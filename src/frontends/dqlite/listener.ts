import { createServer, type Server, type Socket } from 'node:net';
import { parseAddress } from '../../base/address.ts';
import { assert } from '../../base/assert.ts';
import type { Logger } from '../../base/logger.ts';
import type { ClientStage } from '../../gateway/sessions/input.ts';
import { listenOn } from '../../native/endpoints.ts';
import { seldom } from '../../operations/observe/warnings.ts';
import { StartFailure } from '../../runtime/process/start-failure.ts';

/**
 * After this time without traffic the kernel checks the connection. It closes one to a lost host after about two minutes.
 */
const KEEP_ALIVE_DELAY_MS = 30_000;
/** How long clients have to read their last answers when the server stops. */
const CLOSE_TIMEOUT_MS = 1000;
/** How many connections may wait in the kernel to be accepted. The kernel also applies net.core.somaxconn. */
const BACKLOG = 4096;

/**
 * How many connections without a database may be open beyond `maxConnections`. Other servers and operators need them. A
 * client on such a connection gets an error when it opens a database.
 */
const CONNECTIONS_BEYOND = 64;

/** An accepted connection, as the listener needs it. */
export interface Accepted {
  readonly socket: Socket;
  /** How far its client has come. */
  readonly stage: ClientStage;
}

/** The dependencies of `Listener`. */
export interface ListenerDependencies {
  readonly maxConnections: number;
  /** Knows the addresses whose connections are closed at once. */
  readonly lockout: { isLocked(ip: string): boolean };
  readonly logger: Logger;
}

/** Accepts connections of clients and of other servers. Closes the least needed connection when there are too many. */
export class Listener {
  #onConnection: ((accepted: Socket) => Accepted) | undefined;
  readonly #deps: ListenerDependencies;
  readonly #server: Server;
  #isUnixSocket = false;
  readonly #sockets = new Set<Socket>();
  /**
   * Connections that may be closed to make room, the oldest first. A client may have reached a later stage since its
   * connection was added: `#closeOldest` checks it.
   */
  readonly #closable = { silent: new Set<Accepted>(), asking: new Set<Accepted>() };
  readonly #warn = seldom((message: string, fields: Record<string, unknown>) => {
    this.#deps.logger.warn({ ...fields, connections: this.connectionCount }, message);
  });

  constructor(deps: ListenerDependencies) {
    this.#deps = deps;
    this.#server = createServer({
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEP_ALIVE_DELAY_MS,
      pauseOnConnect: true,
    });
    this.#server.on('connection', (socket) => this.#accepted(socket));
  }

  /** How many connections are open. */
  get connectionCount(): number {
    return this.#sockets.size;
  }

  /** Listens on an address, and calls `onConnection` with each new socket, which is paused. @throws StartFailure */
  serve(address: string, onConnection: (accepted: Socket) => Accepted): Promise<void> {
    this.#onConnection = onConnection;
    return this.open(address);
  }

  /** Holds an address, unless it does already. Until `serve`, new connections are closed. @throws StartFailure */
  async open(address: string): Promise<void> {
    if (this.#server.listening) return;
    const endpoint = parseAddress(address);
    assert(endpoint !== undefined, 'the configuration holds addresses that were checked');
    this.#isUnixSocket = 'path' in endpoint;
    try {
      await listenOn(this.#server, endpoint, BACKLOG);
    } catch (error) {
      throw listenFailure(address, error as Error);
    }
    // The process has no file descriptor left for this connection. Closes another connection, so that the next one works.
    this.#server.on('error', (error) => {
      this.#warn('cannot accept a connection', { err: error });
      if (!this.#closeOldest('silent')) this.#closeOldest('asking');
    });
  }

  /** Accepts no more connections. Open connections stay open. */
  stopAccepting(): void {
    this.#server.close();
  }

  /** Closes all connections. Clients have a second to read what was written to them. Resolves when all are closed. */
  async closeConnections(): Promise<void> {
    for (const socket of this.#sockets) socket.end();
    const sockets = [...this.#sockets];
    const timer = setTimeout(() => {
      for (const socket of sockets) socket.destroy();
    }, CLOSE_TIMEOUT_MS);
    await Promise.all(sockets.map((socket) => new Promise((done) => socket.once('close', done))));
    clearTimeout(timer);
  }

  #accepted(accepted: Socket): void {
    const { remoteAddress } = accepted;
    if (remoteAddress !== undefined && this.#deps.lockout.isLocked(remoteAddress)) {
      accepted.destroy();
      return;
    }
    // The client has left already. Its bytes can still be read, but they must not count as those of a unix socket.
    const hasLeft = remoteAddress === undefined && !this.#isUnixSocket;
    if (this.#onConnection === undefined || hasLeft || !this.#hasCapacity()) {
      accepted.destroy();
      return;
    }
    this.add(this.#onConnection(accepted));
  }

  /**
   * Counts a connection whose socket has replaced that of an accepted connection, and closes it like the others. `before` is the
   * same connection as it was added earlier.
   */
  add(connection: Accepted, before?: Accepted): void {
    const { socket } = connection;
    const { silent, asking } = this.#closable;
    if (before !== undefined) {
      this.#sockets.delete(before.socket);
      silent.delete(before);
      asking.delete(before);
    }
    if (socket.destroyed) return;
    this.#sockets.add(socket);
    silent.add(connection);
    // The session has ended. The client may still read its last answers, unless another connection needs the room.
    socket.once('finish', () => silent.add(connection));
    socket.once('close', () => {
      this.#sockets.delete(socket);
      silent.delete(connection);
      asking.delete(connection);
    });
  }

  /** Whether another connection may be opened. Closes an old connection for it if necessary. */
  #hasCapacity(): boolean {
    const beyond = this.#sockets.size - this.#deps.maxConnections;
    if (beyond < 0) return true;
    this.#warn('too many connections: see --max-connections', {});
    return (
      this.#closeOldest('silent') || beyond < CONNECTIONS_BEYOND || this.#closeOldest('asking')
    );
  }

  /** Closes the oldest connection whose client is at this stage. Returns false when there is no such connection. */
  #closeOldest(stage: 'silent' | 'asking'): boolean {
    const closable = this.#closable[stage];
    for (const connection of closable) {
      closable.delete(connection);
      if (connection.stage === stage) {
        connection.socket.destroy();
        return true;
      }
      if (connection.stage === 'asking') this.#closable.asking.add(connection);
    }
    return false;
  }
}

function listenFailure(address: string, error: NodeJS.ErrnoException): StartFailure {
  const why: { readonly [code: string]: string } = {
    EADDRINUSE: 'another process listens there: stop it, or choose another --listen or --address',
    EADDRNOTAVAIL: 'this host has no such address: correct --address, or choose another --listen',
    EACCES: 'the user of the server may not use this port: choose a port above 1023',
    ENOTFOUND: 'this host cannot resolve the name: check --listen and --address',
  };
  const reason = why[error.code ?? ''] ?? error.message;
  return new StartFailure(`cannot listen on ${address}: ${reason}`, { cause: error });
}
