import { connect, type OnReadOpts, type Socket } from 'node:net';
import type { Endpoint } from '../base/address.ts';
import { ClientError } from './client-error.ts';
import { errorOfSignal } from './deadline.ts';
import { connectToHost } from './dialing/connect-to-host.ts';
import { abandonedAt, dialErrorOf, failedAt } from './dialing/dial-error.ts';
import { Resolver } from './dialing/resolver.ts';
import { parsePinnedAddress } from './dialing/shared-names.ts';
import { lookupError, systemLookup } from './dialing/system-lookup.ts';
import { tlsProblemOf } from './tls-errors.ts';

/** The options for one connection. Except for `signal`, they apply only to TCP. */
export interface DialOptions {
  readonly noDelay?: boolean;
  readonly keepAlive?: boolean;
  readonly keepAliveInitialDelay?: number;
  /**
   * Reads into a caller-supplied buffer instead of emitting `data` events. Not every socket
   * supports this.
   */
  readonly onread?: OnReadOpts;
  /** Waits for DNS however long it takes, and never falls back on a name's earlier addresses. */
  readonly needsCurrentAddress?: boolean;
  /** Abandons the attempt. It has no effect on an established connection. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Connects to a server, and resolves when the socket is ready for use. Rejects with a `DialError`
 * if the attempt fails or is abandoned. Any other error means that the endpoint is unusable.
 */
export interface Dial {
  (endpoint: Endpoint, options: DialOptions): Promise<Socket>;
  /** The resolver that this dialer uses, if it connects through the network. */
  readonly resolver?: Resolver | undefined;
  /** The credentials to send at the start of each connection. */
  readonly login?: Login;
  /** Set on a server's dialer, because members must reach each other at their own addresses. */
  readonly avoidsRelays?: boolean;
  /** Set on the dialer of a command. See `openFlag.administers` and `openFlag.adHoc`. */
  readonly administers?: boolean | 'adHoc' | undefined;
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

/** Parses `NAME:PASSWORD`, or a signed token, which has no colon. */
export function loginIn(credential: string): { readonly user: string; readonly password: string } {
  const colon = credential.indexOf(':');
  return { user: credential.slice(0, Math.max(colon, 0)), password: credential.slice(colon + 1) };
}

/** Returns a dialer that connects with `dial` and then logs in. */
export function dialWithLogin(dial: Dial, login: Login): Dial {
  return Object.assign((...how: Parameters<Dial>) => dial(...how), { ...dial, login });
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

/**
 * Returns a dialer without TLS, which leaves Unix sockets to `dialPath`.
 * @param resolver undefined to leave names to the runtime
 */
export function dialWithResolver(
  resolver: Resolver | undefined,
  dialPath: (endpoint: { readonly path: string }, options: DialOptions) => Promise<Socket>,
): Dial {
  const dial: Dial = async (endpoint, options) => {
    if ('path' in endpoint) return dialPath(endpoint, options);
    const { needsCurrentAddress, signal, ...tcpOptions } = options;
    const { host, ip, port } = endpoint;
    const targets = new Map<Socket, string>();
    const open = (to: string): Socket => {
      const socket = connect({ host: to, port, ...tcpOptions });
      targets.set(socket, to);
      return socket;
    };
    if (resolver === undefined) return whenReady(open(ip ?? host), signal);
    if (!needsCurrentAddress) return connectToHost(ip ?? host, resolver, open, signal);
    const current = await resolver.resolveNow(host, signal);
    if (ip !== undefined && !current.includes(ip))
      throw failedAt('lookup', lookupError(host, 'ENOTFOUND'));
    const socket = await connectToHost(ip ?? host, resolver, open, signal);
    try {
      // The address may have passed to another machine between the lookup and the connection.
      const isCurrent = await resolver.confirm(host, targets.get(socket) as string, signal);
      if (isCurrent && !socket.destroyed) return socket;
      throw failedAt('connection', new Error('the server changed during the lookup of its name'));
    } catch (error) {
      socket.destroy();
      throw error;
    }
  };
  return Object.assign(dial, { resolver });
}

/** Deno's `--allow-net=NAME` covers only a connection that is made by that name. */
const { Deno } = globalThis as {
  Deno?: { permissions: { querySync(permission: object): { state: string } } };
};
const mayDialIps =
  Deno === undefined || Deno.permissions.querySync({ name: 'net' }).state === 'granted';
const ownResolver = mayDialIps ? new Resolver(systemLookup) : undefined;

/** Connects without TLS, and without the addon. */
export const dialWithNode = dialWithResolver(ownResolver, (endpoint, options) => {
  const { onread, signal } = options;
  if (!changesNames) return whenReady(connect({ ...endpoint, onread }), signal);
  if (abstractDial !== undefined) return abstractDial(endpoint, options);
  throw new Error(
    'an address that starts with @ needs Node.js 22 or newer: update Node.js, or use an address HOST:PORT',
  );
});

/**
 * Waits until a new socket has connected or, with TLS, has finished its handshake.
 * @throws DialError, after destroying the socket
 */
export function whenReady<S extends Socket>(socket: S, signal?: AbortSignal): Promise<S> {
  const isSecure = 'encrypted' in socket;
  return new Promise((resolve, reject) => {
    const settle = (): void => {
      signal?.removeEventListener('abort', abort);
      socket.off('error', fail).on('error', () => {});
    };
    const fail = (error: NodeJS.ErrnoException): void => {
      settle();
      socket.destroy();
      // Errors of the system, such as ECONNRESET, say nothing about the certificates.
      const isOfTls = isSecure && !/^E[A-Z]+$/.test(error.code ?? '');
      reject(failedAt(isOfTls ? 'certificate' : 'connection', error));
    };
    const abort = (): void =>
      fail(abandonedAt('connection', `no response${isSecure ? ' to the TLS handshake' : ''}`));
    socket.on('error', fail).once(isSecure ? 'secureConnect' : 'connect', () => {
      settle();
      resolve(socket);
    });
    signal?.addEventListener('abort', abort);
    if (signal?.aborted) abort();
  });
}

/** The idle time before TCP keepalive probes start. It is shorter than the timeouts of NATs. */
const keepAliveAfterMs = 15_000;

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
 * Connects to a server, with Nagle's algorithm disabled. Nothing checks which cluster responds.
 * @param dial opens the socket. The default uses no TLS
 * @param received receives data unless the socket is paused. If omitted, the socket emits `data`
 * events
 * @throws ClientError, which is retryable if the server refused the connection. `dialErrorOf`
 * finds the step that failed or timed out
 */
export async function dialSocket(
  address: string,
  signal?: AbortSignal,
  dial: Dial = dialWithNode,
  received?: Receive,
): Promise<Socket> {
  const endpoint = parsePinnedAddress(address);
  if (endpoint === undefined) {
    throw new ClientError('misuse', `"${address}" is not an address: write HOST:PORT or @NAME`);
  }
  try {
    const options = {
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: keepAliveAfterMs,
      signal,
    };
    if (received === undefined) return await dial(endpoint, options);
    const socket = await dial(endpoint, { ...options, onread: readInto(received) });
    return socket.on('data', received);
  } catch (error) {
    const cause = dialErrorOf(error);
    if (cause === undefined) {
      throw new ClientError('misuse', `${address}: ${(error as Error).message}`, { cause: error });
    }
    if (!signal?.aborted) throw connectionError(address, cause);
    const ended = errorOfSignal(signal);
    throw ended.code === 'timeout' ? new ClientError('timeout', ended.message, { cause }) : ended;
  }
}

/** The system errors that mean that the connection was never established. */
const refusals: { readonly [code: string]: string } = {
  ECONNREFUSED: 'connection refused',
  ENOENT: 'there is no such socket',
  ENOTFOUND: 'the name does not resolve',
  EAI_AGAIN: 'the name does not resolve',
  EAI_FAIL: 'the name does not resolve',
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
