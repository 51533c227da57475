import type { Socket } from 'node:net';
import type { NativeAddon } from '../../native/addon.ts';

/** Decrypts and encrypts for one TLS connection, with the OpenSSL of Node. */
export type TlsRecords = InstanceType<NativeAddon['TlsRecords']>;

/** Reads one accepted connection. */
export interface Reading {
  /** Replaces the socket that was accepted. Write to it, close it and listen to its events, but do not read from it. */
  readonly socket: Socket;
  /** For `TlsWriter`. Undefined unless the addon decrypts for this connection. */
  readonly tlsRecords?: TlsRecords | undefined;
  /** After this call `receive` is not called until `resume`. */
  pause(): void;
  resume(): void;
  /**
   * Reads the bytes that have arrived, without waiting for the event loop. Returns an empty buffer when nothing has arrived,
   * and undefined when the client has closed the connection. `receive` does not get these bytes.
   */
  readNow(): Buffer | undefined;
  /**
   * Ends this reading, and returns an ordinary socket for another owner. The new socket starts to read when it gets its
   * first `data` listener. `socket` emits `close`.
   */
  handOver(): Socket;
}

/**
 * Starts to read a socket that was accepted with `pauseOnConnect`. Calls `receive` for all bytes that arrive. `receive` may
 * keep the bytes. Do not use `accepted` after this call: use `socket` of the result.
 */
export type StartReading = (accepted: Socket, receive: (bytes: Buffer) => void) => Reading;
