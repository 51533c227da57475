import { connect, type OnReadOpts, type Socket } from 'node:net';
import { type Endpoint, parseAddress } from '../../../src/base/address.ts';
import { errorOfSignal } from './deadline.ts';
import { ClientError } from './errors.ts';
import { tlsProblemOf } from './tls-errors.ts';

/**
 * Starts connecting to a server. The returned socket emits `error` on failure, or `connect`
 * (`secureConnect` with TLS) when it is ready. The options apply to TCP.
 */
export interface Dial {
  (
    endpoint: Endpoint,
    options: {
      readonly noDelay: boolean;
      readonly keepAlive: boolean;
      readonly keepAliveInitialDelay?: number;
      /**
       * Reads into a caller-supplied buffer instead of emitting `data` events. Not every socket
       * supports this.
       */
      readonly onread?: OnReadOpts;
    },
  ): Socket;
  /** The credentials to send at the start of each connection. */
  readonly login?: Login;
}

/**
 * The credentials for logging in. Usually these are a user name and a password; if the name is
 * empty, `password` holds a signed token. The `actFor` variants are for a server that connects on
 * behalf of a user, and need no password.
 */
export type Login =
  | { readonly user: string; readonly password: string }
  | { readonly kind: 'actFor'; readonly user: string }
  | { readonly kind: 'actForToken'; readonly grant: string };

/** Returns a dialer that connects with `dial` and then logs in. */
export function dialWithLogin(dial: Dial, login: Login): Dial {
  return Object.assign((...how: Parameters<Dial>) => dial(...how), { login });
}

/**
 * Before version 22, Node.js pads abstract Unix socket names with zeros, and the kernel treats the
 * padded name as a different one.
 */
const changesNames = Number(process.versions.node.split('.')[0]) < 22;

let abstractDial: Dial | undefined;

/**
 * Registers a dialer for abstract Unix sockets, for Node.js versions that cannot connect to them.
 * The `dqlited` package provides one through its addon.
 */
export function useAbstractDial(dial: Dial): void {
  abstractDial = dial;
}

/** Connects without TLS. */
export const dialWithNode: Dial = (endpoint, options) => {
  if (!('path' in endpoint)) return connect({ ...endpoint, ...options });
  if (!changesNames) return connect({ ...endpoint, onread: options.onread });
  if (abstractDial !== undefined) return abstractDial(endpoint, options);
  throw new Error(
    'an address that starts with @ needs Node.js 22 or newer: update Node.js, or use an address HOST:PORT',
  );
};

/** A callback for received data. */
export type Receive = (bytes: Buffer) => void;

/** The read buffer shared by all sockets. */
const readBuffer = Buffer.allocUnsafeSlow(64 * 1024);

/**
 * Returns the `onread` option that makes a socket read into `readBuffer`, which all sockets share.
 * By default, Node.js allocates 64 KiB per read and then shrinks it, which takes as long as the
 * rest of the read.
 */
function readInto(received: Receive): OnReadOpts {
  const callback = (count: number): boolean => {
    const bytes = Buffer.allocUnsafe(count);
    readBuffer.copy(bytes, 0, 0, count);
    received(bytes);
    return true;
  };
  return { buffer: readBuffer, callback };
}

/**
 * Connects to a server, with Nagle's algorithm disabled.
 * @param dial opens the socket. The default uses `net.connect`
 * @param received receives data unless the socket is paused. If omitted, the socket emits `data`
 * events
 * @throws ClientError, which is retryable if the server refused the connection
 */
export async function openSocket(
  address: string,
  signal?: AbortSignal,
  dial: Dial = dialWithNode,
  received?: Receive,
): Promise<Socket> {
  const socket = startDialling(address, dial, received);
  const ready = readyEventOf(socket);
  return new Promise((resolve, reject) => {
    const settle = (): void => {
      signal?.removeEventListener('abort', abort);
      socket.off('error', fail).off(ready, succeed);
    };
    const succeed = (): void => {
      settle();
      resolve(socket);
    };
    const fail = (error: Error): void => {
      settle();
      socket.on('error', () => {}).destroy();
      reject(error instanceof ClientError ? error : connectionError(address, error));
    };
    const abort = (): void => {
      if (signal !== undefined) fail(errorOfSignal(signal));
    };
    socket.on('error', fail).on(ready, succeed);
    signal?.addEventListener('abort', abort);
    if (signal?.aborted) abort();
  });
}

function startDialling(address: string, dial: Dial, received: Receive | undefined): Socket {
  const endpoint = parseAddress(address);
  if (endpoint === undefined) {
    throw new ClientError('misuse', `"${address}" is not an address: write HOST:PORT or @NAME`);
  }
  try {
    const options = { noDelay: true, keepAlive: true };
    if (received === undefined) return dial(endpoint, options);
    const socket = dial(endpoint, { ...options, onread: readInto(received) });
    return socket.on('data', received);
  } catch (error) {
    throw new ClientError('misuse', `${address}: ${(error as Error).message}`, { cause: error });
  }
}

/** The system errors that mean that the connection was never established. */
const refusals: { readonly [code: string]: string } = {
  ECONNREFUSED: 'connection refused',
  ENOENT: 'there is no such socket',
  ENOTFOUND: 'the name does not resolve',
  EAI_AGAIN: 'the name does not resolve',
  EHOSTUNREACH: 'the host is unreachable',
  ENETUNREACH: 'the network is unreachable',
};

/** Describes why a connection could not be established. Returns undefined for any other error. */
export function refusalOf(error: unknown): string | undefined {
  const cause = error instanceof ClientError ? error.cause : undefined;
  return refusals[(cause as NodeJS.ErrnoException | undefined)?.code ?? ''];
}

/**
 * Wraps a socket error. The result is retryable if the connection was never established, because
 * nothing was sent.
 */
export function connectionError(address: string, cause: NodeJS.ErrnoException): ClientError {
  const tlsProblem = tlsProblemOf(cause);
  if (tlsProblem !== undefined) {
    // A reset may just mean that the server is shutting down, so it is retryable. Any other TLS
    // failure is a configuration error.
    const code = cause.code === 'ECONNRESET' ? 'connection' : 'misuse';
    const retryable = code === 'connection';
    return new ClientError(code, `TLS with ${address}: ${tlsProblem}`, { retryable, cause });
  }
  const refusal = refusals[cause.code ?? ''];
  const message = `connection to ${address}: ${refusal ?? cause.message}`;
  return new ClientError('connection', message, { retryable: refusal !== undefined, cause });
}

/** Returns the name of the event that the socket emits when it is ready. */
export function readyEventOf(socket: object): 'connect' | 'secureConnect' {
  return 'encrypted' in socket ? 'secureConnect' : 'connect';
}
