import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { MessageChannel, type Worker } from 'node:worker_threads';
import { type Endpoint, parseAddress } from '../base/address.ts';
import type { ConnectOptions, Database } from '../client/index.ts';
import { threadSocket } from '../runtime/native/thread-socket.ts';
import { connect } from './client.ts';
import type { LogLine } from './log-line.ts';
import type { ConnectionDetails, FromServer, ToServer } from './messages.ts';

/** The events that an `EmbeddedServer` emits. */
export interface ServerEvents {
  /** Emitted when the leader changes. The address is undefined if no leader is known. */
  leader: [address: string | undefined];
  /**
   * Emitted when the server has stopped because of an error, such as a disk failure. The
   * application may restart it on the same data directory. As with any EventEmitter, an `error`
   * event without a listener terminates the process.
   */
  error: [error: Error];
}

/** A server running inside the application's process. Use `startServer` to create one. */
export class EmbeddedServer extends EventEmitter<ServerEvents> {
  readonly #worker: Worker;
  readonly #log: ((line: LogLine) => void) | undefined;
  readonly #ended: Promise<unknown>;
  #settle: ((failure: Error | undefined) => void) | undefined;
  #failure: Error | undefined;
  #connectionDetails: ConnectionDetails | undefined;
  #leader: string | undefined;
  #isStopping = false;
  #hasExited = false;

  /**
   * Resolves once the server on `worker` is serving clients.
   * @throws Error if the server fails to start. By then its thread has exited and released the data
   * directory
   * @internal
   */
  static async running(worker: Worker, log: ((line: LogLine) => void) | undefined) {
    const server = new EmbeddedServer(worker, log);
    const failure = await new Promise<Error | undefined>((resolve) => {
      server.#settle = resolve;
    });
    if (failure === undefined) return server;
    await server.#ended;
    throw failure;
  }

  private constructor(worker: Worker, log: ((line: LogLine) => void) | undefined) {
    super();
    this.#worker = worker;
    this.#log = log;
    this.#ended = new Promise((resolve) => worker.once('exit', resolve));
    worker.on('message', (message: FromServer) => this.#receive(message));
    worker.on('error', (error) => {
      this.#failure ??= error;
    });
    worker.on('exit', (code) => this.#exited(code));
  }

  /** The address at which clients and other servers reach this server. */
  get address(): string {
    return this.#connectionDetails?.address ?? '';
  }

  /** The leader's address, or undefined if this server knows of no leader. */
  get leader(): string | undefined {
    return this.#leader;
  }

  /**
   * Whether this server believes that it is the leader. Useful for work that only one instance of
   * the application should do. This is not a lock, because another server may already have taken
   * over.
   */
  get isLeader(): boolean {
    return this.#leader !== undefined && this.#leader === this.#connectionDetails?.address;
  }

  /** The URL of this server's web console, or undefined if HTTP is disabled. */
  get consoleUrl(): string | undefined {
    return this.#connectionDetails?.consoleUrl;
  }

  /**
   * Opens a database in the cluster. The client finds the leader, and fails over to the other
   * servers if this one stops. While this server is the leader, requests bypass the network and
   * pass directly between threads.
   */
  connect(
    database: string,
    options: Omit<ConnectOptions, 'servers' | 'database'> = {},
  ): Promise<Database> {
    const tls = this.#connectionDetails?.tls;
    const inProcess = (endpoint: Endpoint) => this.#streamTo(endpoint);
    const servers = [this.address];
    return connect({ servers, database, inProcess, ...(tls && { tls }), ...options });
  }

  /**
   * Stops the server gracefully, transferring leadership and completing the requests in flight.
   * Call this at shutdown, after the application has finished its own work. A running server keeps
   * the process alive.
   */
  async stop(): Promise<void> {
    if (!this.#isStopping) this.#worker.postMessage({ type: 'stop' } satisfies ToServer);
    this.#isStopping = true;
    await this.#ended;
  }

  /**
   * Terminates the server's threads immediately, to simulate a crash.
   * @internal
   */
  async kill(): Promise<void> {
    this.#isStopping = true;
    await this.#worker.terminate();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  /**
   * Opens an in-process connection to this server's thread. Returns undefined if the endpoint
   * belongs to another server, or if this one has stopped.
   */
  #streamTo(endpoint: Endpoint): Socket | undefined {
    if (this.#hasExited || !isDeepStrictEqual(endpoint, parseAddress(this.address)))
      return undefined;
    const { port1, port2 } = new MessageChannel();
    this.#worker.postMessage({ type: 'connect', port: port2 } satisfies ToServer, [port2]);
    return threadSocket(port1);
  }

  #receive(message: FromServer): void {
    switch (message.type) {
      case 'ready':
        this.#connectionDetails = message.connectionDetails;
        this.#settle?.(undefined);
        return;
      case 'leader':
        if (message.address === this.#leader) return;
        this.#leader = message.address;
        this.emit('leader', message.address);
        return;
      case 'log':
        this.#log?.(message.line);
        return;
      case 'failed':
        this.#failure = message.error;
        return;
    }
  }

  #exited(code: number): void {
    this.#hasExited = true;
    this.#leader = undefined;
    const failure = this.#failure ?? new Error(`the server thread exited with code ${code}`);
    if (this.#connectionDetails === undefined) this.#settle?.(failure);
    else if (!this.#isStopping || this.#failure !== undefined) this.emit('error', failure);
  }
}
