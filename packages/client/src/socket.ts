import { connect, type OnReadOpts, type Socket } from 'node:net';
import { type Endpoint, parseAddress } from '../../../src/base/address.ts';
import { errorOfSignal } from './deadline.ts';
import { ClientError } from './errors.ts';
import { tlsProblemOf } from './tls-errors.ts';

/**
 * Starts to connect a socket to a server. The socket emits `error`, or `connect` when it is ready, or `secureConnect` if it speaks
 * TLS. The options are for TCP.
 */
export interface Dial {
  (
    endpoint: Endpoint,
    options: {
      readonly noDelay: boolean;
      readonly keepAlive: boolean;
      readonly keepAliveInitialDelay?: number;
      /** Who reads in this way gets no `data` events. But not every socket can do it. */
      readonly onread?: OnReadOpts;
    },
  ): Socket;
  /** The user whose name and password are sent first on each connection. */
  readonly login?: Login;
}

/** A user of the servers, and his password. With an empty name the password is a signed token. A server needs none to act for a user. */
export type Login =
  | { readonly user: string; readonly password: string }
  | { readonly kind: 'actFor'; readonly user: string }
  | { readonly kind: 'actForToken'; readonly grant: string };

/** Connects with `dial`, and logs in. */
export function dialWithLogin(dial: Dial, login: Login): Dial {
  return Object.assign((...how: Parameters<Dial>) => dial(...how), { login });
}

/** Before version 22, Node.js adds zeros to the name of an abstract unix socket. For the kernel that is another name. */
const changesNames = Number(process.versions.node.split('.')[0]) < 22;

let abstractDial: Dial | undefined;

/** Names the way to abstract unix sockets where Node.js has none. The package `dqlited` has one, in its addon. */
export function useAbstractDial(dial: Dial): void {
  abstractDial = dial;
}

/** Connects in plain text. */
export const dialWithNode: Dial = (endpoint, options) => {
  if (!('path' in endpoint)) return connect({ ...endpoint, ...options });
  if (!changesNames) return connect({ ...endpoint, onread: options.onread });
  if (abstractDial !== undefined) return abstractDial(endpoint, options);
  throw new Error(
    'an address that starts with @ needs Node.js 22 or newer: update Node.js, or use an address HOST:PORT',
  );
};

/** Calls `received` with the bytes that arrive. */
export type Receive = (bytes: Buffer) => void;

/** All sockets read into this memory. */
const readBuffer = Buffer.allocUnsafeSlow(64 * 1024);

/** By default Node.js allocates 64 KiB for each read and shrinks them afterwards, which takes as long as the rest of the read. */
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
 * Connects to a server. Data is sent without delay.
 * @param dial opens the socket. The default uses `net.connect`
 * @param received gets the bytes that arrive, until the caller pauses the socket. Undefined: the socket emits `data`
 * @throws ClientError, which is retryable when the server has refused the connection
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
    throw new ClientError('misuse', `"${address}" is no address: write HOST:PORT or @NAME`);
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

/** Errors of the operating system that mean: there was no connection. */
const refusals: { readonly [code: string]: string } = {
  ECONNREFUSED: 'connection refused',
  ENOENT: 'there is no such socket',
  ENOTFOUND: 'the name does not resolve',
  EAI_AGAIN: 'the name does not resolve',
  EHOSTUNREACH: 'the host is unreachable',
  ENETUNREACH: 'the network is unreachable',
};

/** Why there was no connection. Undefined when `error` is another error. */
export function refusalOf(error: unknown): string | undefined {
  const cause = error instanceof ClientError ? error.cause : undefined;
  return refusals[(cause as NodeJS.ErrnoException | undefined)?.code ?? ''];
}

/** The error for a connection that failed. It is retryable when there was no connection: then nothing was sent. */
export function connectionError(address: string, cause: NodeJS.ErrnoException): ClientError {
  const tlsProblem = tlsProblemOf(cause);
  if (tlsProblem !== undefined) {
    // A server that stops hangs up, too. In all other cases both ends must first be set up for each other.
    const code = cause.code === 'ECONNRESET' ? 'connection' : 'misuse';
    const retryable = code === 'connection';
    return new ClientError(code, `TLS with ${address}: ${tlsProblem}`, { retryable, cause });
  }
  const refusal = refusals[cause.code ?? ''];
  const message = `connection to ${address}: ${refusal ?? cause.message}`;
  return new ClientError('connection', message, { retryable: refusal !== undefined, cause });
}

/** The event with which a socket tells that it is ready. */
export function readyEventOf(socket: object): 'connect' | 'secureConnect' {
  return 'encrypted' in socket ? 'secureConnect' : 'connect';
}
