import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Logger } from '../../base/logger.ts';
import { stranger } from '../../gateway/ports/access.ts';
import type { SessionLimits } from '../../gateway/ports/limits.ts';
import type { ClientMemory } from '../../gateway/sessions/client-memory.ts';
import { type ClientOrigin, originOf } from '../dqlite/client-origin.ts';
import { Exchange } from './exchange.ts';
import { HeldMemory } from './held-memory.ts';
import { HttpError, withErrorField } from './http-error.ts';
import type { HttpLogin } from './login.ts';
import { admitListedPage, refuseForeignPages, type Site } from './origin.ts';
import { RequestWatch } from './request-watch.ts';
import { type Match, type Place, type Route, Router } from './route.ts';
import { SafeResponse } from './safe-response.ts';
import {
  refuseUpgrade,
  type Upgraded,
  UpgradeOnlyToWebSocket,
  type UpgradeRoute,
} from './upgrade.ts';

/** The dependencies of `HttpServer`. */
export interface HttpServerDependencies {
  readonly routes: readonly Route[];
  readonly upgrades: readonly UpgradeRoute[];
  readonly maxBodyBytes: number;
  readonly memory: ClientMemory;
  readonly site: Site;
  readonly login: HttpLogin;
  readonly limits: Pick<SessionLimits, 'maxStalledQueryMs'>;
  readonly logger: Logger;
}

/** An idle connection is closed after this time. Clients learn it from the header `Keep-Alive`. */
const KEEP_ALIVE_MS = 60_000;
/** How long the head of a request may take to arrive. */
const HEAD_MS = 90_000;
/** How often connections are checked for timeouts, and for the end of their credentials. */
const CHECK_MS = 1000;
/** A request may take this much memory without counting, as its connection does. */
const UNCOUNTED_BYTES = 8 * 1024;
/** How often `finishRequests` looks whether all requests are answered. */
const POLL_MS = 10;

/** How long the rest of a refused body is discarded before the connection closes. */
const LINGER_MS = 1000;

/** The statuses with which a client is turned away, whatever its request says. */
const refusals: ReadonlySet<number> = new Set([401, 403, 413, 421, 429]);
/** `/`, `/NAME` and `/db/NAME`. */
const sqlPath = /^\/(db\/)?[^/?]*\/?(\?|$)/;

interface Connection {
  readonly origin: ClientOrigin;
  /** When the last answer ended, or the connection began. */
  since: number;
  /** The requests whose answers are not complete yet. A client that pipelines has several. */
  readonly requests: Set<RequestWatch>;
  webSocket: Upgraded | undefined;
}

/** The HTTP server. It does not listen: it gets its sockets from others. */
export class HttpServer {
  readonly #deps: HttpServerDependencies;
  readonly #server: Server<typeof IncomingMessage, typeof SafeResponse>;
  readonly #router: Router;
  readonly #upgrades: Router<UpgradeRoute>;
  readonly #connections = new Map<Socket, Connection>();
  readonly #timer: NodeJS.Timeout;
  #stopping = false;

  constructor(deps: HttpServerDependencies) {
    this.#deps = deps;
    this.#router = new Router(deps.routes);
    this.#upgrades = new Router(deps.upgrades);
    this.#server = createServer({
      IncomingMessage: UpgradeOnlyToWebSocket as typeof IncomingMessage,
      keepAliveTimeout: KEEP_ALIVE_MS,
      ServerResponse: SafeResponse,
    });
    // Otherwise Node drops the requests of a client that has closed its side: see `accept`.
    Object.assign(this.#server, { httpAllowHalfOpen: true });
    this.#server.on('request', (request, response) => void this.#serve(request, response));
    this.#server.on('upgrade', (request, _socket, head) => this.#upgrade(request, head));
    this.#timer = setInterval(() => this.#checkConnections(), CHECK_MS).unref();
  }

  /** Serves a connection. Bytes that were read from it already must have been put back with `unshift`. */
  accept(socket: Socket, origin: ClientOrigin): void {
    const requests = new Set<RequestWatch>();
    this.#connections.set(socket, {
      origin,
      since: performance.now(),
      requests,
      webSocket: undefined,
    });
    socket.once('close', () => this.#connections.delete(socket));
    this.#server.emit('connection', socket);
    socket.allowHalfOpen = true;
    socket.once('end', () => {
      if (![...requests].some((request) => request.outlastsEndOfInput())) socket.end();
    });
    socket.resume();
  }

  /** Whether a request of this connection is not answered yet, or it is the WebSocket of a client that has logged in. */
  isBusy(socket: Socket): boolean {
    const connection = this.#connections.get(socket);
    return (connection?.requests.size ?? 0) > 0 || connection?.webSocket?.isAdmitted === true;
  }

  /** Closes each connection after its present request. Resolves when all are answered, or at `deadline`. */
  async finishRequests(deadline: number): Promise<void> {
    this.#stopping = true;
    for (const { webSocket } of this.#connections.values()) webSocket?.finish();
    const isBusy = ({ requests, webSocket }: Connection) =>
      requests.size > 0 || webSocket?.isBusy === true;
    while ([...this.#connections.values()].some(isBusy) && performance.now() < deadline) {
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
    clearInterval(this.#timer);
    for (const socket of this.#connections.keys()) socket.end();
  }

  async #serve(request: IncomingMessage, response: SafeResponse): Promise<void> {
    const watch = new RequestWatch(response);
    const connection = this.#track(watch, response);
    const memory = new HeldMemory(this.#deps.memory, UNCOUNTED_BYTES);
    try {
      const { login, maxBodyBytes, site } = this.#deps;
      refuseForeignPages(request, site);
      if (admitListedPage(request, response, site)) return;
      const { route, names } = find(this.#router, request);
      const origin = connection?.origin ?? originOf(request.socket);
      const sender = route.needs === 'nothing' ? undefined : login.senderOf(request, origin);
      // A route without a login must not open databases.
      const identity = sender === undefined ? stranger : await login.identify(sender);
      if (route.needs === 'admin' && identity.rights?.changesCluster === false) {
        throw new HttpError(403, 'NOT_ALLOWED', `${identity.name} may not change the cluster`);
      }
      if (sender !== undefined) watch.identity = identity;
      await route.handle(
        new Exchange({ request, response, names, identity, sender, memory }, maxBodyBytes),
      );
    } catch (error) {
      this.#fail(request, response, error);
    } finally {
      memory.free();
    }
  }

  #upgrade(request: IncomingMessage, head: Buffer): void {
    const { socket } = request;
    const { login, site } = this.#deps;
    const connection = this.#connections.get(socket);
    // Node has taken its own listener away. `close` follows.
    socket.on('error', () => {});
    // The frames would be mixed with an answer that is under way.
    if (connection === undefined || connection.requests.size > 0 || this.#stopping) {
      socket.destroy();
      return;
    }
    try {
      refuseForeignPages(request, site);
      const { route, names } = find(this.#upgrades, request);
      const sender = login.senderOf(request, connection.origin);
      const logIn = (credential: string | undefined) => login.identify(sender, credential);
      connection.webSocket = route.accept({ request, socket, head, names, logIn });
    } catch (error) {
      refuseUpgrade(socket, this.#told(request, error));
    }
  }

  #track(watch: RequestWatch, response: ServerResponse): Connection | undefined {
    const connection = this.#connections.get(response.req.socket);
    if (connection === undefined) return undefined;
    connection.requests.add(watch);
    response.once('close', () => {
      connection.requests.delete(watch);
      connection.since = performance.now();
    });
    if (this.#stopping) response.setHeader('connection', 'close');
    return connection;
  }

  /** The error for the client. Logs an error that nobody expects. */
  #told(request: IncomingMessage, error: unknown): HttpError {
    if (error instanceof HttpError) return error;
    // The rest of the URL may have values of parameters.
    const url = request.url?.split('?', 1)[0];
    this.#deps.logger.error({ err: error, url }, 'an HTTP request failed');
    return new HttpError(500, 'BUG', 'see the log of the server');
  }

  #fail(request: IncomingMessage, response: ServerResponse, error: unknown): void {
    const told = this.#told(request, error);
    // A refused request was not read, so only its path tells whether it uses libSQL's first API.
    // Other routes must not get the field: released subscribers take `error` for an object.
    const needsField =
      refusals.has(told.status) && request.method === 'POST' && sqlPath.test(request.url ?? '');
    const { status, code, details, message } = needsField ? withErrorField(told) : told;
    if (response.headersSent) {
      // The client must not take the start of the answer for the whole.
      response.destroy();
      return;
    }
    // The rest of the body may be too long to wait for.
    if (!request.complete) response.setHeader('connection', 'close');
    // Makes browsers ask for a name and a password.
    if (status === 401) response.setHeader('www-authenticate', 'Basic realm="dqlited"');
    const body = Buffer.from(`${JSON.stringify({ code, message, ...details })}\n`);
    response.writeHead(status, {
      'content-type': 'application/json',
      'content-length': body.length,
    });
    if (request.complete) response.end(body);
    else endLingering(response, body);
  }

  #checkConnections(): void {
    const now = performance.now();
    const { maxStalledQueryMs } = this.#deps.limits;
    for (const [socket, { requests, since, webSocket }] of this.#connections) {
      if (webSocket !== undefined) webSocket.tick();
      else if (requests.size === 0 && now - since > HEAD_MS) socket.destroy();
      for (const request of requests) if (request.mustEnd(now, maxStalledQueryMs)) socket.destroy();
    }
  }
}

/**
 * Sends the whole answer at once, but closes a little later. Closing a socket with unread input
 * resets the connection, and a client or proxy that is still sending would never see the answer.
 */
function endLingering(response: ServerResponse, body: Buffer): void {
  const timer = setTimeout(() => response.end(), LINGER_MS).unref();
  response.once('close', () => clearTimeout(timer));
  response.write(body);
  response.req.once('end', () => response.end()).resume();
}

/** @throws HttpError */
function find<R extends Place>(
  router: Router<R>,
  { method = 'GET', url = '/' }: IncomingMessage,
): Match<R> {
  const path = url.split('?', 1)[0] as string;
  const found = router.find(method, path);
  if ('route' in found) return found;
  if (found.length === 0) throw new HttpError(404, 'NOT_FOUND', `there is nothing at ${path}`);
  const message = `${path} takes ${found.join(' and ')}, not ${method}`;
  throw new HttpError(405, 'WRONG_METHOD', message);
}
