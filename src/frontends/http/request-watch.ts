import type { ServerResponse } from 'node:http';
import { type Identity, isShutOut } from '../../gateway/ports/access.ts';
import { isSubscription } from './subscriptions/subscribe.ts';

/** How long the body of a request may take to arrive. */
const BODY_MS = 300_000;
/** A client that has logged in earns this much more time for each byte, so an import may have any size. */
const MS_PER_UPLOADED_BYTE = 1000 / (64 * 1024);

/** An end of input that follows the request within this time is a half-close. A later one means that the client has given up. */
const HALF_CLOSE_MS = 20;
/** A client that has half-closed may as well be gone. It loses its request when nothing could be sent for this long. */
const HALF_CLOSED_WAIT_MS = 2000;

/** Decides when a request that is under way must lose its connection. */
export class RequestWatch {
  /** Set once the client has logged in. */
  identity: Identity | undefined;
  readonly #response: ServerResponse;
  readonly #beganAt = performance.now();
  /** What the connection had received at the first check. */
  #receivedBefore: number | undefined;
  #sentBytes = 0;
  #sentAt = this.#beganAt;
  #wasShutOut = false;
  #arrivedAt = waitedMs();
  #isHalfClosed = false;

  constructor(response: ServerResponse) {
    this.#response = response;
    response.req.on('end', () => {
      this.#arrivedAt = waitedMs();
    });
  }

  /** Call it when the client has closed its side. Returns whether it probably still waits for the answer. */
  outlastsEndOfInput(): boolean {
    const isPrompt = waitedMs() - this.#arrivedAt < HALF_CLOSE_MS;
    this.#isHalfClosed = isPrompt && !isSubscription(this.#response);
    return this.#isHalfClosed;
  }

  /**
   * Call it every second.
   * @param stallMs the value of --query-stall-timeout
   */
  mustEnd(now: number, stallMs: number): boolean {
    // A subscription watches itself, and tells its client why it ends.
    if (isSubscription(this.#response)) return this.#isHalfClosed;
    return this.#isBodyLate(now) || this.#hasLostCredential() || this.#hasStalled(now, stallMs);
  }

  #isBodyLate(now: number): boolean {
    const { complete, socket } = this.#response.req;
    if (complete) return false;
    this.#receivedBefore ??= socket.bytesRead;
    const uploaded = this.identity === undefined ? 0 : socket.bytesRead - this.#receivedBefore;
    return now - this.#beganAt > BODY_MS + uploaded * MS_PER_UPLOADED_BYTE;
  }

  /** A request whose answer has not begun gets one more check, so that a short write is not left in doubt. */
  #hasLostCredential(): boolean {
    const wasShutOut = this.#wasShutOut;
    this.#wasShutOut = this.identity !== undefined && isShutOut(this.identity);
    return this.#wasShutOut && (wasShutOut || this.#response.headersSent);
  }

  /** An answer that is still being made holds a session, old pages or memory until its client reads on. */
  #hasStalled(now: number, stallMs: number): boolean {
    const { req, writableEnded } = this.#response;
    const { bytesWritten, writableLength: unsent } = req.socket;
    const sentBytes = bytesWritten - unsent;
    const waitsForClient = unsent > 0;
    const isTimed = !writableEnded && (waitsForClient || this.#isHalfClosed);
    if (!isTimed || sentBytes !== this.#sentBytes) this.#sentAt = now;
    this.#sentBytes = sentBytes;
    const limitMs = waitsForClient ? stallMs : HALF_CLOSED_WAIT_MS;
    return limitMs > 0 && now - this.#sentAt > limitMs;
  }
}

/** How long the event loop has waited for input. Unlike a clock, it stands still while the server is too busy to read. */
function waitedMs(): number {
  return performance.nodeTiming.idleTime;
}
