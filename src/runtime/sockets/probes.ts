import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import type { NativeAddon } from '../native/addon.ts';
import { fallBack, hasFallenBack, type PrivateInterface } from '../process/fallbacks.ts';
import { clientReading } from './client-reading.ts';
import type { StartReading } from './reading.ts';
import { descriptorOf } from './socket-handle.ts';
import { readStatically } from './static-reads.ts';
import { TlsWriter } from './tls-writes.ts';

const loopbackHost = '127.0.0.1';
/** A probe's deadline counts timer ticks rather than time, so a paused process does not miss it. */
const tickMs = 20;
const maxTicks = 100;

/**
 * Echoes a connection through a private interface. Returns false if the interface is missing.
 * Any socket that takes over the connection must be passed to `own`.
 */
type Echo = (accepted: Socket, own: (socket: Socket) => void) => boolean;

/**
 * Sends a few bytes over loopback connections through each private socket interface of Node.js, and
 * disables those that do not deliver them intact. Call this before accepting connections.
 * @param startReading the result of `clientReading(addon)`
 */
export async function probeSockets(
  addon: NativeAddon | undefined,
  startReading: StartReading,
  usesTls: boolean,
): Promise<void> {
  await probe('socket-handles', plaintext(), echoWithReader(readStatically));
  // The Raft thread wraps the handles that it receives in the way that this probe has tested.
  if (hasFallenBack('socket-handles')) fallBack('socket-handover');
  if (addon) await probe('batched-reads', plaintext(), echoWithReader(startReading));
  if (!usesTls) return;
  await probe('tls-handles', await encrypted(), echoWithTls(clientReading(undefined), false));
  if (addon) await probe('openssl-hooks', await encrypted(), echoWithTls(startReading, true));
}

function echoWithReader(startReading: StartReading): Echo {
  return (accepted, own) => {
    const { socket } = startReading(accepted, (bytes) => void socket.write(bytes));
    own(socket);
    return socket !== accepted && descriptorOf(socket) !== undefined;
  };
}

function echoWithTls(startReading: StartReading, usesAddon: boolean): Echo {
  return (accepted) => {
    const reading = startReading(accepted, (bytes) => void writer?.write(bytes));
    const writer = TlsWriter.for(reading, () => {});
    return writer !== undefined && usesAddon === (reading.tlsRecords !== undefined);
  };
}

/** The two ends of a probe's connection. */
interface Transport {
  readonly server: Server;
  /** The event with which `server` announces a connection that is ready for data. */
  readonly event: string;
  dial(port: number): Socket;
}

function plaintext(): Transport {
  const server = createServer({ pauseOnConnect: true });
  return { server, event: 'connection', dial: (port) => connect(port, loopbackHost) };
}

/** Uses a pre-shared key, which needs no certificate. */
async function encrypted(): Promise<Transport> {
  const tls = await import('node:tls');
  const psk = randomBytes(32);
  // An empty list of CAs keeps Node.js from loading its own, which takes tens of milliseconds.
  const options = { ca: [], ciphers: 'TLS_AES_128_GCM_SHA256' };
  const client = {
    ...options,
    pskCallback: () => ({ psk, identity: 'probe' }),
    checkServerIdentity: () => undefined,
  };
  return {
    server: tls.createServer({ ...options, noDelay: true, pskCallback: () => psk }),
    event: 'secureConnection',
    dial: (port) => tls.connect(port, loopbackHost, client).setNoDelay(),
  };
}

/**
 * If no connection can be made, for example in a sandbox without a loopback interface, the probe
 * proves nothing. The interface then stays enabled for sockets that have all of its methods.
 */
async function probe(name: PrivateInterface, transport: Transport, echo: Echo): Promise<void> {
  const { server } = transport;
  const sockets: Socket[] = [];
  const own = (socket: Socket): void => void sockets.push(socket.on('error', () => {}));
  const deadline = new AbortController();
  const { signal } = deadline;
  let ticks = 0;
  const timer = setInterval(() => ++ticks === maxTicks && deadline.abort(), tickMs);
  try {
    await once(server.on(transport.event, own).listen(0, loopbackHost), 'listening', { signal });
    const client = transport.dial((server.address() as AddressInfo).port);
    own(client.once('close', () => deadline.abort()));
    const [accepted] = (await once(server, transport.event, { signal })) as [Socket];
    if (accepted.remotePort !== client.localPort) return;
    if (!(await isEchoed(client, () => echo(accepted, own), signal))) fallBack(name);
  } catch {
    // The connection could not be made.
  } finally {
    clearInterval(timer);
    for (const socket of sockets) socket.destroy();
    server.close();
  }
}

async function isEchoed(
  client: Socket,
  startEcho: () => boolean,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    if (!startEcho()) return false;
    const message = randomBytes(16);
    client.write(message);
    const [response] = await once(client, 'data', { signal });
    return message.equals(response);
  } catch {
    return false;
  }
}
