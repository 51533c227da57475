import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { MessageChannel, type Worker } from 'node:worker_threads';
import type { ConnectOptions, Database } from '../../packages/client/src/index.ts';
import { type Endpoint, parseAddress } from '../base/address.ts';
import { threadSocket } from '../native/thread-socket.ts';
import { connect } from './client.ts';
import type { LogLine } from './log-line.ts';
import type { FromServer, ServerEntrance, ToServer } from './messages.ts';

/** The events of an `EmbeddedServer`. */
export interface ServerEvents {
  /** Another server leads, or no leader is known. */
  leader: [address: string | undefined];
  /**
   * The server has ended because of an error, for example of the disk. The application may start it again on the same data
   * directory. As with every EventEmitter, an error that nobody listens to ends the process.
   */
  error: [error: Error];
}

/** A server that runs inside of this application: see `startServer`. */
export class EmbeddedServer extends EventEmitter<ServerEvents> {
  readonly #worker: Worker;
  readonly #log: ((line: LogLine) => void) | undefined;
  readonly #ended: Promise<unknown>;
  #settle: ((failure: Error | undefined) => void) | undefined;
  #failure: Error | undefined;
  #entrance: ServerEntrance | undefined;
  #leader: string | undefined;
  #isStopping = false;
  #isOver = false;

  /**
   * Resolves when the server on this thread serves clients.
   * @throws Error that says why it cannot start. Then its thread has ended, and its data directory is free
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
    return this.#entrance?.address ?? '';
  }

  /** The address of the server that leads. Undefined: this server knows no leader. */
  get leader(): string | undefined {
    return this.#leader;
  }

  /**
   * Whether this server leads its cluster, as far as it knows. For work that one instance of the application should do. Another
   * server may lead already, so this is no lock.
   */
  get isLeader(): boolean {
    return this.#leader !== undefined && this.#leader === this.#entrance?.address;
  }

  /** The console of this server, for browsers. Undefined: it speaks no HTTP. */
  get consoleUrl(): string | undefined {
    return this.#entrance?.consoleUrl;
  }

  /**
   * Opens a database of the cluster. The client finds the leader, and goes on with the other servers when this one has ended. While this
   * server leads, requests take no network: they go from thread to thread.
   */
  connect(
    database: string,
    options: Omit<ConnectOptions, 'servers' | 'database'> = {},
  ): Promise<Database> {
    const tls = this.#entrance?.tls;
    const inProcess = (endpoint: Endpoint) => this.#streamTo(endpoint);
    const servers = [this.address];
    return connect({ servers, database, inProcess, ...(tls && { tls }), ...options });
  }

  /**
   * Stops the server: it hands over leadership, and answers the requests that are under way. Call this when the application ends,
   * after the application has finished its own work. Without it the process goes on, because the server does.
   */
  async stop(): Promise<void> {
    if (!this.#isStopping) this.#worker.postMessage({ type: 'stop' } satisfies ToServer);
    this.#isStopping = true;
    await this.#ended;
  }

  /**
   * Ends the threads at once, as if the machine had died.
   * @internal
   */
  async kill(): Promise<void> {
    this.#isStopping = true;
    await this.#worker.terminate();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  /** A connection with the thread of this server. Undefined: the endpoint is another server, or this one has ended. */
  #streamTo(endpoint: Endpoint): Socket | undefined {
    if (this.#isOver || !isDeepStrictEqual(endpoint, parseAddress(this.address))) return undefined;
    const { port1, port2 } = new MessageChannel();
    this.#worker.postMessage({ type: 'connect', port: port2 } satisfies ToServer, [port2]);
    return threadSocket(port1);
  }

  #receive(message: FromServer): void {
    switch (message.type) {
      case 'ready':
        this.#entrance = message.entrance;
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
    this.#isOver = true;
    this.#leader = undefined;
    const failure =
      this.#failure ?? new Error(`the thread of the server has ended with code ${code}`);
    if (this.#entrance === undefined) this.#settle?.(failure);
    else if (!this.#isStopping || this.#failure !== undefined) this.emit('error', failure);
  }
}
