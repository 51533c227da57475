import { hostOf } from '../base/address.ts';
import { ClusterGuard } from './cluster-guard.ts';
import { Connection, type GuardedDial } from './connection.ts';
import { knownServersBehind, serversBehind, unpinned } from './dialing/shared-names.ts';
import type { Members } from './route.ts';
import { type Dial, dialWithNode } from './socket.ts';

/**
 * The addresses at which to look for a cluster: those given by the caller, plus the members reported
 * by the leader. They are only hints, and `guard` checks the server on every connection.
 */
export class ServerList {
  readonly guard: ClusterGuard;
  /** The caller's dialer, with the guard. */
  readonly dial: Dial;
  readonly #given: readonly string[];
  #members: readonly string[] = [];
  #lastLeader: string | undefined;
  #isIndirect = false;

  /** @param dial a server's dialer brings the guard of its own cluster */
  constructor(given: readonly string[], dial: GuardedDial = dialWithNode) {
    this.#given = given;
    this.guard = dial.guard instanceof ClusterGuard ? dial.guard : new ClusterGuard(given);
    this.dial = Object.assign(dial.bind(undefined), dial, { guard: this.guard });
  }

  /**
   * All addresses in order of preference: the last known leader, voters, other members, and finally
   * those given by the caller.
   */
  get addresses(): string[] {
    const last = this.#lastLeader === undefined ? [] : [this.#lastLeader];
    return [...new Set([...last, ...this.#members, ...this.#given])];
  }

  /** Like `addresses`, plus a pinned address for each server behind a shared name. */
  get everyServer(): string[] {
    const shared = this.#given.filter((address) => !this.#members.includes(address));
    const pinned = shared.flatMap((address) => knownServersBehind(address, this.dial.resolver));
    return [...this.addresses, ...pinned];
  }

  /** Returns the caller's addresses from index `first` on, and then all others. */
  inTurn(first = 0): Iterable<string> {
    return new Set([...this.#given.slice(first), ...this.#given, ...this.everyServer]);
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

  /** Returns true for a given address, unless its name has stopped resolving. */
  isCurrent(address: string): boolean {
    const failure = this.dial.resolver?.failureOf(hostOf(unpinned(address)) ?? '');
    return this.guard.isGiven(address) && failure === undefined;
  }

  /** Returns true for a member's address that is probably on the far side of a tunnel. */
  isHidden(address: string): boolean {
    return this.#isIndirect && !this.guard.isGiven(address);
  }

  /** Connects to one server of the cluster. */
  connect(address: string, signal: AbortSignal | undefined): Promise<Connection> {
    return Connection.open(address, signal, this.dial);
  }

  /** Records the way to the current leader, and the members that it reported. */
  learn(leader: Connection, all: Members): void {
    const { dialed, isIndirect, route } = leader;
    this.guard.learn(leader, all);
    this.#lastLeader = this.#given.includes(dialed) ? dialed : unpinned(dialed);
    this.#isIndirect = isIndirect;
    // The server at the end of a tunnel needs no second address. A local copy of its data directory
    // may be running there, which no check could tell from the original.
    const members = all.filter(({ address, id }) => id !== route?.self || address === dialed);
    const voters = members.filter(({ role }) => role === 'voter');
    const others = members.filter(({ role }) => role !== 'voter');
    this.#members = [...voters, ...others].map(({ address }) => address);
    // Resolve the members' names now, in case DNS is down when the leader fails.
    for (const host of all.flatMap(({ address }) => hostOf(address) ?? [])) {
      this.dial.resolver?.refresh(host);
    }
  }
}
