import type { Socket } from 'node:net';
import type { Reading } from '../../runtime/sockets/reading.ts';
import type { ClientOrigin } from './client-origin.ts';
import type { Accepted } from './listener.ts';

/** A connection that speaks HTTP, as it is passed to the HTTP server. */
export interface HttpInput {
  /** The caller keeps receiving its data, and passes it to `HttpClient.receive`. */
  readonly reading: Reading;
  readonly origin: ClientOrigin;
  /** Called if the connection continues on another socket. The original one emits `close`. */
  readonly moved: (socket: Socket) => void;
}

/** The HTTP server's side of a connection. */
export interface HttpClient {
  /** Whether a request is in flight, or the connection is an authenticated WebSocket. */
  readonly isBusy: boolean;
  receive(bytes: Buffer): void;
}

/** An HTTP connection as the listener sees it, and the receiver of its data. */
export interface AcceptedHttp extends Accepted {
  receive(bytes: Buffer): void;
}

/**
 * Starts serving HTTP on a connection.
 * @param track registers a socket that replaces the original one with the listener
 */
export type ServeHttp = (
  reading: Reading,
  origin: ClientOrigin,
  track: (connection: Accepted) => void,
) => AcceptedHttp;
