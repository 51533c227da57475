import { connect, type ListenOptions, type Server, Socket } from 'node:net';
import { getSystemErrorName } from 'node:util';
import type { Endpoint } from '../../base/address.ts';
import { type Dial, dialWithResolver, whenReady } from '../../wire/socket.ts';
import { loadNativeAddon, type NativeAddon } from './addon.ts';
import { resolver } from './resolver.ts';
import { testNetwork } from './test-network.ts';

/**
 * Whether abstract Unix sockets must be opened by the native addon. Node.js before version 22 pads
 * the socket's name with zero bytes. The kernel treats the padded name as a different one, so other
 * programs cannot find the socket.
 */
const needsAddon = Number(process.versions.node.split('.')[0]) < 22;

const dial = dialWithResolver(resolver, (endpoint, { signal }) =>
  whenReady(openAbstractSocket(endpoint), signal),
);

/** The dialer of servers and commands, without TLS. Unlike the client's, it uses the addon. */
export const connectTo: Dial = Object.assign(
  (...[endpoint, options]: Parameters<Dial>) => {
    const connect = (): Promise<Socket> => dial(endpoint, options);
    return testNetwork()?.connect(endpoint, connect) ?? connect();
  },
  { resolver },
);

function openAbstractSocket(endpoint: { readonly path: string }): Socket {
  expectLinux();
  if (!needsAddon) return connect(endpoint);
  const result = addonForSockets().connectAbstractSocket(endpoint.path.slice(1));
  if (result < 0) return new Socket().destroy(systemError('connect', result));
  const socket = new Socket({ fd: result, readable: true, writable: true });
  process.nextTick(() => {
    if (!socket.destroyed) socket.emit('connect');
  });
  return socket;
}

/**
 * Resolves once the server is listening, or rejects with the system error.
 * @param backlog the length of the kernel's accept queue
 */
export async function listenOn(server: Server, endpoint: Endpoint, backlog: number): Promise<void> {
  if ('path' in endpoint) expectLinux();
  const target = listeningTarget(endpoint);
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen({ ...target, backlog }, () => {
      server.off('error', reject);
      resolve();
    });
  });
}

function listeningTarget(endpoint: Endpoint): ListenOptions | { readonly fd: number } {
  if ('path' in endpoint) return needsAddon ? boundSocket(endpoint.path) : endpoint;
  // [::] includes IPv4. Without a host, Node.js listens there too, but falls back to 0.0.0.0 on a
  // kernel without IPv6.
  return endpoint.host === '::' ? { port: endpoint.port } : endpoint;
}

function expectLinux(): void {
  if (process.platform === 'linux') return;
  throw new Error('an address that starts with @ needs Linux: use HOST:PORT');
}

function boundSocket(path: string): { readonly fd: number } {
  const result = addonForSockets().bindAbstractSocket(path.slice(1));
  if (result < 0) throw systemError('listen', result);
  return { fd: result };
}

function addonForSockets(): NativeAddon {
  const { addon, reason } = loadNativeAddon();
  if (addon !== undefined) return addon;
  throw new Error(
    `an address that starts with @ needs Node.js 22 or newer, or the addon (${reason}): use HOST:PORT, or update Node.js`,
  );
}

function systemError(operation: string, result: number): NodeJS.ErrnoException {
  const code = getSystemErrorName(result);
  return Object.assign(new Error(`${operation} ${code}`), { code });
}
