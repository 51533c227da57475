import type { Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import type { Timer } from '../../base/clock.ts';
import { checkEvery, nodeClock } from '../../runtime/process/node-clock.ts';
import { ClientConnection, type ClientConnectionDependencies } from './client-connection.ts';
import { type ClientOrigin, originOf } from './client-origin.ts';
import { OtherProtocols, type OtherProtocolsDependencies } from './other-protocols.ts';
import { ResponseBatcher } from './response-batcher.ts';

/** How often to poll for busy clients during shutdown. */
const pollMs = 10;
/** Clients are considered quiet once they have sent nothing for this long. */
const quietMs = 100;
/** How often the credentials of connected clients are rechecked. */
const credentialCheckMs = 1000;

export type ClientConnectionsDependencies = Omit<
  ClientConnectionDependencies,
  'responseBatcher' | 'refusalOf' | 'onOtherProtocol'
> &
  Omit<OtherProtocolsDependencies, 'accept'>;

/** Tracks this server's open connections, and drains them on shutdown. */
export class ClientConnections {
  readonly #deps: ClientConnectionDependencies;
  readonly #open = new Set<ClientConnection>();
  readonly #timer: Timer;

  constructor(deps: ClientConnectionsDependencies) {
    const accept = (socket: Socket, origin: ClientOrigin) => this.accept(socket, origin);
    const others = new OtherProtocols({ ...deps, accept });
    this.#deps = {
      ...deps,
      responseBatcher: new ResponseBatcher(nodeClock),
      refusalOf: (origin) => others.refusalOf(origin),
      onOtherProtocol: (...connection) => others.serve(...connection),
    };
    this.#timer = checkEvery(credentialCheckMs, () => {
      // If no users are configured, certificates are the only credentials, and `TlsAcceptor` already
      // monitors those.
      if (deps.hasUsers) for (const connection of this.#open) connection.checkCredential();
      deps.gateway.enforceAccess();
    });
  }

  /** Serves a socket that was accepted with `pauseOnConnect`. */
  accept(accepted: Socket, origin = originOf(accepted)): ClientConnection {
    const connection = new ClientConnection(accepted, origin, this.#deps);
    this.#open.add(connection);
    connection.socket.once('close', () => this.#open.delete(connection));
    return connection;
  }

  /** Sends the clients of this server's relays elsewhere. Returns false if there are none. */
  dismissRelays(): boolean {
    const relays = [...this.#open].flatMap(({ relay }) => relay ?? []);
    for (const relay of relays) relay.dismiss();
    return relays.length > 0;
  }

  /**
   * Resolves when no request is in flight and all clients have stopped sending, or at `deadline`.
   */
  async untilQuiet(deadline: number): Promise<void> {
    let receivedCount = -1;
    let activeAt = 0;
    await until(() => {
      // A connection that was accepted earlier may still become a relay.
      this.dismissRelays();
      const now = performance.now();
      const before = receivedCount;
      receivedCount = 0;
      for (const connection of this.#open) receivedCount += connection.receivedCount;
      if (receivedCount !== before || this.#busy()) activeAt = now;
      return now - activeAt >= quietMs;
    }, deadline);
  }

  /**
   * Stops reading requests. Resolves when those already read have been answered and the
   * clients know that no others were executed, or at `deadline`.
   */
  async finishRequests(deadline: number): Promise<void> {
    this.#timer.cancel();
    for (const connection of this.#open) connection.stopReading();
    await until(() => !this.#busy(), deadline);
    for (const connection of this.#open) connection.rejectUnread();
    await until(() => !this.#busy(), deadline);
  }

  #busy(): boolean {
    if (this.#deps.gateway.busySessionCount > 0) return true;
    return [...this.#open].some(({ relay }) => relay?.awaitsResponse);
  }
}

/** @param deadline a `performance.now` timestamp */
async function until(condition: () => boolean, deadline: number): Promise<void> {
  while (!condition() && performance.now() < deadline) {
    await pause(pollMs);
  }
}
