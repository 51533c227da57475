import { randomBytes } from 'node:crypto';
import type { Clock } from '../base/clock.ts';
import type { Index, Instant } from '../base/ids.ts';
import type { Archive } from './archive.ts';
import { type ArchiveHealth, decodeHolder, encodeHolder, type Holder } from './holder.ts';
import { firstTimeline, type TimelineName, writerName } from './names.ts';

/** The interval at which the writer renews the lease and the other servers poll it. */
export const renewalMs = 3000;
/** Another server takes over if the lease has not been renewed for this long. */
const expiryMs = 10_000;
/** The leader waits this much longer before it takes the lease, to give followers the first chance. */
const leaderDelayMs = 2 * renewalMs;
/**
 * A server whose log does not reach the end of the archive waits this much longer, so that any
 * server that can continue without a gap goes first, even the leader.
 */
const gapDelayMs = leaderDelayMs + 2 * renewalMs;
/**
 * How long a server that is not a member of this cluster may keep renewing the writer lease before
 * it is assumed to follow a different leader. A server that has merely been removed from the
 * cluster may not know that yet, but it soon loses contact with the leader and then releases the
 * lease.
 */
const outsiderGraceMs = 15_000;
/**
 * A recovered cluster that finds the original still writing the archive is probably a copy. It
 * waits this long for the lease, so that it does not take over while the original restarts.
 */
const copyDelayMs = 600_000;
/** A renewal usually takes less than this. */
const renewalSlackMs = 1000;
/**
 * The wall clock may drift from the monotonic clock by this much before it is considered to have
 * jumped.
 */
const slewMs = 1000;

/** Evidence that the store holds every write acknowledged before a point in time. */
export interface Proof {
  readonly timeline: TimelineName;
  /** An index that the timeline is known to contain. */
  readonly index: Index;
  readonly completeMs: number;
  /** `completeMs`, converted to this server's monotonic clock. */
  readonly completeAt: Instant;
}

/** The state of a server that is competing for the lease. */
export interface Applicant {
  /**
   * Whether the server has the data, is in contact with the leader, and is accepting its entries.
   */
  readonly canWrite: boolean;
  readonly leads: boolean;
  /** Whether the server is the only member that has the data. */
  readonly alone: boolean;
  /** The ids of the cluster's members, in the form that the lease object uses. */
  readonly members: readonly string[];
  /** Checks whether the server's log lacks the entries at the end of the archive. */
  readonly mayLeaveGap: () => Promise<boolean>;
}

/** A holder of the lease that is not a member of this server's cluster. */
export interface Outsider {
  readonly address: string;
  /** This cluster's own progress, from before the outsider took the lease. */
  readonly ownProof: Proof | undefined;
}

export interface LeaseDependencies {
  readonly archive: Archive;
  /** The identity under which this server appears in the lease. */
  readonly self: Pick<Holder, 'server' | 'address' | 'cluster'>;
  readonly clock: Clock;
  /** Returns the wall-clock time, in milliseconds since the Unix epoch. */
  readonly wallClockMs: () => number;
}

/**
 * Elects the server that writes the archive, using a lease object in the archive itself. Followers
 * are preferred, because the leader is busier.
 *
 * Nothing is lost if two servers write concurrently (see names.ts). The lease therefore needs no
 * synchronized clocks, and may briefly have two holders.
 */
export class WriterLease {
  /**
   * How far the archive is known to be complete. The server that writes the archive sets this, and
   * its next lease renewal publishes the value to the other servers.
   */
  proof: Proof | undefined;
  /**
   * The newest timeline that any writer has started. Like `proof`, it is set by the writer and
   * published with the next renewal.
   */
  begun: TimelineName | undefined;
  /** Set by the writer and published like `proof`. */
  health: ArchiveHealth = {};
  readonly #deps: LeaseDependencies;
  readonly #run = randomBytes(8).toString('hex');
  #renewal = 0;
  #leaseNumber = 0;
  /**
   * The tag of the lease object that this server last wrote. Undefined if it does not hold the
   * lease.
   */
  #ownTag: string | undefined;
  #seen: { readonly tag: string | undefined; readonly at: Instant } | undefined;
  /** When the store last accepted a renewal from this server. */
  #confirmedAt = Number.NEGATIVE_INFINITY as Instant;
  #holder: Holder | undefined;
  #acquiredAt = Number.NEGATIVE_INFINITY as Instant;
  /** Whether this server has seen a member of its own cluster hold the lease. */
  #hasSeenOwnCluster = false;
  #isCopy = false;
  /** Set while a non-member holds the lease. `since` is when this server first saw that. */
  #outsider: (Outsider & { readonly since: Instant }) | undefined;

  constructor(deps: LeaseDependencies) {
    this.#deps = deps;
  }

  /** Whether this server holds the lease. */
  get held(): boolean {
    return this.#ownTag !== undefined;
  }

  /**
   * Identifies one uninterrupted period of holding the lease. Undefined if this server does not
   * hold it.
   */
  get leaseNumber(): number | undefined {
    return this.held ? this.#leaseNumber : undefined;
  }

  /**
   * The time until which the lease holder may assume that the store is reachable, based on its last
   * successful renewal.
   */
  get assumedReachableUntil(): Instant {
    return (this.#confirmedAt + renewalMs + renewalSlackMs) as Instant;
  }

  /**
   * Whether this server has held the lease for so long that any previous holder has noticed. If two
   * servers claim this, they are not looking at the same lease object.
   */
  get isUndisputed(): boolean {
    const isCurrent = this.held && this.#deps.clock.now() < this.assumedReachableUntil;
    return isCurrent && this.#confirmedAt - this.#acquiredAt >= 2 * renewalMs;
  }

  /** Whether this cluster has only ever seen the archive being written by another, live cluster. */
  get isCopy(): boolean {
    return this.#isCopy && !this.#hasSeenOwnCluster;
  }

  /** Whether the lease was last held by a cluster that a recovery has separated from this one. */
  #isForeign(): boolean {
    const [own, theirs] = [this.#deps.self.cluster, this.#holder?.cluster];
    return own !== undefined && theirs !== undefined && own !== theirs;
  }

  /** The last known contents of the lease object. */
  get holder(): Holder | undefined {
    return this.#holder;
  }

  /**
   * Whether another process with this server's id has taken the lease, which means that a copy of
   * its data directory is running elsewhere.
   */
  get hasTwin(): boolean {
    const holder = this.#holder;
    const isOther = holder?.server === this.#deps.self.server && holder.run !== this.#run;
    return isOther && this.#leaseNumber > 0 && !holder.released;
  }

  /**
   * A server that is not a member of this cluster but keeps renewing the lease, if there is one.
   * This happens when servers that were left out of a recovery come back and form a quorum of their
   * own. They archive their own history, so the progress that they publish says nothing about this
   * cluster's writes. The lease is not taken from them by force, because each takeover would start
   * a new timeline.
   */
  get outsider(): Outsider | undefined {
    const outsider = this.#outsider;
    if (outsider === undefined || this.#seen === undefined) return undefined;
    return this.#seen.at - outsider.since > outsiderGraceMs ? outsider : undefined;
  }

  /** Renews the lease, or acquires it if it is free. Call this every `renewalMs`. */
  async renew(applicant: Applicant): Promise<void> {
    const { archive, clock } = this.#deps;
    if (!applicant.canWrite) await this.release(applicant);
    else if (this.held && (await this.#write(applicant, this.#ownTag, false))) return;
    const found = await archive.store.get(writerName(archive.cluster));
    const holder = found && decodeHolder(found.bytes);
    if (this.held && this.#isOwnUnconfirmed(holder)) {
      this.#ownTag = found?.tag;
      await this.#write(applicant, this.#ownTag, false);
      return;
    }
    // Another server has written the lease, or the archive was replaced, so this server's cached
    // state is stale.
    this.#ownTag = undefined;
    this.#holder = holder;
    if (this.#seen === undefined || this.#seen.tag !== found?.tag) {
      await this.#inherit(holder);
      this.#seen = { tag: found?.tag, at: clock.now() };
      this.#noteOutsider(applicant, holder);
      this.proof = this.hasTwin ? undefined : this.#proofIn(holder);
      this.begun = holder?.begun;
    }
    const unchangedMs = clock.now() - this.#seen.at;
    if (!applicant.canWrite || unchangedMs < this.#waitMs(applicant)) return;
    const freeForMs = holder?.released === false ? unchangedMs - expiryMs : unchangedMs;
    if (freeForMs < gapDelayMs && !applicant.alone && (await applicant.mayLeaveGap())) return;
    if (!(await this.#write(applicant, found?.tag, false))) return;
    this.#leaseNumber++;
    this.#acquiredAt = clock.now();
    this.#hasSeenOwnCluster = true;
  }

  /** Releases the lease, so that another server can take over. */
  async release(applicant: Applicant): Promise<void> {
    if (!this.held) return;
    await this.#write(applicant, this.#ownTag, true);
    this.#ownTag = undefined;
  }

  /** Takes note of a lease object that has changed since this server last read it. */
  async #inherit(holder: Holder | undefined): Promise<void> {
    const { archive, wallClockMs } = this.#deps;
    const isNew = holder === undefined && (await archive.isEmpty());
    this.health = isNew ? { createdMs: wallClockMs() } : { ...holder?.health };
    if (!this.#isForeign()) this.#hasSeenOwnCluster ||= holder !== undefined;
    else if (this.#seen !== undefined && holder?.released === false) this.#isCopy = true;
  }

  #noteOutsider({ canWrite, members }: Applicant, holder: Holder | undefined): void {
    // Treat the lease holder as a non-member only if this server is in contact with the leader
    // (`canWrite`). Otherwise, this server's member list may be missing new members.
    const isMember = !this.#isForeign() && members.includes(holder?.server ?? '');
    if (!canWrite || holder === undefined || holder.released || isMember) {
      this.#outsider = undefined;
      return;
    }
    const first = this.#outsider ?? { since: this.#deps.clock.now(), ownProof: this.proof };
    this.#outsider = { ...first, address: holder.address };
  }

  /**
   * Returns true if the lease object was written by one of this server's own renewals, which
   * succeeded even though the response was lost.
   */
  #isOwnUnconfirmed(found: Holder | undefined): boolean {
    if (found?.run !== this.#run || found.released) return false;
    return found.renewal >= (this.#holder?.renewal ?? 0) && found.renewal <= this.#renewal;
  }

  /**
   * Converts the progress recorded by the lease holder to this server's monotonic clock. The
   * conversion relies on both servers' wall clocks, and any skew makes the archive appear further
   * behind than it is.
   */
  #proofIn(holder: Holder | undefined): Proof | undefined {
    if (holder?.completeMs === undefined) return undefined;
    const { clock, wallClockMs } = this.#deps;
    const { ageMs, completeMs, end = { timeline: firstTimeline, index: 0 as Index } } = holder;
    const byWallClock = clock.now() - (wallClockMs() - completeMs);
    const latest = clock.now() - (ageMs ?? 0);
    // `latest` is the latest instant at which the archive can have been complete, given the age
    // that the lease holder recorded. If clock skew puts the wall-clock estimate after `latest`,
    // err on the safe side and use the instant that is the same distance before `latest`.
    const completeAt = latest - Math.abs(latest - byWallClock);
    return { ...end, completeMs, completeAt: completeAt as Instant };
  }

  /** Returns how long the lease must have gone without a renewal before this server may take it. */
  #waitMs({ alone, leads }: Applicant): number {
    const holder = this.#holder;
    const delayMs = leads && !alone ? leaderDelayMs : 0;
    if (this.isCopy) return copyDelayMs;
    if (holder === undefined || holder.released) return delayMs;
    if (this.hasTwin || this.#isForeign()) return expiryMs;
    if (holder.leads && !leads) return 0;
    // This server itself held the lease before it restarted.
    if (holder.server === this.#deps.self.server) return 0;
    return expiryMs + delayMs;
  }

  /** Conditionally writes the lease object. Returns false if its tag is not `expected`. */
  async #write(
    { alone, leads }: Applicant,
    expected: string | undefined,
    released: boolean,
  ): Promise<boolean> {
    const { archive, clock, self, wallClockMs } = this.#deps;
    const { proof } = this;
    const ageMs = proof && Math.ceil(clock.now() - proof.completeAt);
    const holder: Holder = {
      ...self,
      renewal: ++this.#renewal,
      // A wall clock that was running ahead must not make the archive appear complete up to a
      // future time.
      completeMs: proof && Math.min(proof.completeMs, wallClockMs() - (ageMs ?? 0) + slewMs),
      leads: leads && !alone,
      released,
      run: this.#run,
      ageMs,
      end: proof && { timeline: proof.timeline, index: proof.index },
      begun: this.begun,
      health: { ...this.health },
    };
    const name = writerName(archive.cluster);
    const tag = await archive.store.replace(name, encodeHolder(holder), expected);
    this.#seen = undefined;
    if (tag === undefined) return false;
    this.#ownTag = tag;
    this.#outsider = undefined;
    this.#confirmedAt = clock.now();
    this.#holder = holder;
    return true;
  }
}
