import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { abortConnection, closingResponse } from './closing-response.ts';
import type { HttpError } from './http-error.ts';
import type { RequestMonitor } from './request-monitor.ts';

/**
 * The socket is no longer read once this many requests are waiting, though the rest of the current
 * read is still parsed. Below the limit, a disconnect is noticed at once.
 */
export const maxWaitingRequests = 16;

/** How long a closing connection waits for the client to close its end. */
const closeWaitMs = 10_000;

/** Something that the client has sent, and that has to wait for the earlier responses. */
interface Turn {
  /** Undefined for a turn that ends the use of HTTP on the connection. */
  readonly response?: ServerResponse;
  readonly start: () => void;
}

/**
 * Runs the requests of one connection one at a time, in order.
 *
 * Node reports pipelined requests as soon as it has parsed them, and orders only their responses.
 * Here a request starts when the previous response has finished, and only if the connection can
 * still carry its own response. Until then it has no effects or timeouts, and is not in flight.
 */
export class RequestQueue {
  /** The request in flight. */
  current: RequestMonitor | undefined;
  /** When the last response finished, or else when the connection was opened. */
  since = performance.now();
  readonly #socket: Socket;
  readonly #waiting: Turn[] = [];
  #isMalformed = false;
  #isUpgradeWaiting = false;
  #hasPipelined = false;
  #hasPaused = false;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /** Called when the client has closed its end of the connection. */
  endInput(): void {
    if (this.current?.outlastsEndOfInput() !== true) this.#socket.end();
  }

  /** Calls `start` when it is the request's turn, if ever. `start` must call `begin`. */
  add(response: ServerResponse, start: () => void): void {
    this.#take({ response, start });
  }

  /** Makes a request the one in flight, until its response closes. */
  begin(watch: RequestMonitor): void {
    this.current = watch;
    if (this.#socket.readableEnded) watch.outlastsEndOfInput();
    watch.response.once('close', () => {
      this.current = undefined;
      this.since = performance.now();
      if (this.#hasPipelined) this.#advance();
    });
  }

  /** Calls `upgrade` after all earlier responses, if the connection is still open then. */
  addUpgrade(upgrade: () => void): void {
    const socket = this.#socket;
    if (this.current === undefined) {
      this.#take({ start: upgrade });
      return;
    }
    // Node has let go of the socket, and no longer tells responses that it has drained.
    const drained = (): void => void this.current?.response.emit('drain');
    socket.on('drain', drained);
    this.#isUpgradeWaiting = true;
    const start = (): void => {
      socket.off('drain', drained);
      this.#isUpgradeWaiting = false;
      this.#hasPaused = false;
      if (socket.readableEnded) {
        this.close();
        return;
      }
      // The empty chunk restarts a socket that was paused while Node's parser read it directly.
      socket.resume().push(Buffer.alloc(0));
      upgrade();
    };
    this.#take({ start });
  }

  /** Reports a parse error after all earlier responses, and closes the connection. */
  addParseError(error: HttpError): void {
    // The parser repeats its error for every further read.
    if (this.#isMalformed) return;
    this.#isMalformed = true;
    const socket = this.#socket;
    const response = this.current?.response;
    if (response?.req.complete === false) {
      // The error is in the body of the request in flight.
      if (response.headersSent) this.close();
      else this.abort(error);
      return;
    }
    if (this.#waiting.at(-1)?.response?.req.complete === false) this.#waiting.pop();
    const start = (): void => {
      socket.write(closingResponse(error));
      this.close();
    };
    this.#take({ start });
  }

  /** Closes the connection now. The client receives `error`, unless a response has begun. */
  abort(error: HttpError): void {
    abortConnection(this.#socket, this.current?.response, error);
  }

  /** Closes the connection after the requests that have arrived so far. */
  addEnd(): void {
    const last = this.#waiting.at(-1)?.response ?? this.current?.response;
    if (last !== undefined) announceClose(last);
    this.#take({ start: () => this.close() });
  }

  /**
   * Closes the connection in stages (RFC 9112, section 9.6). If the socket were closed at once, a
   * pipelined request would make the kernel reset it and discard the rest of the last response.
   */
  close(): void {
    const socket = this.#socket;
    // A client whose upload was rejected has already been given time to read the response.
    const waitMs = this.current?.response.req.complete === false ? 0 : closeWaitMs;
    socket.end(() => {
      const timer = setTimeout(() => socket.destroy(), waitMs).unref();
      socket.once('close', () => clearTimeout(timer));
    });
  }

  #take(turn: Turn): void {
    const socket = this.#socket;
    if (this.current === undefined && socket.writable) {
      turn.start();
      return;
    }
    // On a closing connection the turn never comes, but it still counts towards the limit.
    this.#waiting.push(turn);
    this.current?.noteInput();
    // Node resumes the socket at the end of each request, and whenever a body is read.
    if (!this.#hasPipelined) socket.on('resume', () => this.#pauseIfFull());
    this.#hasPipelined = true;
    this.#pauseIfFull();
  }

  #advance(): void {
    // After a response with `Connection: close`, Node has already ended the socket.
    if (!this.#socket.writable) return;
    this.#waiting.shift()?.start();
    if (!this.#hasPaused || this.#isFull()) return;
    this.#hasPaused = false;
    this.#socket.resume();
  }

  #pauseIfFull(): void {
    if (!this.#isFull()) return;
    this.#hasPaused = true;
    // Node stops reading on this event, which `pause` omits if the stream is already paused.
    this.#socket.pause().emit('pause');
  }

  #isFull(): boolean {
    if (this.#isUpgradeWaiting || this.#waiting.length >= maxWaitingRequests) return true;
    const request = this.#waiting.at(-1)?.response?.req;
    return request !== undefined && isBodyBackedUp(request);
  }
}

/** Makes a response the last of its connection, unless its headers have already been sent. */
export function announceClose(response: ServerResponse): void {
  if (!response.headersSent) response.setHeader('connection', 'close');
}

function isBodyBackedUp(request: IncomingMessage): boolean {
  return !request.complete && request.readableLength >= request.readableHighWaterMark;
}
