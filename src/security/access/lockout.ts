import { lookup } from 'node:dns/promises';
import { networkOf, networkOfHost, parseAddress } from '../../base/address.ts';
import type { Clock } from '../../base/clock.ts';

/** The dependencies of `Lockout`. */
export interface LockoutDependencies {
  readonly clock: Pick<Clock, 'now'>;
  /** Wrong passwords in a second that one address may send. */
  readonly maxWrongPasswords: number;
  /** An address is locked out. Called again only after it was quiet for a minute. */
  readonly onLocked: (address: string) => void;
}

/** How long an address is locked out. */
const LOCKED_MS = 10_000;
const WINDOW_MS = 1000;
const QUIET_MS = 60_000;
/** An address with a client that was let in is never locked out for this time. */
const KNOWN_MS = 24 * 3_600_000;
/** How many addresses are remembered. */
const MAX_REMEMBERED = 10_000;
const never = Number.NEGATIVE_INFINITY;

interface Tries {
  count: number;
  windowBeganAt: number;
  lockedUntil: number;
}

/**
 * Addresses that send so many wrong passwords that the work would disturb others. The server closes their connections at once, before TLS.
 * Addresses of members and of clients that have logged in are never locked out: somebody behind the same proxy could shut them out.
 */
export class Lockout {
  #members: readonly string[] = [];
  readonly #deps: LockoutDependencies;
  readonly #tries = new Recent<Tries>();
  /** When a client of the address was let in. */
  readonly #known = new Recent<number>();

  constructor(deps: LockoutDependencies) {
    this.#deps = deps;
  }

  /** Whether new connections from this IP address are closed. */
  isLocked(ip: string): boolean {
    if (this.#tries.size === 0) return false;
    const tries = this.#tries.get(networkOfHost(ip));
    return tries !== undefined && tries.lockedUntil > this.#deps.clock.now();
  }

  /** Names the addresses of all members, which are never locked out. They may have names instead of IP addresses. */
  exemptMembers(addresses: readonly string[]): void {
    this.#members = addresses;
  }

  /** A client from this address has shown who it is. */
  letIn(address: string): void {
    this.#know(networkOf(address));
  }

  /** A client from this address has sent a wrong password. */
  wrongPassword(address: string): void {
    const network = networkOf(address);
    const now = this.#deps.clock.now();
    if (now - (this.#known.get(network) ?? never) < KNOWN_MS) return;
    const tries = this.#tries.get(network) ?? { count: 0, windowBeganAt: now, lockedUntil: never };
    if (now - tries.windowBeganAt >= WINDOW_MS) {
      tries.count = 0;
      tries.windowBeganAt = now;
    }
    tries.count++;
    this.#tries.set(network, tries);
    if (tries.count <= this.#deps.maxWrongPasswords || tries.lockedUntil > now) return;
    const isNew = now - tries.lockedUntil > QUIET_MS;
    tries.lockedUntil = now + LOCKED_MS;
    if (isNew) this.#deps.onLocked(address);
    void this.#releaseMember(network);
  }

  #know(network: string): void {
    this.#known.set(network, this.#deps.clock.now());
    this.#tries.delete(network);
  }

  /** Lets the address in again if a member has it. */
  async #releaseMember(network: string): Promise<void> {
    for (const address of this.#members) {
      const endpoint = parseAddress(address);
      if (endpoint === undefined || 'path' in endpoint) continue;
      const found = await lookup(endpoint.host, { all: true }).catch(() => []);
      if (found.some((one) => networkOfHost(one.address) === network)) this.#know(network);
    }
  }
}

/** A map that forgets what was set longest ago. */
class Recent<V> {
  readonly #values = new Map<string, V>();

  get size(): number {
    return this.#values.size;
  }

  get(key: string): V | undefined {
    return this.#values.get(key);
  }

  delete(key: string): void {
    this.#values.delete(key);
  }

  set(key: string, value: V): void {
    this.#values.delete(key);
    this.#values.set(key, value);
    const [oldest] = this.#values.keys();
    if (this.#values.size > MAX_REMEMBERED && oldest !== undefined) this.#values.delete(oldest);
  }
}
