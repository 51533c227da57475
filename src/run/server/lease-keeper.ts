import type { Clock, Timer } from '../../base/clock.ts';
import { DqliteError } from '../../base/errors.ts';
import { leasesDatabase } from '../../protocol/internal-files.ts';
import { type Claim, maxClaimedDatabases } from '../../protocol/leases.ts';
import { checkReserved } from '../../replica/internal-databases.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import type { StoredClaim } from './state/lease-file.ts';
import type { Leases } from './state/leases.ts';

export interface LeaseKeeperDependencies {
  readonly machine: SqlStateMachine;
  readonly leases: Leases;
  readonly clock: Clock;
  /** Takes the database's write lock away from a page client that writes under the lease `id`. */
  readonly fence: (database: string, id: string) => void;
}

const tickMs = 50;

/**
 * The leader logs that a holder has not been heard for this long, so that the next leader does not
 * start the countdown again. A leader that fails sooner delays the handover by up to this much. The
 * log does not record the value, so no later release may raise it.
 */
const silenceMs = 350;

/** A standby that has not been heard for this long is passed over. */
const absenceMs = 750;

/**
 * Grants, renews and ends leases while this server is the leader. Renewals are not logged. A new
 * leader instead assumes the latest time at which its predecessors can have renewed each lease.
 *
 * The methods propose changes. A caller must wait until `Leases.newest` is committed, and must have
 * confirmed the leadership, before it tells a client about them.
 */
export class LeaseKeeper {
  readonly #deps: LeaseKeeperDependencies;
  /** When each claim was last renewed or repeated in this term. */
  readonly #heardAt = new Map<string, number>();
  #leadingSince = 0;
  #timer: Timer | undefined;

  constructor(deps: LeaseKeeperDependencies) {
    this.#deps = deps;
  }

  leadershipReady(): void {
    this.#leadingSince = this.#deps.clock.now();
    this.#heardAt.clear();
    this.#schedule();
  }

  find(id: string): StoredClaim | undefined {
    return this.#claims().find((claim) => claim.id === id);
  }

  /**
   * Registers or repeats a claim, and grants it the lease if it is next.
   * @param members the ids of all members, which must be known to enforce leases
   * @throws DqliteError `tooManyLeases`, and the errors of a write
   */
  claim(claim: Claim, cluster: string, members: readonly string[]): void {
    const known = this.find(claim.id);
    if (known !== undefined && known.state !== 'standby') {
      this.renew(known);
      return;
    }
    const stored: StoredClaim = { ...claim, state: 'standby', cluster, silentAt: 0 };
    const claims =
      known?.cluster === cluster
        ? this.#claims()
        : [...this.#claims().filter((other) => other !== known), stored];
    if (claims.reduce((sum, { databases }) => sum + databases.length, 0) > maxClaimedDatabases)
      throw DqliteError.of('tooManyLeases');
    this.#heardAt.set(claim.id, this.#deps.clock.now());
    this.#update(claims, members);
  }

  /** Restarts the countdown of a lease. A revoked one is renewed only for a holder that is stopping. */
  renew(claim: StoredClaim, isStopping = false): void {
    if (claim.state !== 'held' && !(claim.state === 'revoked' && isStopping)) return;
    if (claim.silentAt > 0) this.#replace(claim, { ...claim, silentAt: 0 });
    this.#heardAt.set(claim.id, this.#deps.clock.now());
  }

  revoke(claim: StoredClaim): void {
    if (claim.state === 'held') this.#replace(claim, { ...claim, state: 'revoked' });
  }

  leave(claim: StoredClaim): void {
    this.#update(this.#claims().filter((other) => other !== claim));
  }

  #claims(): readonly StoredClaim[] {
    return this.#deps.leases.newest.claims;
  }

  /** Returns a lower bound on the time since any leader last renewed the claim. */
  #silentMs(claim: StoredClaim): number {
    const { clock, leases } = this.#deps;
    const reportedAt = leases.silenceReportedAt(claim) ?? Number.POSITIVE_INFINITY;
    const inherited = Math.min(this.#leadingSince, reportedAt - silenceMs);
    return clock.now() - (this.#heardAt.get(claim.id) ?? inherited);
  }

  #schedule(): void {
    if (this.#claims().length > 0)
      this.#timer ??= this.#deps.clock.after(tickMs, () => this.#tick());
  }

  #tick(): void {
    const { machine } = this.#deps;
    this.#timer = undefined;
    if (machine.leadingTerm === undefined) return;
    if (!machine.transferring && !machine.refusesWrites) {
      const live = this.#claims().filter((claim) => this.#silentMs(claim) < claim.durationMs);
      this.#update(
        live.map((claim) =>
          claim.state !== 'standby' && claim.silentAt === 0 && this.#silentMs(claim) >= silenceMs
            ? { ...claim, silentAt: machine.appliedIndex }
            : claim,
        ),
      );
    }
    const claimed = new Set(this.#claims().map(({ id }) => id));
    for (const id of this.#heardAt.keys()) if (!claimed.has(id)) this.#heardAt.delete(id);
    this.#schedule();
  }

  #replace(old: StoredClaim, changed: StoredClaim): void {
    this.#update(this.#claims().map((claim) => (claim === old ? changed : claim)));
  }

  /**
   * Proposes these claims, unless nothing has changed. A successor is granted its lease in the entry
   * that ends the previous one, so that no other writer gets in between.
   */
  #update(wanted: readonly StoredClaim[], newMembers?: readonly string[]): void {
    const { fence, leases, machine } = this.#deps;
    const before = leases.newest;
    const members = newMembers ?? before.members;
    const claims = this.#promote(wanted);
    if (isSame(claims, before.claims) && isSame(members, before.members)) return;
    if (machine.transferring) throw DqliteError.of('notLeader');
    if (machine.refusesWrites) throw DqliteError.of('diskFull');
    checkReserved(machine, leasesDatabase);
    leases.write({ claims, members });
    for (const [database, { id }] of before.holders) {
      if (leases.newest.holders.get(database)?.id !== id) fence(database, id);
    }
    this.#schedule();
  }

  #promote(claims: readonly StoredClaim[]): StoredClaim[] {
    const leased = new Set(claims.flatMap((one) => (one.state === 'standby' ? [] : one.databases)));
    return claims.map((claim) => {
      const isPresent = this.#heardAt.has(claim.id) && this.#silentMs(claim) < absenceMs;
      if (claim.state !== 'standby' || !isPresent) return claim;
      if (claim.databases.some((database) => leased.has(database))) return claim;
      for (const database of claim.databases) leased.add(database);
      return { ...claim, state: 'held' };
    });
  }
}

function isSame<Item>(a: readonly Item[], b: readonly Item[]): boolean {
  return a.length === b.length && a.every((item, at) => item === b[at]);
}
