import type { Connection } from '../wire/connection.ts';
import { Deadline, eitherOf } from '../wire/deadline.ts';
import { connectToLeader, type ServerList } from '../wire/leader.ts';
import { askRoute } from '../wire/route.ts';

/** If the leader takes longer than this to respond, the other servers are asked too. */
const silenceMs = 500;
const discoveryMs = 5000;

/**
 * Finds out who the leader is, on a connection of its own. The connections that carry transactions
 * learn nothing if their server hangs, or steps down while they are idle.
 */
export class LeaderMonitor {
  readonly #servers: ServerList;
  readonly #closing = new AbortController();
  #connection: Connection | undefined;
  #isChecking = false;

  constructor(servers: ServerList) {
    this.#servers = servers;
  }

  /** True if the latest check has found a leader, and the connection to it is still open. */
  get hasLeader(): boolean {
    return this.#connection?.closed === false;
  }

  /** Returns the leader's address, or undefined if there is none or a check is already running. */
  async check(): Promise<string | undefined> {
    if (this.#isChecking) return undefined;
    this.#isChecking = true;
    if (!(await this.#isUnchanged())) {
      this.#connection?.close();
      const signal = eitherOf(AbortSignal.timeout(discoveryMs), this.#closing.signal);
      this.#connection = await connectToLeader(this.#servers, signal).catch(() => undefined);
    }
    this.#isChecking = false;
    return this.#connection?.address;
  }

  close(): void {
    this.#closing.abort();
    this.#connection?.close();
  }

  async #isUnchanged(): Promise<boolean> {
    const connection = this.#connection;
    if (connection === undefined) return false;
    return askRoute(connection, Deadline.of({ timeoutMs: silenceMs })).then(
      ({ address }) => address === connection.address,
      () => false,
    );
  }
}
