import type { Socket } from 'node:net';
import type { NativeAddon } from '../native/addon.ts';

/** Encrypts and decrypts the records of one TLS connection, using the OpenSSL in Node.js. */
export type TlsRecords = InstanceType<NativeAddon['TlsRecords']>;

/** The read side of one accepted connection. */
export interface Reading {
  /**
   * Replaces the accepted socket. Use it to write, close and listen for events, but do not read
   * from it.
   */
  readonly socket: Socket;
  /** For use by `TlsWriter`. Undefined unless the addon decrypts this connection. */
  readonly tlsRecords?: TlsRecords | undefined;
  /** Stops calls to `receive` until `resume`. */
  pause(): void;
  resume(): void;
  /**
   * Polls for data without going through the event loop, and without passing it to `receive`.
   * Returns an empty buffer if none is available, or undefined if the client has closed the
   * connection.
   */
  readNow(): Buffer | undefined;
  /**
   * Stops reading and returns a new, ordinary socket for the same connection, for use by a new
   * owner. The new socket starts reading when its first `data` listener is added. The old socket
   * (the `socket` property) emits `close`.
   */
  handOver(): Socket;
}

/**
 * Starts reading a socket that was accepted with `pauseOnConnect`, and passes all data to
 * `receive`, which may retain it. After this call, use the result's `socket` instead of `accepted`.
 */
export type StartReading = (accepted: Socket, receive: (bytes: Buffer) => void) => Reading;

/** Stops `reading`, and returns its socket, paused, for a new owner. */
export function releaseSocket(reading: Reading): Socket {
  reading.socket.removeAllListeners('data').removeAllListeners('drain');
  const socket = reading.handOver();
  // An unhandled `error` event would crash the process, and the new owner attaches its listeners
  // only later.
  socket.on('error', () => {});
  return socket;
}
