import { hostOf } from '../../../src/base/address.ts';
import type { Route } from '../../../src/protocol/relay.ts';
import { Connection } from './connection.ts';
import { knownServersBehind, serversBehind } from './dialing/shared-names.ts';
import { ClientError } from './errors.ts';
import { askRoute, belongsTo, type KnownCluster, type Members } from './route.ts';
import { type Dial, dialWithNode } from './socket.ts';

/** How long `usable` waits for the members to identify themselves. */
const probeMs = 1000;
/** The minimum interval between such probes. */
const reprobeMs = 5000;

/**
 * The known server addresses of a cluster: those given by the caller, plus the members reported by
 * the leader. The caller's addresses define the cluster. The others are checked before use.
 */
export class ServerList {
  readonly dial: Dial;
  readonly #given: readonly string[];
  #members: readonly string[] = [];
  #lastLeader: string | undefined;
  #cluster: KnownCluster = { name: '' };
  readonly #confirmed = new Set<string>();
  #firstProbe: Promise<unknown> | undefined;
  #probedAt = Number.NEGATIVE_INFINITY;

  /** @param dial see `openSocket` */
  constructor(given: readonly string[], dial: Dial = dialWithNode) {
    this.#given = given;
    this.dial = dial;
  }

  /**
   * All addresses in order of preference: the last known leader, voters, other members, and finally
   * those given by the caller.
   */
  get addresses(): string[] {
    const last = this.#lastLeader === undefined ? [] : [this.#lastLeader];
    return [...new Set([...last, ...this.#members, ...this.#given])];
  }

  /** Returns the addresses that are known to lead to this cluster, including pinned ones. */
  async usable(): Promise<string[]> {
    const doubtful = this.addresses.filter((address) => !this.isTrusted(address));
    if (doubtful.length > 0 && performance.now() - this.#probedAt >= reprobeMs) {
      this.#probedAt = performance.now();
      const probe = Promise.allSettled(doubtful.map((address) => this.#probe(address)));
      this.#firstProbe ??= probe;
    }
    await this.#firstProbe;
    const shared = this.#given.filter((address) => !this.#members.includes(address));
    const pinned = shared.flatMap((address) => knownServersBehind(address, this.dial.resolver));
    return [...this.addresses.filter((address) => this.isTrusted(address)), ...pinned];
  }

  /** Yields the caller's addresses from index `first` on, and then the other usable ones. */
  async *inTurn(first = 0): AsyncGenerator<string> {
    const preferred = new Set(this.#given.slice(first));
    yield* preferred;
    yield* (await this.usable()).filter((address) => !preferred.has(address));
  }

  /** Returns the pinned addresses behind `address`, if it may resolve to several servers. */
  async behind(address: string, signal: AbortSignal): Promise<string[]> {
    if (this.#members.includes(address)) return [];
    return serversBehind(address, this.dial.resolver, signal);
  }

  /** Returns true if the address has a name whose first answer from DNS is still outstanding. */
  isUnresolved(address: string): boolean {
    return this.dial.resolver?.isUnresolved(hostOf(address) ?? '') === true;
  }

  /** Connects to one server. */
  connect(address: string, signal: AbortSignal): Promise<Connection> {
    return Connection.open(address, signal, this.dial);
  }

  /** Returns true if the caller has given the address, or a server of the cluster was seen there. */
  isTrusted(address: string): boolean {
    const isGiven = (given: string): boolean =>
      address === given || address.startsWith(`${given}/`);
    return this.#confirmed.has(address) || this.#given.some(isGiven);
  }

  /** Returns true for a member's address that is probably on the far side of a tunnel. */
  isHidden(address: string): boolean {
    return this.#cluster.hiddenMembers !== undefined && !this.isTrusted(address);
  }

  /** Like `connect`, but fails if the server belongs to another cluster. */
  async connectToMember(address: string, signal: AbortSignal | undefined): Promise<Connection> {
    const connection = await Connection.open(address, signal, this.dial);
    try {
      await this.confirm(connection, await askRoute(connection, signal, 'immediate'), signal);
      return connection;
    } catch (error) {
      connection.close();
      throw error;
    }
  }

  /**
   * Rejects unless the server that has reported `route` belongs to the cluster.
   * @param cluster that of the server that has referred the client there, if any
   */
  async confirm(
    connection: Connection,
    route: Route,
    signal: AbortSignal | undefined,
    cluster = this.#cluster,
  ): Promise<void> {
    if (this.isTrusted(connection.dialed)) return;
    if (!(await belongsTo(cluster, connection, route, signal)))
      throw new ClientError('noLeader', 'the server belongs to another cluster');
    this.#confirmed.add(connection.dialed);
  }

  /** Records the way to the current leader, and the members that it reported. */
  learn({ dialed, isIndirect, route }: Connection, all: Members): void {
    // Do not keep a pinned address, which may pass to another cluster once it has left its name.
    this.#lastLeader = this.#given.find((given) => dialed.startsWith(`${given}/`)) ?? dialed;
    const name = route?.cluster ?? '';
    this.#cluster = isIndirect ? { name, hiddenMembers: all } : { name, lineage: route?.lineage };
    // The server at the end of a tunnel needs no second address. A local copy of its data directory
    // may be running there, which no check could tell from the original.
    const members = all.filter(({ address, id }) => id !== route?.self || this.isTrusted(address));
    const voters = members.filter(({ role }) => role === 'voter');
    const others = members.filter(({ role }) => role !== 'voter');
    this.#members = [...voters, ...others].map(({ address }) => address);
    // Resolve the members' names now, in case DNS is down when the leader fails.
    for (const host of all.flatMap(({ address }) => hostOf(address) ?? [])) {
      this.dial.resolver?.refresh(host);
    }
  }

  async #probe(address: string): Promise<void> {
    (await this.connectToMember(address, AbortSignal.timeout(probeMs))).close();
  }
}
