import type { IncomingMessage } from 'node:http';
import type { Writable } from 'node:stream';
import { assert } from '../../base/assert.ts';
import type { Identity } from '../../gateway/ports/access.ts';
import {
  type BodyLimit,
  bodyTooLarge,
  type HoldsLock,
  readBody,
  takeBody,
} from './body/read-body.ts';
import { abortConnection } from './closing-response.ts';
import type { HeldMemory } from './held-memory.ts';
import { aborted, HttpError } from './http-error.ts';
import type { RequestHead } from './request-head.ts';
import type { SafeResponse } from './safe-response.ts';
import type { Spool } from './spool.ts';
import { SpooledBody } from './spooled-body.ts';
import { endTogether } from './together.ts';

/** A larger response is written by `node:http`, which applies backpressure. */
const maxFastResponseBytes = 128 * 1024;

/** A complete response that is short enough for the fast path. */
export interface ShortResponse {
  readonly status: number;
  /** Headers in addition to the standard ones. */
  readonly headers: Readonly<Record<string, string>> | undefined;
  readonly type: string;
  readonly body: string | Uint8Array;
  readonly bodyBytes: number;
}

/** What a request on the fast path needs from its connection. */
export interface FastPath {
  /** Writes the response, which ends the request. */
  respond(response: ShortResponse): void;
  /** Replays the request to `node:http`, which calls `RoundTrip.attach` before this returns. */
  replay(): void;
  destroy(): void;
}

/**
 * One request and its response.
 *
 * On the fast path, a request has no Node.js streams. All it can do there is read a short body and
 * send a short response. For anything else it moves to `node:http`, which happens as soon as
 * `response` is accessed. Handlers therefore needn't know which path a request is on.
 */
export class RoundTrip {
  readonly request: RequestHead;
  readonly beganAt = performance.now();
  /** The value of `idleTimeMs` when the end of the request arrived, or else its start. */
  arrivedAt = idleTimeMs();
  /** Set once the client has logged in. */
  identity: Identity | undefined;
  /** Called if the connection closes. It may also be called after the response has been sent. */
  onClose: (() => void) | undefined;
  /** Whether the connection closed before the response was complete. */
  isCutOff = false;
  /** Whether the client waits for `100 Continue` before it sends the body. */
  awaitsContinue = false;
  /** Undefined if the request began in `node:http`. */
  readonly #fastPath: FastPath | undefined;
  /** Undefined while the request is on the fast path. */
  #response: SafeResponse | undefined;
  #headers: Record<string, string> | undefined;
  /** The body, once all of it has arrived on the fast path. */
  #body: Buffer | undefined;
  #isBodyTaken = false;
  /** Resumes a handler that is waiting for the body on the fast path. */
  #wake: (() => void) | undefined;
  /** The response that `send` has queued or written on the fast path. */
  #short: ShortResponse | undefined;
  #spooled: SpooledBody | undefined;

  /** Without `fastPath`, call `attach` next. */
  constructor(request: RequestHead, fastPath?: FastPath) {
    this.request = request;
    this.#fastPath = fastPath;
  }

  /** The response stream. Its `req` is the request stream. Don't access it after `send`. */
  get response(): SafeResponse {
    if (this.#response === undefined && this.#short === undefined) this.#fastPath?.replay();
    assert(this.#response !== undefined, 'node:http accepts every request of the fast path');
    return this.#response;
  }

  /** Whether the whole request has arrived. */
  get isComplete(): boolean {
    return this.#response?.req.complete ?? this.#body !== undefined;
  }

  get headersSent(): boolean {
    return this.#response?.headersSent ?? this.#short !== undefined;
  }

  /** How much of the response has been collected in a `SpooledBody`. */
  get spooledBytes(): number {
    return this.#spooled?.sizeBytes ?? 0;
  }

  /**
   * Returns the request stream, and asks the client for the body if it is waiting for that. Call it
   * after all checks that can reject the request from its head alone.
   */
  requestBody(): IncomingMessage {
    if (this.awaitsContinue) this.response.writeContinue();
    this.awaitsContinue = false;
    return this.response.req;
  }

  /** See `Exchange.responseBody`. */
  responseBody(type: string, spool: Spool): Writable {
    const { response } = this;
    response.setHeader('content-type', type);
    if (response.req.httpVersion === '1.1') return response;
    this.#spooled = new SpooledBody(response, spool);
    return this.#spooled.on('error', (error) =>
      this.abort(error instanceof HttpError ? error : aborted(error.message)),
    );
  }

  /** Continues the request in `node:http`. */
  attach(response: SafeResponse): void {
    this.#response = response;
    response.once('close', () => {
      this.isCutOff = !response.writableEnded;
      this.onClose?.();
    });
    if (this.#body === undefined) {
      response.req.on('end', () => {
        this.arrivedAt = idleTimeMs();
      });
    }
    // Discard the replayed copy of a body that the handler already has.
    if (this.#isBodyTaken) response.req.resume();
    this.#body = undefined;
    for (const name in this.#headers) response.addHeader(name, this.#headers[name] as string);
    this.#wake?.();
  }

  /** Called on the fast path when the whole body has arrived. */
  receiveBody(body: Buffer): void {
    this.#body = body;
    if (this.#wake === undefined) return;
    this.arrivedAt = idleTimeMs();
    this.#wake();
  }

  /**
   * Reads the whole request body into memory.
   * @throws HttpError
   */
  readBody(limit: BodyLimit, memory: HeldMemory, holdsLock?: HoldsLock): Buffer | Promise<Buffer> {
    if (Number(this.request.headers['content-length']) > limit.bytes) {
      return Promise.reject(bodyTooLarge(limit));
    }
    if (this.#response !== undefined) return readBody(this.requestBody(), limit, memory, holdsLock);
    if (this.#body === undefined) {
      return new Promise((resolve, reject) => {
        this.#wake = () => {
          this.#wake = undefined;
          try {
            resolve(this.readBody(limit, memory));
          } catch (error) {
            reject(error);
          }
        };
      });
    }
    this.#isBodyTaken = true;
    return takeBody(this.#body, memory);
  }

  /** Adds a response header. The value isn't validated, so it must not come from the client. */
  addHeader(name: string, value: string): void {
    if (this.#response !== undefined) this.#response.addHeader(name, value);
    else {
      this.#headers ??= {};
      this.#headers[name] = value;
    }
  }

  /** Responds with a complete body. The status must be one that allows a body. */
  send(body: string | Uint8Array, type: string, status: number): void {
    const bodyBytes = Buffer.byteLength(body);
    const encoding = bodyBytes === body.length ? 'latin1' : 'utf8';
    if (this.#body !== undefined && bodyBytes <= maxFastResponseBytes) {
      assert(this.#short === undefined, 'a request gets one response');
      this.#short = { status, headers: this.#headers, type, body, bodyBytes };
      endTogether(this, body, encoding);
      return;
    }
    const { response } = this;
    response.writeHead(status, { 'content-type': type, 'content-length': bodyBytes });
    endTogether(response, body, encoding);
  }

  /** Writes the response that `send` has queued on the fast path. For use by `endTogether`. */
  end(body: string | Uint8Array, encoding: BufferEncoding): void {
    const short = this.#short;
    assert(short !== undefined, 'the response is queued');
    if (this.#response === undefined) {
      this.#fastPath?.respond(short);
      return;
    }
    // The connection has replayed the request in the meantime.
    const { bodyBytes, status, type } = short;
    this.#response.writeHead(status, { 'content-type': type, 'content-length': bodyBytes });
    this.#response.end(body, encoding);
  }

  /** Closes the connection. The client receives `error`, unless the response has begun. */
  abort(error: HttpError): void {
    if (this.headersSent) (this.#response ?? this.#fastPath)?.destroy();
    else abortConnection(this.response.req.socket, this.response, error);
  }
}

/**
 * Returns the event loop's total idle time. It is used in place of a clock because it doesn't
 * advance while the server is too busy to read from its sockets, so such delays are not blamed on
 * the client.
 */
export function idleTimeMs(): number {
  return performance.nodeTiming.idleTime;
}
