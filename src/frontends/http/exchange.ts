import type { IncomingMessage } from 'node:http';
import type { Writable } from 'node:stream';
import { DqliteError } from '../../base/errors.ts';
import { type Text, writeText } from '../../formats/long-text.ts';
import type { Identity } from '../../gateway/access/access.ts';
import type { ClientRefusal } from '../../gateway/ports/output.ts';
import type { ConnectionLimits, Place } from '../../gateway/sessions/connection-limits.ts';
import { nameOfText } from '../../protocol/kinds.ts';
import { yieldIfSliceExpired } from '../../runtime/slices/time-slice.ts';
import { inUtf8 } from './body/charset.ts';
import { parseJson } from './body/json.ts';
import { bodyTooLarge, type HoldsLock, readBody } from './body/read-body.ts';
import { abortConnection } from './closing-response.ts';
import type { HeldMemory } from './held-memory.ts';
import { aborted, HttpError } from './http-error.ts';
import type { Sender } from './login.ts';
import type { RequestMonitor } from './request-monitor.ts';
import type { SafeResponse } from './safe-response.ts';
import type { Spool } from './spool.ts';
import { SpooledBody } from './spooled-body.ts';
import { untilDrained } from './until-drained.ts';

/** The path parameters of a request, keyed by their names in the route. */
export type Names = { readonly [name: string]: string | undefined };

const noParameters = new URLSearchParams();

/** The body size limit for requests without SQL. It is small because some of them need no login. */
const shortBody = { bytes: 64 * 1024, setting: 'this route' };

/** A request and its response, as seen by a route handler. */
export class Exchange {
  readonly request: IncomingMessage;
  readonly response: SafeResponse;
  /** The path parameters. */
  readonly names: Names;
  /** The client's name and permissions. */
  readonly identity: Identity;
  /** Undefined if the route needs no login. */
  readonly sender: Sender | undefined;
  /**
   * The memory account for the request body, everything derived from it, and the response. It is
   * released when the handler completes.
   */
  readonly memory: HeldMemory;
  readonly #maxBodyBytes: number;
  readonly #spool: Spool;
  readonly #monitor: RequestMonitor;
  readonly #connections: ConnectionLimits | undefined;
  readonly #refusal: ClientRefusal | undefined;
  #place: Place | undefined;
  /** Whether the client waits for `100 Continue` before it sends the body. */
  #awaitsContinue: boolean;
  #query: URLSearchParams | undefined;

  constructor(
    deps: Pick<Exchange, 'identity' | 'memory' | 'names' | 'sender'> & {
      readonly monitor: RequestMonitor;
      readonly awaitsContinue: boolean;
      readonly connections: ConnectionLimits | undefined;
      readonly refusal: ClientRefusal | undefined;
    },
    maxBodyBytes: number,
    spool: Spool,
  ) {
    this.#monitor = deps.monitor;
    this.#connections = deps.connections;
    this.#refusal = deps.refusal;
    this.#awaitsContinue = deps.awaitsContinue;
    this.response = deps.monitor.response;
    this.request = this.response.req;
    this.names = deps.names;
    this.identity = deps.identity;
    this.sender = deps.sender;
    this.memory = deps.memory;
    this.#maxBodyBytes = maxBodyBytes;
    this.#spool = spool;
  }

  /**
   * Counts the request toward the limits on connections, as a session if it has a database.
   * @throws DqliteError if there is no room
   */
  admit(database: string | undefined, administers = false): void {
    if (this.#refusal !== undefined) throw DqliteError.of(this.#refusal);
    const { identity } = this;
    const use = { identity, database: database && nameOfText(database), administers };
    this.#place = this.#connections?.take(use, this.#place);
  }

  /** Passes the request's place on to the caller, who must release it. */
  handOver(): Place | undefined {
    const place = this.#place;
    this.#place = undefined;
    this.#monitor.lacksPlace = false;
    return place;
  }

  /** Whether the connection closed before the response was complete. */
  get isCutOff(): boolean {
    return this.#monitor.isCutOff;
  }

  /** The parameters in the URL's query string. */
  get query(): URLSearchParams {
    const { url = '' } = this.request;
    const start = url.indexOf('?');
    if (start < 0) return noParameters;
    this.#query ??= new URLSearchParams(url.slice(start));
    return this.#query;
  }

  /**
   * Returns the request stream, and asks the client for the body if it is waiting for that. Call it
   * after all checks that can reject the request from its head alone.
   */
  requestBody(): IncomingMessage {
    if (this.#awaitsContinue) this.response.writeContinue();
    this.#awaitsContinue = false;
    return this.request;
  }

  /**
   * Reads the whole request body as UTF-8 (see `inUtf8`).
   * @throws HttpError if the body is too large or the client disconnects
   */
  async body(
    holdsLock?: HoldsLock,
    limit = { bytes: this.#maxBodyBytes, setting: '--max-message-size' },
  ): Promise<Buffer> {
    const { memory, request } = this;
    if (Number(request.headers['content-length']) > limit.bytes) throw bodyTooLarge(limit);
    const body = await readBody(this.requestBody(), limit, memory, holdsLock);
    return inUtf8(body, request.headers, memory);
  }

  /**
   * Reads a short, non-SQL body as a string.
   * @throws HttpError
   */
  async shortText(): Promise<string> {
    return String(await this.body(undefined, shortBody));
  }

  /**
   * Reads a short, non-SQL body as JSON.
   * @throws HttpError
   */
  async shortJson(): Promise<unknown> {
    return parseJson(await this.body(undefined, shortBody), this.memory);
  }

  /** Responds with JSON. Bigints outside the safe integer range are sent as strings. */
  json(value: unknown): void {
    const replacer = (_key: string, field: unknown): unknown => {
      if (typeof field !== 'bigint') return field;
      return Number.isSafeInteger(Number(field)) ? Number(field) : String(field);
    };
    this.send(`${JSON.stringify(value, replacer)}\n`, 'application/json');
  }

  /** Responds with a complete body. */
  send(body: string | Uint8Array, type: string, status = 200): void {
    this.response.send(body, type, status);
  }

  /**
   * Responds with text of any length. Long text is streamed with backpressure, so the caller must
   * await the result.
   */
  sendText(text: Text, type: string): Promise<void> | void {
    return typeof text === 'string' ? this.send(text, type) : this.#sendPieces(text, type);
  }

  /**
   * Returns the stream for a finite body of unknown length. Use it instead of writing to
   * `response`: until the stream is ended, no client can take the response for a complete one.
   */
  responseBody(type: string): Writable {
    const { request, response } = this;
    response.setHeader('content-type', type);
    if (request.httpVersion === '1.1') return response;
    this.#monitor.spooled = new SpooledBody(response, this.#spool);
    return this.#monitor.spooled.on('error', (error) =>
      this.abort(error instanceof HttpError ? error : aborted(error.message)),
    );
  }

  /** Closes the connection. The client receives `error`, unless the response has begun. */
  abort(error: HttpError): void {
    const { request, response } = this;
    if (response.headersSent) response.destroy();
    else abortConnection(request.socket, response, error);
  }

  async #sendPieces(pieces: Text, type: string): Promise<void> {
    this.memory.upload?.end();
    const response = this.responseBody(type);
    const write = async (piece: string): Promise<void> => {
      if (!response.write(piece)) await untilDrained(response);
      await yieldIfSliceExpired(piece.length);
    };
    await writeText({ write }, pieces);
    response.end();
  }
}
