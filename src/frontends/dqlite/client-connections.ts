import type { Socket } from 'node:net';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { AnswerGroup } from './answer-group.ts';
import { ClientConnection, type ClientConnectionDependencies } from './client-connection.ts';
import { type ClientOrigin, originOf } from './client-origin.ts';
import { OtherProtocols, type OtherProtocolsDependencies } from './other-protocols.ts';

/** How often `ClientConnections` checks whether clients are still busy. */
const POLL_MS = 10;
/** Clients count as quiet when they have sent nothing for this time. */
const QUIET_MS = 100;
/** How often the credentials of clients are checked between their requests. */
const CREDENTIAL_CHECK_MS = 1000;

/** The dependencies of `ClientConnections`. */
export type ClientConnectionsDependencies = Omit<
  ClientConnectionDependencies,
  'answerGroup' | 'refusalOf' | 'speaksOther'
> &
  Omit<OtherProtocolsDependencies, 'accept'>;

/** The open connections of this server, and what happens to them when the server stops. */
export class ClientConnections {
  readonly #deps: ClientConnectionDependencies;
  readonly #open = new Set<ClientConnection>();
  readonly #timer: NodeJS.Timeout | undefined;

  constructor(deps: ClientConnectionsDependencies) {
    const accept = (socket: Socket, origin: ClientOrigin) => this.accept(socket, origin);
    const others = new OtherProtocols({ ...deps, accept });
    this.#deps = {
      ...deps,
      answerGroup: new AnswerGroup(nodeClock),
      refusalOf: (origin) => others.refusalOf(origin),
      speaksOther: (...connection) => others.serve(...connection),
    };
    // Otherwise a certificate is the only credential, and `TlsAcceptor` watches that.
    if (deps.hasUsers)
      this.#timer = setInterval(() => this.#checkCredentials(), CREDENTIAL_CHECK_MS).unref();
  }

  /** Serves a socket that was accepted with `pauseOnConnect`. */
  accept(accepted: Socket, origin = originOf(accepted)): ClientConnection {
    const connection = new ClientConnection(accepted, origin, this.#deps);
    this.#open.add(connection);
    connection.socket.once('close', () => this.#open.delete(connection));
    return connection;
  }

  /** Resolves when all clients have their answers and send nothing more, or at `deadline`. */
  async untilQuiet(deadline: number): Promise<void> {
    let receivedCount = -1;
    let activeAt = 0;
    await until(() => {
      const now = performance.now();
      const before = receivedCount;
      receivedCount = 0;
      for (const connection of this.#open) receivedCount += connection.receivedCount;
      if (receivedCount !== before || this.#busy()) activeAt = now;
      return now - activeAt >= QUIET_MS;
    }, deadline);
  }

  /** Reads no more requests. Resolves when all requests that were read are answered, or at `deadline`. */
  async finishRequests(deadline: number): Promise<void> {
    clearInterval(this.#timer);
    for (const connection of this.#open) connection.stopReading();
    await until(() => !this.#busy(), deadline);
  }

  #checkCredentials(): void {
    for (const connection of this.#open) connection.checkCredential();
  }

  #busy(): boolean {
    return this.#deps.gateway.busySessionCount > 0;
  }
}

/** @param deadline an instant of `performance.now` */
async function until(condition: () => boolean, deadline: number): Promise<void> {
  while (!condition() && performance.now() < deadline) {
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}
