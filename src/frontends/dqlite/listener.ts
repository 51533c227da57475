import { createServer, type Server, type Socket } from 'node:net';
import { parseAddress } from '../../base/address.ts';
import { assert } from '../../base/assert.ts';
import type { Logger } from '../../base/logger.ts';
import type { ClientRefusal } from '../../gateway/ports/output.ts';
import type { ClientStage } from '../../gateway/sessions/input.ts';
import { rateLimited } from '../../observe/warnings.ts';
import { listenOn } from '../../runtime/native/endpoints.ts';
import type { DescriptorBudget } from '../../runtime/process/descriptor-budget.ts';
import { StartFailure } from '../../runtime/process/start-failure.ts';
import { type ClientOrigin, originOf } from './client-origin.ts';

/**
 * The idle time before TCP keepalive probes start. A connection to a dead host is closed after
 * about two minutes.
 */
const keepAliveDelayMs = 30_000;
/** How long clients have to read their last responses during shutdown. */
const closeTimeoutMs = 1000;
/** The listen backlog. The kernel caps it at net.core.somaxconn. */
const backlog = 4096;

/**
 * Extra connections allowed beyond `maxConnections`, so that peers and operators can still get in.
 * A client on such a connection gets an error if it opens a database.
 */
const extraConnections = 64;
/**
 * The newest connections of each stage are never evicted to make room. A health check or a peer
 * passes through the same stages as an unused connection, only quickly.
 */
const sparedPerStage = extraConnections / 4;

/** The listener's view of an accepted connection. */
export interface Accepted {
  readonly socket: Socket;
  /**
   * How far the client has progressed. When the listener is full, it evicts the least advanced
   * connections first. An HTTP connection is `idle` between requests.
   */
  readonly stage: ClientStage | 'idle';
  /** See `ClientOrigin`. */
  readonly refusal?: ClientRefusal | undefined;
}

type OnConnection = (accepted: Socket, origin: ClientOrigin) => Accepted;

export interface ListenerDependencies {
  /** The flags that set the address, for the advice in errors. */
  readonly flags: string;
  readonly maxConnections: number;
  readonly descriptors: DescriptorBudget;
  /** Tracks the IP addresses that are locked out. Connections from them are closed immediately. */
  readonly lockout: { isLocked(ip: string): boolean };
  readonly logger: Logger;
}

/**
 * Accepts connections from clients and peers. When there are too many, it evicts the least
 * important one, and never an established session. If none can be evicted, a new connection is
 * surplus: it serves peers, probes and diagnostic commands, but no client.
 */
export class Listener {
  #onConnection: OnConnection | undefined;
  readonly #deps: ListenerDependencies;
  readonly #server: Server;
  #isUnixSocket = false;
  readonly #sockets = new Set<Socket>();
  /**
   * The connections that may be evicted, oldest first, grouped by how far the client had progressed
   * (see `ClientStage`). A client may have progressed further since it was added, so `#closeOldest`
   * rechecks its stage.
   */
  readonly #closable = {
    silent: new Set<Accepted>(),
    idle: new Set<Accepted>(),
    asking: new Set<Accepted>(),
  };
  /** The surplus connections, oldest first. They are not in `#closable`. */
  readonly #surplus = new Set<Accepted>();
  readonly #warn = rateLimited((message: string, fields: Record<string, unknown>) => {
    this.#deps.logger.warn({ ...fields, connections: this.connectionCount }, message);
  });

  constructor(deps: ListenerDependencies) {
    this.#deps = deps;
    this.#server = createServer({
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: keepAliveDelayMs,
      pauseOnConnect: true,
    });
    this.#server.on('connection', (socket) => this.#accepted(socket));
  }

  /** The number of open connections. */
  get connectionCount(): number {
    return this.#sockets.size;
  }

  /**
   * Listens on an address, and passes each new socket, paused, to `onConnection`.
   * @throws StartFailure
   */
  serve(address: string, onConnection: OnConnection): Promise<void> {
    this.#onConnection = onConnection;
    return this.open(address);
  }

  /**
   * Binds the address, if not already bound. New connections are closed until `serve` is called.
   * @throws StartFailure
   */
  async open(address: string): Promise<void> {
    if (this.#server.listening) return;
    const endpoint = parseAddress(address);
    assert(endpoint !== undefined, 'the configuration holds addresses that were checked');
    this.#isUnixSocket = 'path' in endpoint;
    try {
      await listenOn(this.#server, endpoint, backlog);
    } catch (error) {
      throw listenFailure(address, this.#deps.flags, error as Error);
    }
    // An error on the listening socket means that the process has run out of file descriptors.
    // Evict a connection so that the next accept succeeds.
    this.#server.on('error', (error) => {
      this.#warn('cannot accept a connection', { err: error });
      this.#evict(0);
    });
  }

  /** Stops accepting connections. Existing ones stay open. */
  stopAccepting(): void {
    this.#server.close();
  }

  /**
   * Closes all connections, giving clients a second to read pending output. Resolves when all are
   * closed.
   */
  async closeConnections(): Promise<void> {
    for (const socket of this.#sockets) socket.end();
    const sockets = [...this.#sockets];
    const timer = setTimeout(() => {
      for (const socket of sockets) socket.destroy();
    }, closeTimeoutMs);
    await Promise.all(sockets.map((socket) => new Promise((done) => socket.once('close', done))));
    clearTimeout(timer);
  }

  #accepted(accepted: Socket): void {
    const { remoteAddress } = accepted;
    if (remoteAddress !== undefined && this.#deps.lockout.isLocked(remoteAddress)) {
      accepted.destroy();
      return;
    }
    // Drop a TCP client that has already disconnected. Its bytes are still readable, but its socket
    // has no remote address, so it would be mistaken for a local client on a unix socket.
    const hasLeft = remoteAddress === undefined && !this.#isUnixSocket;
    if (this.#onConnection === undefined || hasLeft) {
      accepted.destroy();
      return;
    }
    const origin = originOf(accepted);
    const refusal = this.#makeRoom();
    if (refusal !== undefined) this.#makeRoomForSurplus();
    this.add(this.#onConnection(accepted, refusal === undefined ? origin : { ...origin, refusal }));
  }

  /** Evicts a connection if a new one needs its place. Returns the limit that remains reached, if any. */
  #makeRoom(): ClientRefusal | undefined {
    const { descriptors, maxConnections } = this.#deps;
    const beyond = this.#sockets.size - this.#surplus.size - maxConnections;
    if (beyond >= 0) this.#warn('too many connections: see --max-connections', {});
    if (beyond >= extraConnections && !this.#evict(sparedPerStage)) return 'tooManyConnections';
    if (descriptors.admitsClient() || this.#evict(sparedPerStage)) return undefined;
    const { limit } = descriptors;
    this.#warn('too many open files, so new clients are refused: raise LimitNOFILE', { limit });
    return 'noDescriptors';
  }

  #makeRoomForSurplus(): void {
    const { maxSurplus } = this.#deps.descriptors;
    for (const oldest of this.#surplus) {
      if (this.#surplus.size < maxSurplus) return;
      this.#surplus.delete(oldest);
      oldest.socket.destroy();
    }
  }

  /**
   * Tracks a connection so that it counts toward the limit and is closed on shutdown. If the
   * connection has moved to a new socket, `before` is its previous entry.
   */
  add(connection: Accepted, before?: Accepted): void {
    const { socket } = connection;
    const group = connection.refusal ? this.#surplus : this.#closable.silent;
    if (before !== undefined) this.#forget(before);
    if (socket.destroyed) return;
    this.#sockets.add(socket);
    group.add(connection);
    // Once its session has ended, a connection stays open only to deliver its last responses, so it
    // may be evicted.
    socket.once('finish', () => group.add(connection));
    socket.once('close', () => this.#forget(connection, socket));
  }

  #forget(connection: Accepted, socket = connection.socket): void {
    this.#sockets.delete(socket);
    this.#surplus.delete(connection);
    for (const group of Object.values(this.#closable)) group.delete(connection);
  }

  /**
   * Closes the least advanced connection. Closing an idle HTTP connection is harmless, since its
   * client simply reconnects.
   */
  #evict(spared: number): boolean {
    const stages = ['silent', 'idle', 'asking'] as const;
    return stages.some((stage) => this.#closeOldest(stage, spared));
  }

  /** Closes the oldest connection in the given stage. Returns false if it has at most `spared`. */
  #closeOldest(stage: 'silent' | 'idle' | 'asking', spared: number): boolean {
    const closable = this.#closable[stage];
    let oldest: Accepted | undefined;
    let count = 0;
    for (const connection of closable) {
      if (connection.stage !== stage) {
        closable.delete(connection);
        if (connection.stage !== 'admitted') this.#closable[connection.stage].add(connection);
        continue;
      }
      oldest ??= connection;
      if (++count <= spared) continue;
      closable.delete(oldest);
      oldest.socket.destroy();
      return true;
    }
    return false;
  }
}

function listenFailure(address: string, flags: string, error: NodeJS.ErrnoException): StartFailure {
  const why: { readonly [code: string]: string } = {
    EADDRINUSE: `another process is listening there: stop it, or choose another ${flags}`,
    EADDRNOTAVAIL: `this host has no such address: correct ${flags}`,
    EACCES: 'the user of the server may not use this port: choose a port above 1023',
    ENOTFOUND: `this host cannot resolve the name: check ${flags}`,
  };
  const reason = why[error.code ?? ''] ?? error.message;
  return new StartFailure(`cannot listen on ${address}: ${reason}`, { cause: error });
}
