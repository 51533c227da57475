import { Connection } from '../../packages/client/src/connection.ts';
import type { Dial } from '../../packages/client/src/socket.ts';
import { isUnknownRequest } from '../admin/cluster.ts';
import type { Server } from '../protocol/log.ts';

const timeoutMs = 2000;
const maxResponseBytes = 4096;
/** A member that does not know the request is left alone for this long. */
const refusedMs = 60_000;

/** Sends the archive writer's heartbeats to the other members, over persistent connections. */
export class ArchiveHeartbeats {
  readonly #dial: Dial;
  /** The connections that no request is using, by address. */
  readonly #idle = new Map<string, Connection>();
  readonly #refusedUntil = new Map<string, number>();
  #isClosed = false;

  constructor(dial: Dial) {
    this.#dial = dial;
  }

  /** Returns the ids of the members that have accepted the heartbeat. */
  async send(members: readonly Server[], heartbeat: string): Promise<string[]> {
    const accepted = await Promise.all(members.map(({ address }) => this.#ask(address, heartbeat)));
    for (const [address, connection] of this.#idle) {
      if (!this.#isClosed && members.some((member) => member.address === address)) continue;
      connection.close();
      this.#idle.delete(address);
    }
    return members.filter((_, at) => accepted[at]).map(({ id }) => String(id));
  }

  /** Keeps no more connections. A stopping server can still announce that it has released the lease. */
  close(): void {
    this.#isClosed = true;
    for (const connection of this.#idle.values()) connection.close();
    this.#idle.clear();
  }

  async #ask(address: string, heartbeat: string): Promise<boolean> {
    if (performance.now() < (this.#refusedUntil.get(address) ?? 0)) return false;
    const signal = AbortSignal.timeout(timeoutMs);
    let connection = this.#idle.get(address);
    this.#idle.delete(address);
    try {
      if (connection?.closed !== false) {
        connection = await Connection.open(address, signal, this.#dial, maxResponseBytes);
      }
      const request = { kind: 'archiveHeartbeat', format: 0n, heartbeat } as const;
      const { report } = await connection.ask(request, 'report', signal);
      this.#idle.get(address)?.close();
      this.#idle.set(address, connection);
      return JSON.parse(report).accepted === true;
    } catch (error) {
      connection?.close();
      if (isUnknownRequest(error)) this.#refusedUntil.set(address, performance.now() + refusedMs);
      return false;
    }
  }
}
