import { LRUCache } from 'lru-cache';
import { hostOf, networkOf, networkOfHost } from '../../base/address.ts';
import type { Clock } from '../../base/clock.ts';
import { resolver } from '../../runtime/native/resolver.ts';

export interface LockoutDependencies {
  readonly clock: Pick<Clock, 'now'>;
  /** The number of wrong passwords per second that one address may send. */
  readonly maxWrongPasswords: number;
  /**
   * Called when an address is locked out. If the address is locked out again within a minute of the
   * end of its previous lockout, this is not called again.
   */
  readonly onLocked: (address: string) => void;
}

/** How long an address is locked out. */
const lockedMs = 10_000;
const windowMs = 1000;
const quietMs = 60_000;
/** How long to wait for the addresses of a member. */
const lookupMs = 2000;
/** How long an address is exempt from lockout after one of its clients has authenticated. */
const knownMs = 24 * 3_600_000;
/** The maximum number of addresses to track. */
const maxRemembered = 10_000;
const never = Number.NEGATIVE_INFINITY;

interface Tries {
  count: number;
  windowBeganAt: number;
  lockedUntil: number;
}

/**
 * Locks out addresses that send so many wrong passwords that checking them would slow down other
 * clients. The server closes connections from such an address immediately, before the TLS
 * handshake. The addresses of members and of authenticated clients are exempt, since otherwise an
 * attacker behind the same proxy could lock them out.
 */
export class Lockout {
  #members: readonly string[] = [];
  readonly #deps: LockoutDependencies;
  readonly #tries = new LRUCache<string, Tries>({ max: maxRemembered });
  /** The last time that a client authenticated, per network. */
  readonly #known = new LRUCache<string, number>({ max: maxRemembered });

  constructor(deps: LockoutDependencies) {
    this.#deps = deps;
  }

  /** Returns true if new connections from this IP address must be closed. */
  isLocked(ip: string): boolean {
    if (this.#tries.size === 0) return false;
    const tries = this.#tries.get(networkOfHost(ip));
    return tries !== undefined && tries.lockedUntil > this.#deps.clock.now();
  }

  /**
   * Sets the addresses of the cluster's members, which are exempt from lockout. They may contain
   * host names instead of IP addresses.
   */
  exemptMembers(addresses: readonly string[]): void {
    this.#members = addresses;
  }

  /** Records a successful authentication from this address. */
  recordLogin(address: string): void {
    this.#know(networkOf(address));
  }

  /** Records a wrong password from this address. */
  wrongPassword(address: string): void {
    const network = networkOf(address);
    const now = this.#deps.clock.now();
    if (now - (this.#known.get(network) ?? never) < knownMs) return;
    const tries = this.#tries.get(network) ?? { count: 0, windowBeganAt: now, lockedUntil: never };
    if (now - tries.windowBeganAt >= windowMs) {
      tries.count = 0;
      tries.windowBeganAt = now;
    }
    tries.count++;
    this.#tries.set(network, tries);
    if (tries.count <= this.#deps.maxWrongPasswords || tries.lockedUntil > now) return;
    const isNew = now - tries.lockedUntil > quietMs;
    tries.lockedUntil = now + lockedMs;
    if (isNew) this.#deps.onLocked(address);
    void this.#releaseMember(network);
  }

  #know(network: string): void {
    this.#known.set(network, this.#deps.clock.now());
    this.#tries.delete(network);
  }

  /** Lifts the lockout if a member's address resolves to this network. */
  async #releaseMember(network: string): Promise<void> {
    const check = async (host: string): Promise<void> => {
      const found = await resolver.resolve(host, AbortSignal.timeout(lookupMs)).catch(() => []);
      if (found.some((ip) => networkOfHost(ip) === network)) this.#know(network);
    };
    await Promise.all(this.#members.flatMap((address) => hostOf(address) ?? []).map(check));
  }
}
