import type { Logger } from '../../base/logger.ts';
import type { ServeHttp } from '../dqlite/other-protocols.ts';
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

  readonly accept: ServeHttp = (socket, origin) => {
    // The client may half-close or reset the connection while the server is loading.
    socket.allowHalfOpen = true;
    socket.on('error', () => {});
    const serve = (): void => {
      if (this.#server === undefined || socket.destroyed) socket.destroy();
      else this.#server.accept(socket, origin);
    };
    if (this.#server === undefined) void this.load().then(serve);
    else serve();
    const isBusy = (): boolean => this.#server?.isBusy(socket) === true;
    return {
      socket,
      refusal: origin.refusal,
      get stage() {
        return isBusy() ? 'admitted' : 'idle';
      },
    };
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

  closeWebSockets(deadline: number): void {
    this.#server?.closeWebSockets(deadline);
  }

  /**
   * Waits until all requests have been answered, or until `deadline`, and then closes the
   * connections.
   */
  async finishRequests(deadline: number): Promise<void> {
    await this.#server?.finishRequests(deadline);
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
