import { hasNoAccess, type Identity } from '../../gateway/access/access.ts';
import { aborted, type HttpError, timedOut } from './http-error.ts';
import type { SafeResponse } from './safe-response.ts';
import type { SpooledBody } from './spooled-body.ts';

/** The timeout for receiving a request body. */
const bodyMs = 300_000;
/**
 * An authenticated client is allowed this much extra time per uploaded byte, so that imports of any
 * size can finish.
 */
const msPerUploadedByte = 1000 / (64 * 1024);

/**
 * If the client closes its end of the connection within this time of sending a request, it is
 * assumed to have half-closed and to be still waiting for the response. A later close means that it
 * has given up.
 */
const halfCloseMs = 20;
/**
 * A client that seems to have half-closed its connection may in fact be gone, so its request is
 * aborted if the server has sent it nothing for this long.
 */
const halfClosedWaitMs = 2000;

/** Decides when the connection of a request in flight must be closed. */
export class RequestMonitor {
  readonly response: SafeResponse;
  /** Set once the client has logged in. */
  identity: Identity | undefined;
  /** Set if the response is being collected before it is sent. Its growth counts as progress. */
  spooled: SpooledBody | undefined;
  /** Whether the connection closed before the response was complete. */
  isCutOff = false;
  /** Whether the listener may close the connection to make room. See `Route.hasStreams`. */
  lacksPlace = false;
  readonly #beganAt = performance.now();
  /** The value of `idleTimeMs` when the end of the request arrived, or else its start. */
  #arrivedAt = idleTimeMs();
  /**
   * The number of bytes that the connection had received when this request was first checked for
   * timeouts. It is the baseline for measuring upload progress.
   */
  #receivedBefore: number | undefined;
  #sentBytes = 0;
  #sentAt = this.#beganAt;
  #wasDeniedAccess = false;
  #isHalfClosed = false;

  constructor(response: SafeResponse) {
    this.response = response;
    response.on('close', () => {
      this.isCutOff = !response.writableEnded;
    });
    response.req.on('end', () => this.noteInput());
  }

  /** Called when this request or a pipelined one has arrived, after which a client may half-close. */
  noteInput(): void {
    this.#arrivedAt = idleTimeMs();
  }

  /**
   * Called when the client closes its end of the connection. Returns true if the client is probably
   * still waiting for the response.
   */
  outlastsEndOfInput(): boolean {
    const isPrompt = idleTimeMs() - this.#arrivedAt < halfCloseMs;
    this.#isHalfClosed = isPrompt && !this.response.isSubscription;
    return this.#isHalfClosed;
  }

  /**
   * Returns the reason if the connection must be closed. Call it every second.
   * @param stallMs the value of --query-stall-timeout
   */
  reasonToEnd(now: number, stallMs: number): HttpError | undefined {
    // Subscriptions check their own credentials and stalls, so that they can tell the client why
    // they are ending.
    if (this.response.isSubscription) return this.#isHalfClosed ? clientGone() : undefined;
    if (this.#isBodyLate(now)) return timedOut();
    if (this.#hasLostCredential()) return aborted("the client's credential is no longer valid");
    return this.#hasStalled(now, stallMs) ? clientGone() : undefined;
  }

  #isBodyLate(now: number): boolean {
    const { complete, socket } = this.response.req;
    if (complete) return false;
    this.#receivedBefore ??= socket.bytesRead;
    const uploaded = this.identity === undefined ? 0 : socket.bytesRead - this.#receivedBefore;
    return now - this.#beganAt > bodyMs + uploaded * msPerUploadedByte;
  }

  /**
   * Returns true if the request must end because the client's credential is no longer valid. If the
   * response hasn't started, this returns true only at the following check, a second later, so that
   * a short write can finish and report its outcome.
   */
  #hasLostCredential(): boolean {
    const wasDeniedAccess = this.#wasDeniedAccess;
    this.#wasDeniedAccess = this.identity !== undefined && hasNoAccess(this.identity);
    return this.#wasDeniedAccess && (wasDeniedAccess || this.response.headersSent);
  }

  /**
   * Detects a stalled reader. An unfinished response pins a session, old pages or memory until the
   * client reads more.
   */
  #hasStalled(now: number, stallMs: number): boolean {
    const { req, writableEnded } = this.response;
    const { bytesWritten, writableLength: unsent } = req.socket;
    const sentBytes = bytesWritten - unsent + (this.spooled?.sizeBytes ?? 0);
    const waitsForClient = unsent > 0;
    const isTimed = !writableEnded && (waitsForClient || this.#isHalfClosed);
    if (!isTimed || sentBytes !== this.#sentBytes) this.#sentAt = now;
    this.#sentBytes = sentBytes;
    const limitMs = waitsForClient ? stallMs : halfClosedWaitMs;
    return limitMs > 0 && now - this.#sentAt > limitMs;
  }
}

function clientGone(): HttpError {
  return aborted('the client has closed its side of the connection or stopped reading');
}

/**
 * Returns the event loop's total idle time. It is used in place of a clock because it doesn't
 * advance while the server is too busy to read from its sockets, so such delays are not blamed on
 * the client.
 */
function idleTimeMs(): number {
  return performance.nodeTiming.idleTime;
}
