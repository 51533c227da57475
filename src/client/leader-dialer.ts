import type { Connection } from '../wire/connection.ts';
import { eitherOf, pause, untilAborted } from '../wire/deadline.ts';
import { connectIfLeader, connectToLeader, type ServerList } from '../wire/leader.ts';

/** The other servers are asked too if no connection to the known leader opens for this long. */
const headStartMs = 1000;

/** A search for the leader that is under way. */
interface Search {
  /** Never rejects. */
  readonly ended: Promise<unknown>;
  /** Returns the error for a call that gives up now, with what the servers have said. */
  explain(cause: unknown): unknown;
}

/**
 * Opens connections to the leader. A search dials every server, so concurrent calls share one, and
 * none is needed while an earlier connection to the leader is open.
 */
export class LeaderDialer {
  readonly #servers: ServerList;
  /** The connections to the last leader that was found, unless they are relayed. */
  readonly #known = new Set<Connection>();
  #connectedAt = 0;
  #search: Search | undefined;

  constructor(servers: ServerList) {
    this.#servers = servers;
  }

  /** @throws the same errors as `connectToLeader` */
  async connect(signal: AbortSignal | undefined): Promise<Connection> {
    for (let hasWaited = false; ; hasWaited = true) {
      const address = this.#knownAddress();
      const connection = address === undefined ? undefined : await this.#dial(address, signal);
      if (connection !== undefined) return connection;
      const search = this.#search;
      // A call waits only once, or those that cannot dial the leader would search one by one.
      if (search === undefined || hasWaited) return this.#find(signal);
      await untilAborted(search.ended, signal).catch((error: unknown) => {
        throw search.explain(error);
      });
    }
  }

  #knownAddress(): string | undefined {
    for (const { closed, dialed } of this.#known) if (!closed) return dialed;
    return undefined;
  }

  /** Returns undefined if the server at `address` has turned out not to be the leader. */
  async #dial(address: string, signal: AbortSignal | undefined): Promise<Connection | undefined> {
    const decided = new AbortController();
    const ended = eitherOf(signal, decided.signal);
    const direct = connectIfLeader(this.#servers, address, ended);
    const other = this.#findOtherThan(address, ended);
    const winner = await Promise.race([direct, other]).catch(() => undefined);
    decided.abort();
    for (const way of [direct, other])
      way.then((connection) => connection !== winner && connection?.close()).catch(() => {});
    if (winner !== undefined) this.#remember(winner);
    else if (signal?.aborted !== true && this.#knownAddress() === address) this.#known.clear();
    return winner;
  }

  /** Searches if `address` is slow. Resolves to undefined if another call's search has ruled it out. */
  async #findOtherThan(
    address: string,
    signal: AbortSignal | undefined,
  ): Promise<Connection | undefined> {
    for (;;) {
      await pause(headStartMs, signal);
      if (this.#knownAddress() !== address) return undefined;
      const isSilent = performance.now() - this.#connectedAt >= headStartMs;
      if (isSilent && this.#search === undefined) return this.#find(signal);
    }
  }

  async #find(signal: AbortSignal | undefined): Promise<Connection> {
    let explain: Search['explain'] = (cause) => cause;
    const found = connectToLeader(this.#servers, signal, undefined, undefined, (latest) => {
      explain = latest;
    })
      .then((connection) => this.#remember(connection))
      .finally(() => {
        if (this.#search === search) this.#search = undefined;
      });
    const search: Search = { ended: found.catch(() => {}), explain: (cause) => explain(cause) };
    this.#search ??= search;
    return found;
  }

  #remember(connection: Connection): Connection {
    if (connection.isRelayed || connection.dialed !== this.#knownAddress()) this.#known.clear();
    if (connection.isRelayed || this.#known.has(connection)) return connection;
    this.#known.add(connection);
    this.#connectedAt = performance.now();
    connection.onClose(() => this.#known.delete(connection));
    return connection;
  }
}
