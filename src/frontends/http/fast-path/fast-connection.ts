import type { Socket } from 'node:net';
import { type ConnectionWriter, SocketWriter } from '../../../runtime/sockets/direct-writes.ts';
import { type Reading, releaseSocket } from '../../../runtime/sockets/reading.ts';
import { TlsWriter } from '../../../runtime/sockets/tls-writes.ts';
import { certificateEndEvent } from '../../../security/tls/certificate-end.ts';
import type { ClientOrigin } from '../../dqlite/client-origin.ts';
import type { HttpClient, HttpInput } from '../../dqlite/http-client.ts';
import type { RequestHead } from '../request-head.ts';
import { type FastPath, RoundTrip, type ShortResponse } from '../round-trip.ts';
import { headMs, keepAliveMs } from '../timeouts.ts';
import { RelaySocket } from './relay-socket.ts';
import type { RequestParser } from './request-parser.ts';
import { responseBytes } from './response-bytes.ts';

/**
 * The limit for a request that arrives in a single read. It bounds the memory that a client holds
 * while its login is checked, before the body counts against any limit.
 */
const maxRequestBytes = 64 * 1024;
/**
 * The limits for a body that arrives after its head. They are low because the fast path doesn't
 * account for the memory of an incomplete request.
 */
const maxAwaitedBodyBytes = 8 * 1024;
const maxAwaitedChunks = 8;
/** `check` moves a request of this age to `node:http`, where its timeouts are enforced. */
const slowRequestMs = 100;
/** Like `node:http`, outlast the advertised idle timeout, so that clients close first. */
const keepAliveGraceMs = 1000;

const noBody = Buffer.alloc(0);

/** What a `FastConnection` needs from the HTTP server. */
export interface FastPathHost {
  /** Returns true if the request's route is served on the fast path. */
  takes(head: RequestHead): boolean;
  serve(trip: RoundTrip, origin: ClientOrigin): void;
  /**
   * Passes a socket to `node:http`.
   * @param since when the connection last had a request in flight
   */
  accept(socket: Socket, origin: ClientOrigin, since: number): void;
  /** Has `node:http` parse `bytes` synchronously, and attaches the resulting request to `trip`. */
  replay(socket: Socket, bytes: Buffer, trip: RoundTrip): void;
  /** Returns true if `node:http` has a request in flight on the socket. */
  isBusy(socket: Socket): boolean;
  /** Called when the connection has closed, or has left the fast path for good. */
  forget(connection: FastConnection): void;
}

/** The request that is in flight on the fast path. */
interface InFlight {
  readonly trip: RoundTrip;
  /** The request as it arrived, for a replay. */
  readonly chunks: Buffer[];
  readonly bodyPieces: Buffer[];
}

/**
 * Serves HTTP on the sockets of the dqlite protocol, bypassing Node.js streams.
 *
 * The fast path handles a single case: a short, ordinary request (see `RequestParser`) on an idle
 * connection, which gets a short response before anything else happens. It has no logic for
 * pipelining, backpressure, half-closed connections, request timeouts or malformed input. All of
 * that is left to `node:http`, in one of two ways:
 *
 * - If an idle connection receives a request that isn't ordinary, or is for another route, its
 *   socket is handed over for good.
 * - Otherwise `node:http` borrows the connection through a `RelaySocket`, and a request in flight
 *   is replayed to it. The fast path resumes when the connection is idle again, so that one large
 *   or slow request doesn't slow down a pooled connection for the rest of its life.
 */
export class FastConnection implements HttpClient, FastPath {
  readonly #host: FastPathHost;
  readonly #input: HttpInput;
  readonly #reading: Reading;
  readonly #writer: ConnectionWriter;
  /** Sees every byte, including those that are relayed, so it knows where requests end. */
  readonly #parser: RequestParser;
  #inFlight: InFlight | undefined;
  #relay: RelaySocket | undefined;
  /** The socket that `node:http` owns, once it has been handed over. */
  #successor: Socket | undefined;
  /** When the last response was sent, or else when the connection was opened. */
  #since = performance.now();
  #hasEnded = false;

  constructor(input: HttpInput, parser: RequestParser, host: FastPathHost) {
    const { reading } = input;
    this.#host = host;
    this.#input = input;
    this.#reading = reading;
    this.#parser = parser;
    const drained = (): void => this.#relay?.drained();
    this.#writer = TlsWriter.for(reading, drained) ?? new SocketWriter(reading.socket, drained);
    reading.socket.allowHalfOpen = true;
    this.#listen('on');
    // The client may have half-closed while the HTTP server was loading.
    if (reading.socket.readableEnded) process.nextTick(this.#onEnd);
  }

  get isBusy(): boolean {
    if (this.#successor !== undefined) return this.#host.isBusy(this.#successor);
    if (this.#inFlight !== undefined || this.#writer.bufferedBytes > 0) return true;
    return this.#relay !== undefined && this.#host.isBusy(this.#relay.asSocket);
  }

  /** Whether a response of the fast path is waiting for the client to read it. */
  get isSending(): boolean {
    const isRelayed = this.#relay !== undefined && this.#relay.writableLength > 0;
    return this.#writer.bufferedBytes > 0 && !isRelayed;
  }

  receive(bytes: Buffer): void {
    const parser = this.#parser;
    const inFlight = this.#inFlight;
    const wasIdle = inFlight === undefined && this.#isIdle();
    const countBefore = parser.requestCount;
    parser.parse(bytes);
    const begun = parser.requestCount - countBefore;
    const head = parser.takeHead();
    const piece = parser.takeBody();
    if (wasIdle) {
      this.#begin(parser.isOrdinary && begun === 1 ? head : undefined, bytes, piece);
    } else if (
      inFlight !== undefined &&
      inFlight.chunks.length < maxAwaitedChunks &&
      piece !== undefined &&
      parser.isOrdinary &&
      begun === 0
    ) {
      this.#add(inFlight, bytes, piece);
    } else {
      this.#lend().receive(bytes);
    }
  }

  respond(response: ShortResponse): void {
    this.#inFlight = undefined;
    this.#since = performance.now();
    this.#writer.write(responseBytes(response));
  }

  replay(): void {
    if (this.#inFlight !== undefined) this.#lend();
  }

  destroy(): void {
    this.#reading.socket.destroy();
  }

  /** Ends the connection after all pending data has been sent. */
  end(): void {
    this.#writer.end();
  }

  /** Enforces the idle timeout, and releases an unused relay. Call it every second. */
  check(now: number): void {
    if (this.#relay !== undefined && this.#isRelayIdle(this.#relay)) {
      this.#dropRelay();
      this.#since = now;
    }
    this.#relay?.check(now);
    if (this.#inFlight !== undefined) {
      if (now - this.#inFlight.trip.beganAt >= slowRequestMs) this.replay();
    } else if (this.#relay === undefined) {
      const isNew = this.#parser.requestCount === 0;
      const limitMs = isNew ? headMs : keepAliveMs + keepAliveGraceMs;
      // As in `node:http`, the timeout starts only when the client has taken the whole response.
      if (this.#writer.bufferedBytes > 0) this.#since = now;
      else if (now - this.#since > limitMs) this.destroy();
    }
  }

  /** Returns true if the next byte starts a request, and all earlier responses have been sent. */
  #isIdle(): boolean {
    const parser = this.#parser;
    if (!parser.isOrdinary || !parser.isBetweenRequests) return false;
    if (this.#writer.bufferedBytes > 0 || !this.#reading.socket.writable) return false;
    return this.#relay === undefined || this.#isRelayIdle(this.#relay);
  }

  #isRelayIdle(relay: RelaySocket): boolean {
    const parser = this.#parser;
    // With a request in flight on the fast path, the parser's state is not that of the relay.
    const isParsed =
      this.#inFlight !== undefined || (parser.isOrdinary && parser.isBetweenRequests);
    return isParsed && !this.#hasEnded && relay.isIdle && !this.#host.isBusy(relay.asSocket);
  }

  /**
   * Chooses the path for the first bytes on an idle connection.
   * @param head undefined unless `bytes` holds the head of exactly one request, which is ordinary
   */
  #begin(head: RequestHead | undefined, bytes: Buffer, piece: Buffer | undefined): void {
    if (head === undefined || !this.#host.takes(head)) {
      if (this.#writer.isIdle && !this.#reading.socket.readableEnded) this.#handOver(bytes);
      else this.#lend().receive(bytes);
      return;
    }
    const isTooLarge = this.#parser.isBetweenRequests
      ? bytes.length > maxRequestBytes
      : Number(head.headers['content-length']) > maxAwaitedBodyBytes;
    if (isTooLarge) {
      this.#lend().receive(bytes);
      return;
    }
    const inFlight: InFlight = { trip: new RoundTrip(head, this), chunks: [], bodyPieces: [] };
    this.#inFlight = inFlight;
    this.#add(inFlight, bytes, piece);
    this.#host.serve(inFlight.trip, this.#input.origin);
  }

  #add({ bodyPieces, chunks, trip }: InFlight, bytes: Buffer, piece: Buffer | undefined): void {
    chunks.push(bytes);
    if (piece !== undefined) bodyPieces.push(piece);
    if (!this.#parser.isBetweenRequests) return;
    trip.receiveBody(bodyPieces.length > 1 ? Buffer.concat(bodyPieces) : (bodyPieces[0] ?? noBody));
  }

  /** Lends the connection to `node:http`, along with any request in flight. */
  #lend(): RelaySocket {
    if (this.#relay === undefined) {
      this.#relay = new RelaySocket(this.#reading, this.#writer);
      this.#host.accept(this.#relay.asSocket, this.#input.origin, this.#since);
    }
    const inFlight = this.#inFlight;
    this.#inFlight = undefined;
    if (inFlight !== undefined) {
      this.#host.replay(this.#relay.asSocket, Buffer.concat(inFlight.chunks), inFlight.trip);
    }
    return this.#relay;
  }

  #dropRelay(): void {
    this.#relay?.detach();
    this.#relay = undefined;
  }

  #handOver(bytes: Buffer): void {
    const since = this.#relay === undefined ? this.#since : performance.now();
    this.#dropRelay();
    this.#leave();
    const socket = releaseSocket(this.#reading);
    this.#successor = socket;
    socket.unshift(bytes);
    this.#host.accept(socket, this.#input.origin, since);
    if (socket !== this.#reading.socket) this.#input.moved(socket);
  }

  #leave(): void {
    this.#listen('off');
    this.#parser.close();
    this.#host.forget(this);
  }

  #listen(method: 'on' | 'off'): void {
    const { socket } = this.#reading;
    socket[method]('end', this.#onEnd);
    socket[method]('close', this.#onClose);
    socket[method](certificateEndEvent, this.#onCertificateEnd);
  }

  readonly #onEnd = (): void => {
    this.#hasEnded = true;
    if (this.#inFlight === undefined && this.#relay === undefined) this.end();
    else this.#lend().push(null);
  };

  readonly #onClose = (): void => {
    // The replay lets the handler see the disconnect in the usual way.
    this.replay();
    this.#relay?.destroy();
    this.#leave();
  };

  readonly #onCertificateEnd = (): void => void this.#relay?.emit(certificateEndEvent);
}
