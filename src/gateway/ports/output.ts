import type { RequestOf } from '../../protocol/requests.ts';
import type { RelayableOutput } from './relay.ts';

/** The error with which a full server refuses a new client. */
export type ClientRefusal = 'noDescriptors' | 'tooManyConnections';

/**
 * The outgoing side of a client connection. The transport implements it over a socket, and calls
 * `receive`, `drained` and `close` on the client's `RequestLoop`.
 */
export interface Output extends Partial<RelayableOutput> {
  /** The client's address. */
  readonly client: string;
  /** Set if the client is a part of this server, and so needs no socket. */
  readonly isInProcess?: boolean;
  /** Set if the server has no room to let this connection open a database. */
  readonly refusal?: ClientRefusal | undefined;
  /**
   * Sends bytes, in order. Returns true if they have been sent and the caller may reuse the buffer.
   * Returns false if the transport has retained the buffer, which must then not be modified.
   */
  write(bytes: Uint8Array): boolean;
  /**
   * The number of bytes written but not yet accepted by the network. The transport calls `drained`
   * when it drops to 0.
   */
  readonly bufferedBytes: number;
  /**
   * Synchronously reads whatever the client has sent. A session calls this while a long statement
   * is blocking the event loop. Returns an empty buffer if nothing has arrived, or undefined if the
   * client has disconnected. Bytes returned here are never passed to `receive`.
   */
  readNow(): Buffer | undefined;
  /**
   * Stops reading from the client until `resumeReading`, because too many of its requests are
   * queued.
   */
  pauseReading(): void;
  resumeReading(): void;
  /**
   * Closes the connection after the session has ended. The client can still read the data already
   * written, unless it had stopped reading earlier.
   */
  close(): void;
  /**
   * Hands the connection over to Raft after another server has sent CONNECT. `rest` holds the bytes
   * that followed the request. The session has already ended.
   */
  becomePeer(peer: RequestOf<'connect'>, rest: Buffer): void;
}
