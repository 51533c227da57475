import type { Server } from '../protocol/log.ts';
import { Connection } from '../wire/connection.ts';
import { isUnknownRequest } from '../wire/queries/cluster.ts';
import type { Dial } from '../wire/socket.ts';

const timeoutMs = 2000;
const maxResponseBytes = 4096;
/** A member that does not know the request is left alone for this long. */
const refusedMs = 60_000;

type Answer = 'accepted' | 'refused' | 'none';

/** Sends the archive writer's heartbeats to the other members, over persistent connections. */
export class ArchiveHeartbeats {
  readonly #dial: Dial;
  readonly #silentMembers: () => Promise<readonly string[]>;
  /** The connections that no request is using, by address. */
  readonly #idle = new Map<string, Connection>();
  readonly #refusedUntil = new Map<string, number>();
  #isClosed = false;

  /** @param silentMembers returns the ids of the members that the leader no longer hears from */
  constructor(dial: Dial, silentMembers: () => Promise<readonly string[]>) {
    this.#dial = dial;
    this.#silentMembers = silentMembers;
  }

  /**
   * Returns the ids of the members that have accepted the heartbeat, or are down. A member that only
   * this server cannot reach is not down: it follows the leader, and would take an unchanged lease.
   */
  async send(members: readonly Server[], heartbeat: string): Promise<string[]> {
    const answers = await Promise.all(members.map(({ address }) => this.#ask(address, heartbeat)));
    for (const [address, connection] of this.#idle) {
      if (!this.#isClosed && members.some((member) => member.address === address)) continue;
      connection.close();
      this.#idle.delete(address);
    }
    const silent = answers.includes('none') && !this.#isClosed ? await this.#silentMembers() : [];
    return members
      .map(({ id }) => String(id))
      .filter(
        (id, at) => answers[at] === 'accepted' || (answers[at] === 'none' && silent.includes(id)),
      );
  }

  /** Keeps no more connections. A stopping server can still announce that it has released the lease. */
  close(): void {
    this.#isClosed = true;
    for (const connection of this.#idle.values()) connection.close();
    this.#idle.clear();
  }

  async #ask(address: string, heartbeat: string): Promise<Answer> {
    if (performance.now() < (this.#refusedUntil.get(address) ?? 0)) return 'refused';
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
      return JSON.parse(report).accepted === true ? 'accepted' : 'refused';
    } catch (error) {
      connection?.close();
      if (!isUnknownRequest(error)) return 'none';
      this.#refusedUntil.set(address, performance.now() + refusedMs);
      return 'refused';
    }
  }
}
