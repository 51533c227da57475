import type { Socket } from 'node:net';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import type { Endpoint } from '../../base/address.ts';
import { failedAt } from '../../wire/dialing/dial-error.ts';

/**
 * The links from one server of a test cluster to the other servers, with the state of each (cut or
 * intact). This is plain data, so that it can be sent to another thread.
 */
export interface TestNetworkData {
  /** The ports of all servers. */
  readonly ports: readonly number[];
  /** One byte per server, which is 1 while the link to it is cut. */
  readonly cut: SharedArrayBuffer;
}

const sharedKey = 'dqlited test network';
/** The polling interval, which bounds how long connections stay open after a cut. */
const checkMs = 5;

/**
 * Lets a test cut the connections opened by this thread and by any threads that it starts later.
 */
export function useTestNetwork(data: TestNetworkData): void {
  setEnvironmentData(sharedKey, data as never);
}

let network: TestNetwork | undefined | null = null;

/**
 * Returns the test cluster's network, or undefined if this server is not part of a test cluster.
 */
export function testNetwork(): TestNetwork | undefined {
  if (network === null) {
    const data = getEnvironmentData(sharedKey) as unknown as TestNetworkData | undefined;
    network = data && new TestNetwork(data);
  }
  return network;
}

/** Opens connections unless the test has cut the link. */
class TestNetwork {
  readonly #ports: readonly number[];
  readonly #cut: Uint8Array;
  /** The open connections, each with the index of the remote server. */
  readonly #open = new Map<Socket, number>();
  #timer: NodeJS.Timeout | undefined;

  constructor({ cut, ports }: TestNetworkData) {
    this.#ports = ports;
    this.#cut = new Uint8Array(cut);
  }

  async connect(endpoint: Endpoint, connect: () => Promise<Socket>): Promise<Socket> {
    const server = 'port' in endpoint ? this.#ports.indexOf(endpoint.port) : -1;
    if (server < 0) return connect();
    if (this.#cut[server] === 1) throw failedAt('connection', failure('EHOSTUNREACH'));
    const socket = await connect();
    this.#open.set(socket, server);
    socket.once('close', () => this.#open.delete(socket));
    this.#timer ??= setInterval(() => this.#closeCut(), checkMs).unref();
    return socket;
  }

  #closeCut(): void {
    for (const [socket, server] of this.#open) {
      if (this.#cut[server] === 1) socket.destroy(failure('ECONNRESET'));
    }
  }
}

function failure(code: string): NodeJS.ErrnoException {
  return Object.assign(new Error(`${code}: the test has cut this connection`), { code });
}
