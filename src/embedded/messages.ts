import type { MessagePort } from 'node:worker_threads';
import type { TlsOptions } from '../client/index.ts';
import type { TestNetworkData } from '../runtime/native/test-network.ts';
import type { LogLine } from './log-line.ts';

/** The `workerData` of a server's thread. */
export interface ServerThreadData {
  /** The settings that the application supplied, converted to strings. */
  readonly settings: { readonly [name: string]: string };
  /** Set only if the server is part of a test cluster. */
  readonly test: TestControls | undefined;
}

/** Lets a test manipulate a running server's network and clock. */
export interface TestControls {
  readonly network: TestNetworkData;
  /** A single float64: the offset in milliseconds that is added to the time that SQL sees. */
  readonly clockMovedMs: SharedArrayBuffer;
}

/** The details that clients need to connect to a server. */
export interface ConnectionDetails {
  readonly address: string;
  readonly consoleUrl: string | undefined;
  /**
   * The server's certificates, for clients in the same application. Undefined if the server does
   * not use TLS.
   */
  readonly tls: TlsOptions | undefined;
}

/** A message from a server's thread to the application. */
export type FromServer =
  | { readonly type: 'ready'; readonly connectionDetails: ConnectionDetails }
  | { readonly type: 'leader'; readonly address: string | undefined }
  | { readonly type: 'log'; readonly line: LogLine }
  /** The server is exiting because of this error. */
  | { readonly type: 'failed'; readonly error: Error };

/** A message from the application to a server's thread. */
export type ToServer =
  | { readonly type: 'stop' }
  /** Opens a connection for an in-process client (see `threadSocket`). */
  | { readonly type: 'connect'; readonly port: MessagePort };
