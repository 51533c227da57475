import type { Socket } from 'node:net';
import { errorNameOf } from '../base/error-table.ts';
import { WireError } from '../base/errors.ts';
import { Framer } from '../protocol/framer.ts';
import type { Route } from '../protocol/relay.ts';
import { type Request, requests } from '../protocol/requests.ts';
import { decodeResponse, type Response, type ResponseOf } from '../protocol/responses.ts';
import { Writer } from '../protocol/words.ts';
import { ClientError } from './client-error.ts';
import { Alarm, deadlineOf, errorOfSignal, type Limit, timeoutError } from './deadline.ts';
import { refuseNul } from './refuse-nul.ts';
import {
  connectionError,
  type Dial,
  dialSocket,
  dialWithNode,
  type Login,
  type Receive,
} from './socket.ts';

/**
 * The first word that a client sends, which selects protocol version 1 (docs/wire-protocol.md,
 * "Connections").
 */
export const handshakeWord: Buffer = Buffer.from([1, 0, 0, 0, 0, 0, 0, 0]);

/**
 * The maximum response size. It leaves room for SQLite's largest value, which is 1,000,000,000
 * bytes.
 */
const defaultMaxResponseBytes = 1024 ** 3 + 4096;
/**
 * The read-ahead limit. If more than this many bytes are buffered and no call is waiting, the
 * socket is paused until the next `receive`. Pausing it applies backpressure to the server.
 */
const readAheadBytes = 256 * 1024;

/** The part of `ClusterGuard` that opening a connection needs. */
export interface Guard {
  admit(
    address: string,
    dial: Dial,
    signal: AbortSignal | undefined,
    connect?: (dial: Dial) => Promise<Connection>,
  ): Promise<{ connection: Connection }>;
  admitSocket(address: string, dial: Dial, signal: AbortSignal | undefined): Promise<Socket>;
}

/** A dialer whose connections, if it has a guard, lead only to the servers of one cluster. */
export type GuardedDial = Dial & { readonly guard?: Guard };

/** A call that is waiting for a response. */
interface Receiver {
  readonly resolve: (response: Response) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * A network connection to one server, which sends requests and returns their responses in order.
 * `DatabaseConnection` runs SQL on top of it. The connection closes on a network error or a
 * malformed response.
 */
export class Connection {
  /** The address that the socket is connected to. */
  readonly dialed: string;
  /** Set once the connection is known to lead to the leader. */
  route: Route | undefined;
  /** See `Dial.administers`. */
  administers: Dial['administers'];
  readonly socket: Socket;
  readonly #framer: Framer;
  readonly #writer = new Writer();
  /** The number of requests in flight. */
  #outstanding = 0;
  #failure: ClientError | undefined;
  /** The waiting calls, in request order. Only a shared connection has more than one. */
  #receivers: Receiver[] = [];
  /**
   * The time (`performance.now()`) at which the most recent call started to wait for a response.
   */
  #waitingSince = 0;
  #isShared = false;
  #isPaused = false;
  readonly #alarm = new Alarm(() => this.#rejectAll(timeoutError()));

  /**
   * Connects to the server at `address`, and logs in. If the dialer has a guard, the server must first
   * prove that it belongs to the cluster.
   * @param maxResponseBytes a larger response closes the connection
   */
  static open(
    address: string,
    signal?: AbortSignal,
    dial: GuardedDial = dialWithNode,
    maxResponseBytes?: number,
  ): Promise<Connection> {
    const connect = (how: Dial) => Connection.dial(address, signal, how, maxResponseBytes);
    return Connection.#start(address, signal, dial, connect);
  }

  /** Like `open`, but returns the paused socket, for a caller that reads the responses itself. */
  static async openSession(
    address: string,
    signal: AbortSignal | undefined,
    dial: GuardedDial,
  ): Promise<Socket> {
    const { socket } = await Connection.#start(address, signal, dial, async (how) => {
      const connection = new Connection(address, await dialSocket(address, signal, how));
      connection.socket.on('data', (bytes: Buffer) => connection.#received(bytes));
      return connection;
    });
    return socket.pause().removeAllListeners('data');
  }

  /** Connects without checking the server or logging in. Only a guard should need this. */
  static async dial(
    address: string,
    signal: AbortSignal | undefined,
    dial: Dial,
    maxResponseBytes?: number,
  ): Promise<Connection> {
    // The real callback for received data needs the `Connection`, which does not exist yet, so
    // start with a no-op. No data is lost, because the server sends nothing before the first
    // request.
    let receive: Receive = () => {};
    const socket = await dialSocket(address, signal, dial, (bytes) => receive(bytes));
    const connection = new Connection(address, socket, maxResponseBytes);
    receive = (bytes) => connection.#received(bytes);
    connection.administers = dial.administers;
    return connection;
  }

  static async #start(
    address: string,
    signal: AbortSignal | undefined,
    dial: GuardedDial,
    connect: (dial: Dial) => Promise<Connection>,
  ): Promise<Connection> {
    if (dial.guard) return (await dial.guard.admit(address, dial, signal, connect)).connection;
    const connection = await connect(dial);
    await connection.logIn(dial.login, signal);
    return connection;
  }

  /** @param socket a socket whose data the caller forwards to `#received` */
  private constructor(address: string, socket: Socket, maxResponseBytes = defaultMaxResponseBytes) {
    this.dialed = address;
    this.#framer = new Framer(maxResponseBytes);
    this.socket = socket;
    socket.on('error', (error) => this.#fail(connectionError(address, error)));
    for (const event of ['end', 'close']) socket.on(event, () => this.#closedByServer());
    socket.write(handshakeWord);
  }

  /** The server's address. For the leader, it is the leader's own, even through a tunnel or relay. */
  get address(): string {
    return this.route?.address ?? this.dialed;
  }

  /** Whether another server relays this connection to the leader. */
  get isRelayed(): boolean {
    return this.route?.self !== undefined && this.route.self !== this.route.id;
  }

  /** Whether the connection has reached the leader in another way than at its own address. */
  get isIndirect(): boolean {
    return this.isRelayed || this.address !== this.dialed;
  }

  /** Sends the credentials, if there are any. Closes the connection if the server rejects them. */
  async logIn(login: Login | undefined, signal: AbortSignal | undefined): Promise<void> {
    if (login === undefined) return;
    await this.ask({ kind: 'logIn', ...login }, 'empty', signal).catch((error) => {
      this.close();
      throw error;
    });
  }

  onClose(listener: () => void): void {
    this.socket.once('close', listener);
  }

  get closed(): boolean {
    return this.#failure !== undefined || this.socket.destroyed;
  }

  /** How long the connection has been waiting for a response, or 0 if no call is waiting. */
  get silentMs(): number {
    return this.#receivers.length === 0 ? 0 : performance.now() - this.#waitingSince;
  }

  /**
   * Enables pipelining: calls may use the connection concurrently, and their requests are written
   * together. Each request must have exactly one response. A multi-part response closes the
   * connection.
   */
  share(): void {
    this.#isShared = true;
  }

  /** @param preceding a request to send first, in the same packet */
  send(request: Request, preceding?: Request): void {
    if (this.#failure !== undefined) throw this.#failure;
    if ('sql' in request) refuseNul(request.sql);
    if ('filename' in request) refuseNul(request.filename);
    if (preceding !== undefined && 'filename' in preceding) refuseNul(preceding.filename);
    const isFirst = this.#writer.length === 0;
    if (preceding !== undefined) requests.write(this.#writer, preceding);
    requests.write(this.#writer, request);
    const responses = request.kind === 'park' ? 0 : preceding === undefined ? 1 : 2;
    this.#outstanding = Math.max(0, this.#outstanding) + responses;
    if (!this.#isShared) this.#flush();
    else if (isFirst) process.nextTick(() => this.#flush());
  }

  #flush(): void {
    if (this.#failure === undefined) this.socket.write(this.#writer.takeBytes());
  }

  /**
   * Waits for the next response, which may be a FAILURE. Only one call may wait at a time, unless
   * the connection is shared.
   */
  async receive(limit?: Limit): Promise<Response> {
    const response = this.#receivers.length === 0 ? this.#next() : undefined;
    if (response !== undefined) return response;
    if (this.#failure !== undefined) throw this.#failure;
    const deadline = deadlineOf(limit);
    const caller = deadline?.caller;
    if (caller?.aborted === true) throw errorOfSignal(caller);
    const reply = new Promise<Response>((resolve, reject) => {
      this.#receivers.push({ resolve, reject });
    });
    this.#waitingSince = performance.now();
    if (this.#isPaused) this.#resume();
    this.#alarm.set(deadline?.endsAt ?? Number.POSITIVE_INFINITY);
    if (caller === undefined) return reply;
    const abort = (): void => this.#rejectAll(errorOfSignal(caller));
    caller.addEventListener('abort', abort, { once: true });
    return reply.finally(() => caller.removeEventListener('abort', abort));
  }

  /**
   * Sends a request and returns its single response.
   * @throws the same errors as `expect`
   */
  async ask<K extends Response['kind']>(
    request: Request,
    kind: K,
    limit?: Limit,
  ): Promise<ResponseOf<K>> {
    this.send(request);
    return this.expect(await this.receive(limit), kind);
  }

  /**
   * Checks that a response is of the expected kind.
   * @throws ClientError with the server's code for a FAILURE, or `protocol` for any other kind,
   * which also closes the connection
   */
  expect<K extends Response['kind']>(response: Response, kind: K): ResponseOf<K> {
    if (response.kind === kind) return response as ResponseOf<K>;
    if (response.kind === 'failure' || response.kind === 'locatedFailure') {
      const error = ClientError.ofFailure(response.code, response.message);
      // Node.js records only ten stack frames, so omit the client's internal frames to leave room
      // for the application's.
      Error.captureStackTrace(error, this.expect);
      throw error;
    }
    throw this.#unexpected(`a response of type ${response.kind} instead of ${kind}`);
  }

  /** Closes the connection as if the network had failed. */
  giveUp(reason: string): void {
    this.#fail(new ClientError('connection', `connection to ${this.dialed}: ${reason}`));
  }

  /** @param error what waiting and later calls fail with */
  close(error = new ClientError('misuse', 'the connection was closed')): void {
    this.#fail(error);
  }

  #received(bytes: Buffer): void {
    this.#framer.push(bytes);
    this.#deliver();
    if (this.#receivers.length > 0 || this.#framer.bufferedBytes <= readAheadBytes) return;
    this.#isPaused = true;
    this.socket.pause();
  }

  /** Delivers buffered responses to the waiting calls. */
  #deliver(): void {
    // Remove the waiting call from the queue before reading its response. `#next` may close the
    // connection, which rejects every call still in the queue, but this call must get the response
    // that has already arrived.
    for (let receiver = this.#receivers.shift(); receiver; receiver = this.#receivers.shift()) {
      try {
        const response = this.#next();
        if (response === undefined) return void this.#receivers.unshift(receiver);
        receiver.resolve(response);
        if (this.#isShared && 'batch' in response && !response.batch.done) this.close();
      } catch (error) {
        receiver.reject(error);
      }
    }
  }

  #resume(): void {
    this.#isPaused = false;
    this.socket.resume();
  }

  /** Rejects all waiting calls. Their responses remain available to a later `receive`. */
  #rejectAll(error: unknown): void {
    for (const receiver of this.#receivers.splice(0)) receiver.reject(error);
  }

  #next(): Response | undefined {
    try {
      const frame = this.#framer.next();
      if (frame === undefined) return undefined;
      const response = decodeResponse(frame);
      if (response === undefined) throw new WireError(`unknown response type ${frame.type}`);
      this.#outstanding--;
      if (this.#isEarlyRefusal(response)) this.#closedByServer();
      return response;
    } catch (error) {
      if (error instanceof WireError) throw this.#unexpected(error.message);
      throw error;
    }
  }

  /**
   * Returns true if the server rejected a request before it was fully sent. The server then closes
   * the connection without reading the rest.
   */
  #isEarlyRefusal(response: Response): boolean {
    if (response.kind !== 'failure' || this.#outstanding > 0) return false;
    // On a plain socket, unsent bytes prove that the server responded before it had the whole
    // request. A TLS socket may report bytes as unsent even after the server has read them and
    // responded, so with TLS, check for the "message too large" error instead.
    return 'encrypted' in this.socket
      ? errorNameOf(response.code, response.message) === 'messageTooLarge'
      : this.socket.writableLength > 0;
  }

  #closedByServer(): void {
    this.#fail(new ClientError('connection', `${this.dialed} closed the connection`));
  }

  #unexpected(what: string): ClientError {
    const error = new ClientError('protocol', `${this.dialed} sent ${what}`);
    this.#fail(error);
    return error;
  }

  #fail(error: ClientError): void {
    this.#failure ??= error;
    this.#alarm.stop();
    this.socket.destroy();
    this.#rejectAll(this.#failure);
  }
}
