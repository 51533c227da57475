import { randomBytes } from 'node:crypto';
import type { Clock } from '../../base/clock.ts';
import type { Index, Instant } from '../../base/ids.ts';
import type { Archive } from '../format/archive.ts';
import { type ArchiveHealth, decodeHolder, encodeHolder, type Holder } from '../format/holder.ts';
import { firstTimeline, type TimelineName, writerName } from '../format/names.ts';
import { type Heartbeat, HeartbeatMonitor, type ReceivedHeartbeat } from './heartbeat.ts';
import { hasNews, WriterLeaseRest } from './writer-lease-rest.ts';

/**
 * The interval at which the writer sends heartbeats and, unless it is resting, renews the lease. A
 * server that gets no heartbeats polls the lease at the same interval.
 */
export const renewalMs = 3000;
/** Another server takes over if it has seen neither a renewal nor a heartbeat for this long. */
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

/** The point in time before which every acknowledged write is known to be in the store. */
export interface Watermark {
  readonly timeline: TimelineName;
  /** An index that the timeline is known to contain. */
  readonly index: Index;
  readonly completeMs: number;
  /** `completeMs`, converted to this server's monotonic clock. */
  readonly completeAt: Instant;
  /** See `Holder`. Set only in a watermark that was taken from another writer's lease. */
  readonly idleUntilMs?: number | undefined;
}

/** The state of a server that is competing for the lease. */
export interface Candidate {
  /**
   * Whether the server has the data and the archive's key, is in contact with the leader, and is
   * accepting its entries.
   */
  readonly canWrite: boolean;
  readonly leads: boolean;
  /** Whether the server is the only member that has the data. */
  readonly alone: boolean;
  /** The ids of the cluster's members, in the form that the lease object uses. */
  readonly members: readonly string[];
  readonly commitIndex: Index;
  /** Checks whether the server's log lacks the entries at the end of the archive. */
  readonly mayLeaveGap: () => Promise<boolean>;
}

/** A holder of the lease that is not a member of this server's cluster. */
export interface Outsider {
  readonly address: string;
  /** This cluster's own progress, from before the outsider took the lease. */
  readonly ownWatermark: Watermark | undefined;
}

export interface WriterLeaseDependencies {
  readonly archive: Archive;
  /** The identity under which this server appears in the lease. */
  readonly self: Pick<Holder, 'server' | 'address' | 'cluster' | 'replaced'>;
  /** How long a committed write may wait before it is archived. */
  readonly intervalMs: number;
  /** Returns the addresses of the other members. */
  readonly otherAddresses: () => Promise<readonly string[]>;
  /** Checks whether the server that was at an address is known to be gone. */
  readonly isVacant: (address: string) => Promise<boolean>;
  readonly clock: Clock;
  /** Returns the wall-clock time, in milliseconds since the Unix epoch. */
  readonly wallClockMs: () => number;
  /**
   * Sends a heartbeat to the other members. Resolves to the ids of those that have accepted it, or
   * are down.
   */
  readonly sendHeartbeat: (heartbeat: Heartbeat) => Promise<readonly string[]>;
}

/**
 * Elects the server that writes the archive, using a lease object in the archive itself. Followers
 * are preferred, because the leader is busier. The writer's heartbeats spare the other members from
 * polling that object, and let the writer leave it alone while nothing changes.
 *
 * Nothing is lost if two servers write concurrently (see names.ts). The lease therefore needs no
 * synchronized clocks, and may briefly have two holders.
 */
export class WriterLease {
  /**
   * How far the archive is known to be complete. The server that writes the archive sets this, and
   * its next lease renewal publishes the value to the other servers.
   */
  watermark: Watermark | undefined;
  /**
   * The newest timeline that any writer has started. Like `watermark`, it is set by the writer and
   * published with the next renewal.
   */
  begun: TimelineName | undefined;
  /** Set by the writer and published like `watermark`. */
  health: ArchiveHealth = {};
  readonly #deps: WriterLeaseDependencies;
  readonly #run = randomBytes(8).toString('hex');
  #renewal = 0;
  #leaseNumber = 0;
  /**
   * The tag of the lease object that this server last wrote. Undefined if it does not hold the
   * lease.
   */
  #ownTag: string | undefined;
  /** The version of the lease that another server holds, and its holder's last sign of life. */
  #seen: { readonly version: string | undefined; readonly at: Instant } | undefined;
  /** When the store last accepted a renewal from this server. */
  #confirmedAt = Number.NEGATIVE_INFINITY as Instant;
  /** The offset from the monotonic clock to the wall clock at that time. */
  #confirmedOffsetMs = 0;
  /** When this server last renewed the lease, or found that it could rest instead. */
  #refreshedAt = Number.NEGATIVE_INFINITY as Instant;
  /** Rules out resting until a renewal has succeeded. */
  #mustRenew = false;
  readonly #rest: WriterLeaseRest;
  readonly #heartbeats: HeartbeatMonitor;
  #members: readonly string[] = [];
  /**
   * Set once this server has found that taking over might leave a gap. While the `#positions` stay the
   * same, it looks again at growing intervals, because it may only have been catching up.
   */
  #declined:
    | { readonly positions: string; readonly since: Instant; readonly retryAt: number }
    | undefined;
  /**
   * The runs that may be resting with this server's consent: its own, those whose heartbeats it has
   * received, and the one that held the lease when it started.
   */
  readonly #knownRuns = new Set<string | undefined>([this.#run]);
  #hasRead = false;
  /** A run that has rested without this server's consent, so it must belong to another cluster. */
  #clonedRun: string | undefined;
  #holder: Holder | undefined;
  #acquiredAt = Number.NEGATIVE_INFINITY as Instant;
  /** Whether this server has seen a member of its own cluster hold the lease. */
  #hasSeenOwnCluster = false;
  #isCopy = false;
  /**
   * Whether the holder has a member's id, but no member's address. Either that member has moved
   * since, or this cluster is a clone that shares nothing but the archive with its original.
   */
  #isElsewhere = false;
  /** Whether such a holder is known to be gone, so that its rest need not be waited out. */
  #hasLeft = false;
  #original: string | undefined;
  /** Set while a non-member holds the lease. `since` is when this server first saw that. */
  #outsider: (Outsider & { readonly since: Instant }) | undefined;

  constructor(deps: WriterLeaseDependencies) {
    this.#deps = deps;
    this.#rest = new WriterLeaseRest(deps.clock, deps.archive.store);
    this.#heartbeats = new HeartbeatMonitor(deps.clock);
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
   * The time until which the lease holder may assume that the store is reachable, because no renewal
   * has failed or is overdue.
   */
  get assumedReachableUntil(): Instant {
    return (this.#refreshedAt + renewalMs + renewalSlackMs) as Instant;
  }

  /**
   * Whether this server has skipped renewals, and so cannot know whether the lease, or the archive,
   * is still there. It must `wake` and renew before it uses the store.
   */
  get isResting(): boolean {
    const hasSkipped = this.held && this.#refreshedAt > this.#confirmedAt;
    return hasSkipped && this.#deps.clock.now() - this.#confirmedAt >= renewalMs;
  }

  /** Makes the next call to `renew` write the lease object. */
  wake(): void {
    this.#mustRenew = true;
  }

  /**
   * Whether this server has held the lease for so long that any previous holder has noticed. If two
   * servers claim this, they are not looking at the same lease object.
   */
  get isUndisputed(): boolean {
    const isCurrent = this.held && this.#deps.clock.now() < this.assumedReachableUntil;
    return isCurrent && this.#refreshedAt - this.#acquiredAt >= 2 * renewalMs;
  }

  /** Whether this cluster has only ever seen the archive being written by another, live cluster. */
  get isCopy(): boolean {
    return this.#original !== undefined || (this.#isCopy && !this.#hasSeenOwnCluster);
  }

  /**
   * The address at which the cluster that this one was cloned from has been seen writing the
   * archive. This server then leaves the lease alone until it is restarted.
   */
  get original(): string | undefined {
    return this.#original;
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

  /** The holder's address, unless it has released the lease or has been silent until its expiry. */
  get writer(): string | undefined {
    const holder = this.#holder;
    if (holder?.released !== false) return undefined;
    if (this.held || this.#seen === undefined) return holder.address;
    // Heartbeats show that the holder is alive even while this server cannot read the store.
    const aliveAt = Math.max(this.#seen.at, this.#heartbeats.latest?.receivedAt ?? this.#seen.at);
    const silentMs = this.#deps.clock.now() - aliveAt;
    return silentMs < expiryMs + this.#rivalRestMs() ? holder.address : undefined;
  }

  /**
   * Whether another process with the id of this server, or of another member, has taken the lease,
   * which means that a copy of a data directory is running elsewhere.
   */
  get hasClone(): boolean {
    const holder = this.#holder;
    if (holder === undefined || holder.released) return false;
    if (holder.run !== undefined && holder.run === this.#clonedRun) return true;
    const isOther = holder.server === this.#deps.self.server && holder.run !== this.#run;
    return isOther && this.#leaseNumber > 0;
  }

  /**
   * Set while only the rest of another cluster's writer keeps this server from taking the lease. A
   * resting writer cannot be told from a dead one.
   */
  get restingRival(): { readonly address: string; readonly remainingMs: number } | undefined {
    const [holder, seen, restMs] = [this.#holder, this.#seen, this.#rivalRestMs()];
    if (holder === undefined || seen === undefined || restMs === 0) return undefined;
    const overdueMs = this.#deps.clock.now() - seen.at - expiryMs;
    const remainingMs = Math.max(0, restMs - overdueMs);
    return overdueMs < 0 ? undefined : { address: holder.address, remainingMs };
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
  async renew(candidate: Candidate): Promise<void> {
    this.#members = candidate.members;
    if (!candidate.canWrite) await this.release(candidate);
    const isKept = this.held && (await this.#keep(candidate));
    if (isKept || (!this.#follows(candidate) && (await this.#poll(candidate)))) {
      void this.#sendHeartbeat(this.#describe(candidate, false));
    }
  }

  /**
   * Takes note of the writer's heartbeat. Returns true if this server relies on heartbeats, and will
   * not take the lease as long as they keep coming.
   */
  hear(heartbeat: Heartbeat): boolean {
    const { clock, self } = this.#deps;
    const { cluster, run, server } = heartbeat.holder;
    const isMember = cluster === self.cluster && this.#members.includes(server);
    if (!isMember || server === self.server) return false;
    if (this.held) {
      this.wake();
      return false;
    }
    this.#heartbeats.latest = { ...heartbeat, receivedAt: clock.now() };
    this.#knownRuns.add(run);
    this.#isElsewhere = false;
    this.#original = undefined;
    if (run === this.#clonedRun) this.#clonedRun = undefined;
    return this.#heartbeats.confirmed !== undefined;
  }

  /** Renews the lease, or rests. Returns false if the lease object has changed. */
  async #keep(candidate: Candidate): Promise<boolean> {
    const { clock, wallClockMs } = this.#deps;
    const [stored, next] = [this.#holder, this.#describe(candidate, false)];
    const now = clock.now();
    const hasJumped = Math.abs(wallClockMs() - now - this.#confirmedOffsetMs) > slewMs;
    const isOver = now + renewalMs >= this.#confirmedAt + (stored?.restMs ?? 0);
    const mayRest = next.restMs !== undefined && !isOver && !hasJumped && !this.#mustRenew;
    if (!mayRest || stored === undefined || hasNews(stored, next)) {
      return this.#write(next, this.#ownTag);
    }
    this.#refreshedAt = now;
    return true;
  }

  /** Adopts what the writer's heartbeats say. Returns true if that makes polling unnecessary. */
  #follows(candidate: Candidate): boolean {
    const heard = this.held ? undefined : this.#heartbeats.confirmed;
    if (heard === undefined) return false;
    if (heard.receivedAt > (this.#seen?.at ?? Number.NEGATIVE_INFINITY)) this.#adopt(heard);
    const now = this.#deps.clock.now();
    const isCurrent = now - heard.receivedAt < renewalMs + renewalSlackMs;
    const declined = this.#declined;
    const holdsBack = declined?.positions === this.#positions(candidate) && now < declined.retryAt;
    const wantsLease = candidate.canWrite && !holdsBack && this.#waitMs(candidate) === 0;
    return isCurrent && !wantsLease && !this.#heartbeats.isReadDue;
  }

  /** Describes the ends of the archive and of this server's log. */
  #positions({ commitIndex }: Candidate): string {
    return JSON.stringify([this.#holder?.end, commitIndex]);
  }

  #decline(candidate: Candidate): void {
    const [now, positions] = [this.#deps.clock.now(), this.#positions(candidate)];
    const since = this.#declined?.positions === positions ? this.#declined.since : now;
    this.#declined = { positions, since, retryAt: now + (now - since) };
  }

  #adopt({ holder, receivedAt }: ReceivedHeartbeat): void {
    this.#holder = holder;
    this.#seen = { version: versionOf(holder), at: receivedAt };
    this.#outsider = undefined;
    this.health = { ...holder.health };
    this.watermark = this.#watermarkIn(holder, receivedAt);
    this.begun = holder.begun;
  }

  /** Reads the lease object, and acquires the lease if it is free. Returns true if it has written it. */
  async #poll(candidate: Candidate): Promise<boolean> {
    const { archive, clock } = this.#deps;
    const heard = this.#heartbeats.latest;
    const found = await archive.store.get(writerName(archive.cluster)).catch((error: unknown) => {
      this.#heartbeats.invalidate();
      throw error;
    });
    const holder = found && decodeHolder(found.bytes);
    this.#heartbeats.compare(heard, holder);
    if (this.held && this.#isOwnUnconfirmed(holder)) {
      this.#ownTag = found?.tag;
      return this.#write(this.#describe(candidate, false), this.#ownTag);
    }
    // Another server has written the lease, or the archive was replaced, so this server's cached
    // state is stale.
    this.#ownTag = undefined;
    this.#holder = holder;
    const version = versionOf(holder) ?? found?.tag;
    if (this.#seen === undefined || this.#seen.version !== version) {
      await this.#inherit(holder);
      await this.#noteOriginal(holder);
      this.#seen = { version, at: clock.now() };
      this.#noteOutsider(candidate, holder);
      this.#noteClone(candidate, holder);
      this.watermark = this.hasClone ? undefined : this.#watermarkIn(holder, clock.now());
      this.begun = holder?.begun;
    }
    if (this.#isElsewhere) this.#hasLeft = await this.#isGone(holder, candidate);
    const unchangedMs = clock.now() - this.#seen.at;
    if (!candidate.canWrite || unchangedMs < this.#waitMs(candidate)) return false;
    const heldMs = holder?.released === false ? expiryMs + this.#rivalRestMs() : 0;
    const isEarly = unchangedMs - heldMs < gapDelayMs;
    if (isEarly && !candidate.alone && (await candidate.mayLeaveGap())) {
      this.#decline(candidate);
      return false;
    }
    this.#rest.reset();
    this.#heartbeats.invalidate();
    if (!(await this.#write(this.#describe(candidate, false), found?.tag))) return false;
    this.#leaseNumber++;
    this.#acquiredAt = clock.now();
    this.#hasSeenOwnCluster = true;
    this.#isElsewhere = false;
    return true;
  }

  /** Releases the lease, so that another server can take over. */
  async release(candidate: Candidate): Promise<void> {
    if (!this.held) return;
    const holder = this.#describe(candidate, true);
    await this.#write(holder, this.#ownTag);
    this.#ownTag = undefined;
    await this.#sendHeartbeat(holder);
  }

  async #sendHeartbeat(holder: Holder): Promise<void> {
    const { clock, sendHeartbeat } = this.#deps;
    const sentAt = clock.now();
    const heartbeat = { holder, leaseNumber: this.#leaseNumber };
    this.#rest.noteConsent(await sendHeartbeat(heartbeat).catch(() => []), sentAt);
  }

  /** Takes note of a lease object that has changed since this server last read it. */
  async #inherit(holder: Holder | undefined): Promise<void> {
    const { archive, wallClockMs } = this.#deps;
    const isNew = holder === undefined && (await archive.isEmpty());
    this.health = isNew ? { createdMs: wallClockMs() } : { ...holder?.health };
    if (!this.#isForeign()) this.#hasSeenOwnCluster ||= holder !== undefined;
    else if (this.#seen !== undefined && holder?.released === false) this.#isCopy = true;
  }

  /**
   * A copy of a whole cluster may share its original's archive without being able to reach it, so it
   * waits while a server at another address holds the lease. A cluster that has crashed and restarted
   * at new addresses looks the same, so its backups can pause for minutes without --confirm-move.
   */
  async #noteOriginal(holder: Holder | undefined): Promise<void> {
    const { otherAddresses, self } = this.#deps;
    const addresses = [self.address, ...(await otherAddresses())];
    // A server whose own cluster has been writing the archive is not the newcomer.
    const isNewcomer = this.#leaseNumber === 0 && this.#heartbeats.latest === undefined;
    const address = isNewcomer && this.#isMember() ? holder?.address : undefined;
    this.#isElsewhere = address !== undefined && !addresses.includes(address);
    if (this.#isElsewhere && this.#seen !== undefined) this.#original = address;
  }

  /** A holder that has archived entries which this cluster lacks may be an original behind a firewall. */
  async #isGone(holder: Holder | undefined, { commitIndex }: Candidate): Promise<boolean> {
    if (holder?.restMs === undefined || this.#original !== undefined) return false;
    return (holder.end?.index ?? 0) < commitIndex && this.#deps.isVacant(holder.address);
  }

  #noteOutsider({ canWrite }: Candidate, holder: Holder | undefined): void {
    // Treat the lease holder as a non-member only if this server is in contact with the leader
    // (`canWrite`). Otherwise, this server's member list may be missing new members.
    if (!canWrite || holder === undefined || holder.released || this.#isMember()) {
      this.#outsider = undefined;
      return;
    }
    const first = this.#outsider ?? { since: this.#deps.clock.now(), ownWatermark: this.watermark };
    this.#outsider = { ...first, address: holder.address };
  }

  /** Whether the lease was last held by a server that has the id of a member. */
  #isMember(): boolean {
    return !this.#isForeign() && this.#members.includes(this.#holder?.server ?? '');
  }

  #noteClone({ canWrite }: Candidate, holder: Holder | undefined): void {
    if (!this.#hasRead) this.#knownRuns.add(holder?.run);
    this.#hasRead = true;
    const isUnknown = holder?.restMs !== undefined && !this.#knownRuns.has(holder.run);
    if (isUnknown && canWrite && this.#isMember()) this.#clonedRun = holder.run;
  }

  /**
   * Returns how long the holder may be silent because it is resting in another cluster. A member of
   * this one gets no such allowance, since it renews the lease while a live member misses heartbeats.
   */
  #rivalRestMs(): number {
    const holder = this.#holder;
    if (this.held || holder?.restMs === undefined) return 0;
    const wasMember = holder.run === this.#heartbeats.latest?.holder.run;
    const isRival =
      this.hasClone || (this.#isElsewhere && !this.#hasLeft) || !(wasMember || this.#isMember());
    return isRival ? holder.restMs : 0;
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
  #watermarkIn(holder: Holder | undefined, seenAt: Instant): Watermark | undefined {
    if (holder?.completeMs === undefined) return undefined;
    const { clock, wallClockMs } = this.#deps;
    const { ageMs, completeMs, end = { timeline: firstTimeline, index: 0 as Index } } = holder;
    const byWallClock = clock.now() - (wallClockMs() - completeMs);
    const latest = seenAt - (ageMs ?? 0);
    // `latest` is the latest instant at which the archive can have been complete, given the age
    // that the lease holder recorded. If clock skew puts the wall-clock estimate after `latest`,
    // err on the safe side and use the instant that is the same distance before `latest`.
    const completeAt = latest - Math.abs(latest - byWallClock);
    const { idleUntilMs } = holder;
    return { ...end, completeMs, completeAt: completeAt as Instant, idleUntilMs };
  }

  /** Returns how long the lease must have gone without a renewal before this server may take it. */
  #waitMs({ alone, leads }: Candidate): number {
    const holder = this.#holder;
    const delayMs = leads && !alone ? leaderDelayMs : 0;
    const restMs = this.#rivalRestMs();
    if (this.#original !== undefined) return Number.POSITIVE_INFINITY;
    if (this.isCopy) return copyDelayMs + restMs;
    if (holder === undefined || holder.released) return delayMs;
    if (this.hasClone || this.#isForeign() || this.#isElsewhere || restMs > 0)
      return expiryMs + restMs;
    if (holder.leads && !leads) return 0;
    // This server itself held the lease before it restarted.
    if (holder.server === this.#deps.self.server) return 0;
    return expiryMs + delayMs;
  }

  /** Returns the lease as this server would write it now, except for the number of the renewal. */
  #describe({ alone, commitIndex, leads, members }: Candidate, released: boolean): Holder {
    const { clock, self, wallClockMs } = this.#deps;
    const { watermark } = this;
    const ageMs = watermark && Math.ceil(clock.now() - watermark.completeAt);
    // A wall clock that was running ahead must not make the archive appear complete up to a future
    // time.
    const completeMs =
      watermark && Math.min(watermark.completeMs, wallClockMs() - (ageMs ?? 0) + slewMs);
    const holder: Holder = {
      ...self,
      renewal: this.#renewal,
      completeMs,
      leads: leads && !alone,
      released,
      run: this.#run,
      ageMs,
      end: watermark && { timeline: watermark.timeline, index: watermark.index },
      begun: this.begun,
      health: { ...this.health, obstacleToErasure: null },
      erases: true,
      intervalMs: this.#deps.intervalMs,
    };
    const isFresh = ageMs !== undefined && ageMs < renewalMs + renewalSlackMs;
    const isIdle = isFresh && commitIndex <= (watermark?.index ?? 0);
    const others = members.filter((id) => id !== self.server);
    const restMs = this.#rest.allowedMs(holder, isIdle, others);
    if (restMs === undefined) return holder;
    const idleUntilMs = isIdle ? wallClockMs() + restMs + renewalSlackMs : undefined;
    return { ...holder, restMs, idleUntilMs };
  }

  /** Conditionally writes the lease object. Returns false if its tag is not `expected`. */
  async #write(next: Holder, expected: string | undefined): Promise<boolean> {
    const { archive, clock, wallClockMs } = this.#deps;
    const holder = { ...next, renewal: ++this.#renewal };
    const name = writerName(archive.cluster);
    const offsetMs = wallClockMs() - clock.now();
    this.#mustRenew = true;
    const tag = await archive.store.replace(name, encodeHolder(holder), expected);
    this.#seen = undefined;
    if (tag === undefined) return false;
    this.#mustRenew = false;
    this.#ownTag = tag;
    this.#outsider = undefined;
    this.#confirmedAt = clock.now();
    this.#confirmedOffsetMs = offsetMs;
    this.#refreshedAt = this.#confirmedAt;
    this.#holder = holder;
    return true;
  }
}

/** Identifies one renewal. Returns undefined for a lease in format 1, which lacks `run`. */
function versionOf(holder: Holder | undefined): string | undefined {
  return holder?.run === undefined ? undefined : `${holder.run}/${holder.renewal}`;
}
