import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import type { Timer } from '../../base/clock.ts';
import { DqliteError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { checkManages, type Identity, unauthenticated } from '../../gateway/access/access.ts';
import type { SessionLimits } from '../../gateway/ports/limits.ts';
import type { ClientMemory } from '../../gateway/sessions/client-memory.ts';
import type { ConnectionLimits } from '../../gateway/sessions/connection-limits.ts';
import { nameOfText } from '../../protocol/kinds.ts';
import { fallBack } from '../../runtime/process/fallbacks.ts';
import { checkEvery } from '../../runtime/process/node-clock.ts';
import type { ClientOrigin } from '../dqlite/client-origin.ts';
import { lacksRoom } from '../forwarding/outcomes.ts';
import { watchDroppedInput } from './dropped-input.ts';
import { Exchange } from './exchange.ts';
import { HeldMemory } from './held-memory.ts';
import { aborted, HttpError, timedOut, withErrorField } from './http-error.ts';
import type { HttpLogin } from './login.ts';
import { checkTarget, parseErrorOf, protocolErrorOf, toOriginForm } from './malformed-request.ts';
import { admitListedPage, isEncrypted, refuseForeignPages, type Site } from './origin.ts';
import { failureOf } from './plain/failure.ts';
import type { RequestHead } from './request-head.ts';
import { RequestMonitor } from './request-monitor.ts';
import { announceClose, RequestQueue } from './request-queue.ts';
import { type Match, type Route, type RoutePattern, Router } from './route.ts';
import { SafeResponse } from './safe-response.ts';
import type { Spool } from './spool.ts';
import {
  isDeclinedUpgrade,
  refuseUpgrade,
  type Upgraded,
  UpgradeOnlyToWebSocket,
  type UpgradeRoute,
} from './upgrade.ts';

export interface HttpServerDependencies {
  readonly routes: readonly Route[];
  readonly upgrades: readonly UpgradeRoute[];
  readonly maxBodyBytes: number;
  readonly memory: ClientMemory;
  /** If omitted, only the listener limits the number of requests in flight. */
  readonly connections?: ConnectionLimits;
  readonly spool: Spool;
  readonly site: Site;
  readonly login: HttpLogin;
  readonly limits: Pick<SessionLimits, 'maxStalledQueryMs'>;
  readonly logger: Logger;
  /** Schedules the periodic check of the connections. Defaults to the thread's shared timer. */
  readonly checkEvery?: typeof checkEvery;
}

/** The idle timeout of a connection, which is advertised in the `Keep-Alive` header. */
const keepAliveMs = 60_000;
/** The timeout for receiving the request headers. */
export const headMs = 90_000;
/** How often connections are checked for timeouts and expired credentials. */
const checkMs = 1000;
/** The amount of memory that a request may use before it counts against the client memory limit. */
const uncountedBytes = 8 * 1024;
/** How often a stopping server checks its connections. */
const pollMs = 10;
/** How long a stopping server waits for a WebSocket's client to pause. */
const patienceMs = 2000;

/** How long to discard the rest of a rejected body before closing the connection. */
const lingerMs = 1000;

/** The status codes with which a request can be rejected before its body is read. */
const refusals: ReadonlySet<number> = new Set([401, 403, 413, 421, 429]);
/** Matches the paths of the plain SQL API: `/`, `/NAME` and `/db/NAME`. */
const sqlPath = /^\/(db\/)?[^/?]*\/?(\?|$)/;

/** What a request's `Expect` header asks for. */
type Expectation = 'nothing' | 'continue' | 'unknown';

interface Connection {
  readonly origin: ClientOrigin;
  readonly requests: RequestQueue;
  webSocket: Upgraded | undefined;
}

/** The HTTP server. It doesn't listen on a port itself, but is handed accepted sockets. */
export class HttpServer {
  readonly #deps: HttpServerDependencies;
  readonly #server: Server<typeof IncomingMessage, typeof SafeResponse>;
  readonly #router: Router;
  readonly #upgrades: Router<UpgradeRoute>;
  readonly #connections = new Map<Socket, Connection>();
  readonly #timer: Timer;
  #stopping = false;
  #closingTimer: NodeJS.Timeout | undefined;
  /** If false, a connection is closed after a declined upgrade. See `watchDroppedInput`. */
  #seesDroppedInput = true;

  constructor(deps: HttpServerDependencies) {
    this.#deps = deps;
    this.#router = new Router(deps.routes);
    this.#upgrades = new Router(deps.upgrades);
    this.#server = createServer({
      IncomingMessage: UpgradeOnlyToWebSocket as typeof IncomingMessage,
      keepAliveTimeout: keepAliveMs,
      // Node's own check would bypass the `RequestQueue`. See `#start`.
      requireHostHeader: false,
      ServerResponse: SafeResponse,
    });
    // Keep serving a client that has half-closed its connection after sending its request. By
    // default, Node drops the requests of such a client. See `RequestQueue`.
    Object.assign(this.#server, { httpAllowHalfOpen: true });
    // By default, Node silently ignores headers beyond a certain count. Their total size is limited.
    this.#server.maxHeadersCount = 0;
    this.#server.on('request', (_request, response) => this.#onRequest(response, 'nothing'));
    this.#server.on('checkContinue', (_request, response) => this.#onRequest(response, 'continue'));
    this.#server.on('checkExpectation', (_request, response) =>
      this.#onRequest(response, 'unknown'),
    );
    this.#server.on('upgrade', (request, _socket, head) => this.#onUpgrade(request, head));
    this.#server.on('clientError', (cause, socket) => {
      const connection = this.#connections.get(socket as Socket);
      const error = parseErrorOf(cause);
      if (connection !== undefined && error !== undefined) connection.requests.addParseError(error);
      else socket.destroy();
    });
    this.#timer = (deps.checkEvery ?? checkEvery)(checkMs, () => this.#checkConnections());
  }

  /** Serves a connection. Any bytes already read from it must have been put back with `unshift`. */
  accept(socket: Socket, origin: ClientOrigin): void {
    const requests = new RequestQueue(socket);
    this.#connections.set(socket, { origin, requests, webSocket: undefined });
    socket.once('close', () => this.#connections.delete(socket));
    this.#server.emit('connection', socket);
    if (isEncrypted(socket) || socket.readableDidRead) parseFromStream(socket);
    socket.allowHalfOpen = true;
    // Node calls this method after a response with `Connection: close`.
    socket.destroySoon = () => requests.close();
    socket.once('end', () => requests.endInput());
    this.#seesDroppedInput = watchDroppedInput(socket, requests);
    if (!this.#seesDroppedInput) fallBack('http-upgrades');
    socket.resume();
  }

  /** Returns true if the connection has an admitted request in flight, or is an authenticated WebSocket. */
  isBusy(socket: Socket): boolean {
    const connection = this.#connections.get(socket);
    return (
      connection?.requests.current?.lacksPlace === false ||
      connection?.webSocket?.isAdmitted === true
    );
  }

  /** Makes every response from now on the last of its connection. */
  stopKeepAlive(): void {
    this.#stopping = true;
    for (const { requests } of this.#connections.values()) {
      if (requests.current !== undefined) announceClose(requests.current.response);
    }
  }

  /** Closes each WebSocket, including later ones, when its client pauses or has had enough time. */
  closeWebSockets(deadline: number): void {
    const overdueAt = Math.min(performance.now() + patienceMs, (performance.now() + deadline) / 2);
    const close = (): void => {
      const isOverdue = performance.now() >= overdueAt;
      for (const { webSocket } of this.#connections.values()) webSocket?.finish(isOverdue);
    };
    this.#closingTimer = setInterval(close, pollMs).unref();
    close();
  }

  /**
   * Closes each connection after its current request. Resolves when all requests have been
   * answered, or at `deadline`.
   */
  async finishRequests(deadline: number): Promise<void> {
    this.stopKeepAlive();
    const isBusy = ({ requests, webSocket }: Connection) =>
      requests.current !== undefined || webSocket?.isBusy === true;
    while ([...this.#connections.values()].some(isBusy) && performance.now() < deadline) {
      await pause(pollMs);
    }
    clearInterval(this.#closingTimer);
    this.#timer.cancel();
    for (const [socket, { requests }] of this.#connections) {
      if (requests.current?.response.headersSent !== false) socket.end();
      else requests.abort(aborted('the server is stopping'));
    }
  }

  #onRequest(response: SafeResponse, expectation: Expectation): void {
    const connection = this.#connections.get(response.req.socket);
    connection?.requests.add(response, () => this.#start(connection, response, expectation));
  }

  #start(connection: Connection, response: SafeResponse, expectation: Expectation): void {
    const request = response.req;
    const monitor = new RequestMonitor(response);
    connection.requests.begin(monitor);
    toOriginForm(request);
    const error = protocolErrorOf(request);
    const mayDropInput = !this.#seesDroppedInput && isDeclinedUpgrade(request);
    if (error !== undefined || mayDropInput || this.#stopping) announceClose(response);
    if (error !== undefined) this.#fail(response, error);
    else if (expectation === 'unknown') response.writeHead(417).end();
    else if (request.method === 'OPTIONS' && request.url === '*') response.writeHead(204).end();
    else void this.#serve(monitor, connection.origin, expectation === 'continue');
  }

  async #serve(
    monitor: RequestMonitor,
    origin: ClientOrigin,
    awaitsContinue: boolean,
  ): Promise<void> {
    const { response } = monitor;
    const request = response.req;
    const memory = new HeldMemory(this.#deps.memory, uncountedBytes, this.#deps.spool);
    let exchange: Exchange | undefined;
    try {
      const { connections, login, maxBodyBytes, site, spool } = this.#deps;
      checkTarget(request);
      refuseForeignPages(request, site);
      if (admitListedPage(response, site)) return;
      const { route, names } = find(this.#router, request);
      const needsRoom = route.needs !== 'nothing' && !route.isDiagnostic;
      const { refusal } = origin;
      if (refusal !== undefined) announceClose(response);
      if (refusal !== undefined && needsRoom && !route.hasStreams) throw DqliteError.of(refusal);
      const sender = route.needs === 'nothing' ? undefined : login.senderOf(request, origin);
      // Routes that need no login run under an identity that cannot open databases.
      let identity = sender === undefined ? unauthenticated : await login.identify(sender);
      if (route.wantsIdentity) identity = (await login.tryToIdentify(request, origin)) ?? identity;
      if (route.needs === 'admin' && identity.rights?.changesCluster === false) {
        throw new HttpError(403, 'NOT_ALLOWED', `${identity.name} may not change the cluster`);
      }
      if (route.needs === 'manage') checkManager(identity, names.copy ?? names.name ?? '');
      if ((request.headers['if-match'] ?? '*') !== '*') {
        throw new HttpError(412, 'PRECONDITION_FAILED', 'If-Match fails: this server has no ETags');
      }
      if (sender !== undefined) monitor.identity = identity;
      exchange = new Exchange(
        { monitor, awaitsContinue, names, identity, sender, memory, connections, refusal },
        maxBodyBytes,
        spool,
      );
      try {
        if (needsRoom) exchange.admit(route.hasStreams ? undefined : names.database);
      } catch (error) {
        if (!route.hasStreams) throw error;
        monitor.lacksPlace = true;
      }
      await route.handle(exchange);
    } catch (error) {
      this.#fail(response, error);
    } finally {
      this.#deps.connections?.release(exchange?.handOver());
      memory.close();
    }
  }

  #onUpgrade(request: IncomingMessage, head: Buffer): void {
    const { socket } = request;
    const connection = this.#connections.get(socket);
    // Node removes its own error listener on upgrade. A `close` event follows any error.
    socket.on('error', () => {});
    if (connection === undefined) socket.destroy();
    else connection.requests.addUpgrade(() => this.#upgrade(connection, request, head));
  }

  #upgrade(connection: Connection, request: IncomingMessage, head: Buffer): void {
    const { socket } = request;
    const { login, site } = this.#deps;
    try {
      if (connection.origin.refusal !== undefined) throw DqliteError.of(connection.origin.refusal);
      toOriginForm(request);
      const error = protocolErrorOf(request);
      if (error !== undefined) throw error;
      checkTarget(request);
      refuseForeignPages(request, site);
      const { route, names } = find(this.#upgrades, request);
      const sender = login.senderOf(request, connection.origin);
      const logIn = (credential: string | undefined) => login.identify(sender, credential);
      connection.webSocket = route.accept({ request, socket, head, names, logIn });
    } catch (error) {
      refuseUpgrade(socket, this.#toHttpError(request, error));
    }
  }

  /** Converts an error to the one that the client receives. Unexpected errors are logged. */
  #toHttpError(request: RequestHead, error: unknown): HttpError {
    if (error instanceof HttpError) return error;
    if (lacksRoom(error)) return failureOf(error);
    // Don't log the query string, which may contain parameter values.
    const url = request.url?.split('?', 1)[0];
    this.#deps.logger.error({ err: error, url }, 'an HTTP request failed');
    return new HttpError(500, 'BUG', 'see the log of the server');
  }

  #fail(response: SafeResponse, error: unknown): void {
    const request = response.req;
    const httpError = this.#toHttpError(request, error);
    // Decide whether to add an `error` string to the response, which clients of libSQL's original
    // HTTP API expect. A rejected request's body is never read, so only its method and path can
    // show whether it may be for that API. Other routes must omit the field, because existing
    // subscription clients expect `error` to be an object.
    const needsField =
      refusals.has(httpError.status) &&
      request.method === 'POST' &&
      sqlPath.test(request.url ?? '');
    const { status, code, details, message } = needsField ? withErrorField(httpError) : httpError;
    if (response.headersSent) {
      // Abort the connection, so that the client doesn't mistake a partial response for a complete
      // one.
      response.destroy();
      return;
    }
    for (const [name, value] of Object.entries(httpError.headers)) response.addHeader(name, value);
    const body = Buffer.from(`${JSON.stringify({ code, message, ...details })}\n`);
    if (request.complete) {
      response.send(body, 'application/json', status);
      return;
    }
    // The rest of the body may be too large to wait for.
    response.setHeader('connection', 'close');
    response.writeHead(status, {
      'content-type': 'application/json',
      'content-length': body.length,
    });
    endLingering(response, body);
  }

  #checkConnections(): void {
    const now = performance.now();
    const { maxStalledQueryMs } = this.#deps.limits;
    for (const { requests, webSocket } of this.#connections.values()) {
      const { current, since } = requests;
      if (webSocket !== undefined) webSocket.tick();
      else if (current !== undefined) {
        const reason = current.reasonToEnd(now, maxStalledQueryMs);
        if (reason !== undefined) requests.abort(reason);
      } else if (now - since > headMs) requests.abort(timedOut());
    }
  }
}

/**
 * Sends the whole response immediately, but delays closing. Closing a socket with unread input
 * resets the connection, and a client or proxy that is still sending would never see the response.
 */
function endLingering(response: ServerResponse, body: Buffer): void {
  const timer = setTimeout(() => response.end(), lingerMs).unref();
  response.once('close', () => clearTimeout(timer));
  response.write(body);
  response.req.once('end', () => response.end()).resume();
}

/**
 * Keeps Node's parser from reading the socket's handle directly, which any `data` listener does.
 * That shortcut loses backpressure on a stream that has already been read. With TLS, it also fails
 * on the records that are decrypted after the parser has paused.
 */
function parseFromStream(socket: Socket): void {
  const listener = (): void => {};
  socket.on('data', listener).off('data', listener);
}

/** @throws HttpError */
function find<R extends RoutePattern>(
  router: Router<R>,
  { method = 'GET', url = '/' }: RequestHead,
): Match<R> {
  const path = pathOf(url);
  const found = router.find(method, path);
  if ('route' in found) return found;
  if (found.length === 0) throw new HttpError(404, 'NOT_FOUND', `there is nothing at ${path}`);
  const message = `${path} takes ${found.join(' and ')}, not ${method}`;
  const error = new HttpError(405, 'WRONG_METHOD', message);
  error.headers.allow = [...new Set(found)].join(', ').replace('GET', 'GET, HEAD');
  throw error;
}

function pathOf(url: string): string {
  const end = url.indexOf('?');
  return end < 0 ? url : url.slice(0, end);
}

/** @throws HttpError */
function checkManager(identity: Identity, database: string): void {
  try {
    checkManages(identity, nameOfText(database));
  } catch (error) {
    throw error instanceof DqliteError ? new HttpError(403, 'NOT_ALLOWED', error.message) : error;
  }
}
