import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Logger } from '../../base/logger.ts';
import type { ClientMemory } from '../../gateway/sessions/client-memory.ts';
import { type ClientOrigin, originOf } from '../clients/client-origin.ts';
import { Exchange } from './exchange.ts';
import { HeldMemory } from './held-memory.ts';
import { HttpError } from './http-error.ts';
import type { HttpLogin } from './login.ts';
import { isEncrypted, isFromHere, refuseForeignPages } from './origin.ts';
import { type Match, type Route, Router } from './route.ts';
import { SafeResponse } from './safe-response.ts';

/** What the HTTP server works with. */
export interface HttpServerParts {
  readonly routes: readonly Route[];
  readonly maxBodyBytes: number;
  readonly memory: ClientMemory;
  /** The host in the address of this server. */
  readonly ownName: string | undefined;
  readonly login: HttpLogin;
  readonly logger: Logger;
}

/** An idle connection is closed after this time. Clients learn it from the header `Keep-Alive`. */
const KEEP_ALIVE_MS = 60_000;
/** How long the head of a request, and its body, may take to arrive. */
const ARRIVAL_MS = { head: 90_000, body: 300_000 } as const;
/** How often connections are checked for these times. */
const CHECK_MS = 10_000;
/** A request may take this much memory without counting, as its connection does. */
const UNCOUNTED_BYTES = 8 * 1024;
/** How often `finishRequests` looks whether all requests are answered. */
const POLL_MS = 10;

/** The HTTP server. It does not listen: it gets its sockets from others. */
export class HttpServer {
  readonly #parts: HttpServerParts;
  readonly #server: Server;
  readonly #router: Router;
  /** When the last answer ended, or the connection began. With a request: when its head arrived. */
  readonly #connections = new Map<
    Socket,
    { readonly origin: ClientOrigin; since: number; request: IncomingMessage | undefined }
  >();
  readonly #timer: NodeJS.Timeout;
  #stopping = false;

  constructor(parts: HttpServerParts) {
    this.#parts = parts;
    this.#router = new Router(parts.routes);
    this.#server = createServer({
      keepAliveTimeout: KEEP_ALIVE_MS,
      ServerResponse: SafeResponse,
    });
    this.#server.on('request', (request, response) => void this.#serve(request, response));
    this.#timer = setInterval(() => this.#closeSlow(), CHECK_MS).unref();
  }

  /** Serves a connection. Bytes that were read from it already must have been put back with `unshift`. */
  accept(socket: Socket, origin: ClientOrigin): void {
    this.#connections.set(socket, { origin, since: performance.now(), request: undefined });
    socket.once('close', () => this.#connections.delete(socket));
    this.#server.emit('connection', socket);
    socket.resume();
  }

  /** Whether a request of this connection is not answered yet. */
  isBusy(socket: Socket): boolean {
    return this.#connections.get(socket)?.request !== undefined;
  }

  /** Closes each connection after its present request. Resolves when all are answered, or at `deadline`. */
  async finishRequests(deadline: number): Promise<void> {
    this.#stopping = true;
    const isBusy = ({ request }: { request: unknown }) => request !== undefined;
    while ([...this.#connections.values()].some(isBusy) && performance.now() < deadline) {
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
    clearInterval(this.#timer);
    for (const socket of this.#connections.keys()) socket.end();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    this.#track(request, response);
    const memory = new HeldMemory(this.#parts.memory, UNCOUNTED_BYTES);
    try {
      refuseForeignPages(request, this.#parts.ownName);
      const { route, names } = this.#find(request);
      refuseStrangers(request.socket, route);
      const origin = this.#connections.get(request.socket)?.origin ?? originOf(request.socket);
      const identity = await this.#parts.login.identify(request, route, origin);
      await route.handle(
        new Exchange({ request, response, names, identity, memory }, this.#parts.maxBodyBytes),
      );
    } catch (error) {
      this.#fail(request, response, error);
    } finally {
      memory.free();
    }
  }

  #track(request: IncomingMessage, response: ServerResponse): void {
    const connection = this.#connections.get(request.socket);
    if (connection === undefined) return;
    connection.request = request;
    connection.since = performance.now();
    response.once('close', () => {
      connection.request = undefined;
      connection.since = performance.now();
    });
    if (this.#stopping) response.setHeader('connection', 'close');
  }

  /** @throws HttpError */
  #find({ method = 'GET', url = '/' }: IncomingMessage): Match {
    const path = url.split('?', 1)[0] as string;
    const found = this.#router.find(method, path);
    if ('route' in found) return found;
    if (found.length === 0) throw new HttpError(404, 'NOT_FOUND', `there is nothing at ${path}`);
    const message = `${path} takes ${found.join(' and ')}, not ${method}`;
    throw new HttpError(405, 'WRONG_METHOD', message);
  }

  #fail(request: IncomingMessage, response: ServerResponse, error: unknown): void {
    if (!(error instanceof HttpError)) {
      // The rest of the URL may have values of parameters.
      const url = request.url?.split('?', 1)[0];
      this.#parts.logger.error({ err: error, url }, 'an HTTP request failed');
    }
    if (response.headersSent) {
      // The client must not take a part of the answer for the whole.
      response.destroy();
      return;
    }
    const { status, code, details, message } =
      error instanceof HttpError ? error : new HttpError(500, 'BUG', 'see the log of the server');
    // The rest of the body is not read.
    if (!request.complete) response.setHeader('connection', 'close');
    // Makes browsers ask for a name and a password.
    if (status === 401) response.setHeader('www-authenticate', 'Basic realm="dqlited"');
    response.writeHead(status, { 'content-type': 'application/json' });
    response.end(`${JSON.stringify({ code, message, ...details })}\n`);
  }

  #closeSlow(): void {
    const now = performance.now();
    for (const [socket, { since, request }] of this.#connections) {
      if (request?.complete === true) continue;
      const limitMs = request === undefined ? ARRIVAL_MS.head : ARRIVAL_MS.body;
      if (now - since > limitMs) socket.destroy();
    }
  }
}

/** Data and the cluster are shown only to programs on this machine, or over TLS. @throws HttpError */
function refuseStrangers(socket: Socket, { needs }: Route): void {
  if (needs === 'nothing' || isFromHere(socket) || isEncrypted(socket)) return;
  const message = 'without TLS this server answers only to programs on its own machine';
  throw new HttpError(403, 'TLS_NEEDED', message);
}
