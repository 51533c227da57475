import type { Socket } from 'node:net';
import type { Logger } from '../../base/logger.ts';
import type { ClientOrigin } from '../dqlite/client-origin.ts';
import type { Accepted } from '../dqlite/listener.ts';
import type { HttpServer } from './http-server.ts';

/** Gives connections that speak HTTP to the HTTP server. */
export class LazyHttpServer {
  readonly #load: () => Promise<HttpServer>;
  readonly #logger: Logger;
  #loading: Promise<void> | undefined;
  #server: HttpServer | undefined;

  constructor(load: () => Promise<HttpServer>, logger: Logger) {
    this.#load = load;
    this.#logger = logger;
  }

  /** Serves a connection, which is paused. Bytes that were read from it must have been put back with `unshift`. */
  accept(socket: Socket, origin: ClientOrigin): Accepted {
    if (this.#server === undefined) void this.#acceptLater(socket, origin);
    else this.#server.accept(socket, origin);
    const isBusy = (): boolean => this.#server?.isBusy(socket) === true;
    return {
      socket,
      // An idle connection may be closed to make room: HTTP clients open another one.
      get stage() {
        return isBusy() ? 'admitted' : 'silent';
      },
    };
  }

  /**
   * Loads the HTTP server, if that has not begun. Call it soon after the start, which it would delay: later an upgrade may have replaced the
   * files.
   */
  load(): Promise<void> {
    this.#loading ??= this.#loadServer();
    return this.#loading;
  }

  /** Resolves when all requests are answered, or at `deadline`. Then the connections are closed. */
  async finishRequests(deadline: number): Promise<void> {
    await this.#server?.finishRequests(deadline);
  }

  async #acceptLater(socket: Socket, origin: ClientOrigin): Promise<void> {
    // Clients often leave with a reset. `close` follows.
    socket.on('error', () => {});
    await this.load();
    if (this.#server === undefined) socket.destroy();
    else if (!socket.destroyed) this.#server.accept(socket, origin);
  }

  async #loadServer(): Promise<void> {
    try {
      this.#server = await this.#load();
      this.#logger.debug({}, 'HTTP is loaded');
    } catch (err) {
      const message =
        'this server cannot speak HTTP, because an upgrade has replaced its files: restart it';
      this.#logger.error({ err }, message);
    }
  }
}
