import type { Socket } from 'node:net';
import type { Logger } from '../../base/logger.ts';
import type { AcceptedHttp, HttpClient, HttpInput, ServeHttp } from '../dqlite/http-client.ts';
import type { HttpServer } from './http-server.ts';

/** Passes HTTP connections to the HTTP server, which it loads on demand. */
export class LazyHttpServer {
  readonly #load: () => Promise<HttpServer>;
  readonly #logger: Logger;
  #loading: Promise<void> | undefined;
  #server: HttpServer | undefined;

  constructor(load: () => Promise<HttpServer>, logger: Logger) {
    this.#load = load;
    this.#logger = logger;
  }

  readonly accept: ServeHttp = (reading, origin, track) => {
    const entryFor = (socket: Socket): AcceptedHttp => ({
      socket,
      refusal: origin.refusal,
      get stage() {
        return client.isBusy ? 'admitted' : 'idle';
      },
      receive: (bytes) => client.receive(bytes),
    });
    const moved = (socket: Socket): void => track(entryFor(socket));
    const input = { reading, origin, moved };
    const client = this.#server?.connect(input) ?? this.#connectLater(input);
    return entryFor(reading.socket);
  };

  /** Loads the HTTP server's code, unless loading has already begun. */
  load(): Promise<void> {
    this.#loading ??= this.#loadServer();
    return this.#loading;
  }

  /** Makes every response from now on the last of its connection. */
  stopKeepAlive(): void {
    this.#server?.stopKeepAlive();
  }

  /**
   * Waits until all requests have been answered, or until `deadline`, and then closes the
   * connections.
   */
  async finishRequests(deadline: number): Promise<void> {
    await this.#server?.finishRequests(deadline);
  }

  /** Pauses a connection until the server is loaded. */
  #connectLater(input: HttpInput): HttpClient {
    const { reading } = input;
    const { socket } = reading;
    const early: Buffer[] = [];
    let client: HttpClient | undefined;
    socket.allowHalfOpen = true;
    reading.pause();
    void this.load().then(() => {
      if (this.#server === undefined || socket.destroyed) return void socket.destroy();
      client = this.#server.connect(input);
      reading.resume();
      if (early.length > 0) client.receive(Buffer.concat(early.splice(0)));
    });
    return {
      get isBusy() {
        return client?.isBusy === true;
      },
      receive: (bytes) => (client === undefined ? void early.push(bytes) : client.receive(bytes)),
    };
  }

  async #loadServer(): Promise<void> {
    try {
      this.#server = await this.#load();
      this.#logger.debug({}, 'HTTP is loaded');
    } catch (err) {
      const message =
        'this server cannot serve HTTP, because an upgrade has replaced its files: restart it';
      this.#logger.error({ err }, message);
    }
  }
}
