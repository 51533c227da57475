import { randomBytes } from 'node:crypto';
import type { Clock } from '../base/clock.ts';
import type { Index, Instant } from '../base/ids.ts';
import type { Archive } from './archive.ts';
import { decodeHolder, encodeHolder, type Holder } from './holder.ts';
import { firstTimeline, type TimelineName, writerName } from './names.ts';

/** How often the writer renews its lease, and the others look at it. */
export const renewalMs = 3000;
/** Another server takes the lease over when it was not renewed for this time. */
const expiryMs = 10_000;
/** A renewal usually takes less than this. */
const renewalSlackMs = 1000;
/** The wall clock and the monotonic clock of a machine may part by this much without a jump. */
const slewMs = 1000;

/** The store has confirmed everything that was acknowledged before a moment. */
export interface Proof {
  readonly timeline: TimelineName;
  /** The timeline has this entry. */
  readonly index: Index;
  readonly completeMs: number;
  /** The same moment on the monotonic clock of this server. */
  readonly completeAt: Instant;
}

/** What a server says about itself when it wants to write. */
export interface Applicant {
  /** The server has the data, hears the leader, and takes its entries. */
  readonly canWrite: boolean;
  readonly leads: boolean;
  /** No other member has the data. */
  readonly alone: boolean;
}

export interface LeaseDependencies {
  readonly archive: Archive;
  /** How the other servers name this one. */
  readonly self: { readonly server: string; readonly address: string };
  readonly clock: Clock;
  /** The time of day, in milliseconds since 1970. */
  readonly wallClockMs: () => number;
}

/**
 * Agrees with the other servers on the one that writes the archive, through an object in it. A follower is better than the leader,
 * which has more to do.
 *
 * Nothing is lost if two servers write for a while: see names.ts. So the lease needs no clock that all servers share, and it may
 * be held by two for a moment.
 */
export class WriterLease {
  /** How far the archive is. The server that writes sets it, and the next renewal tells the others. */
  proof: Proof | undefined;
  /** The newest timeline that a writer has begun. The server that writes sets it, too. */
  begun: TimelineName | undefined;
  readonly #deps: LeaseDependencies;
  readonly #run = randomBytes(8).toString('hex');
  #renewal = 0;
  #leaseNumber = 0;
  /** The tag of the object that this server has written. Undefined: another server writes. */
  #ownTag: string | undefined;
  #seen: { readonly tag: string | undefined; readonly at: Instant } | undefined;
  /** When the store last took a renewal of this server. */
  #confirmedAt = Number.NEGATIVE_INFINITY as Instant;
  #holder: Holder | undefined;

  constructor(deps: LeaseDependencies) {
    this.#deps = deps;
  }

  /** Whether this server writes. */
  get held(): boolean {
    return this.#ownTag !== undefined;
  }

  /** Stays the same as long as this server holds the lease, and nobody else has touched it. Undefined: it does not hold it. */
  get leaseNumber(): number | undefined {
    return this.held ? this.#leaseNumber : undefined;
  }

  /** Up to this instant the holder may count on the store without hearing from it. */
  get vouchedUntil(): Instant {
    return (this.#confirmedAt + renewalMs + renewalSlackMs) as Instant;
  }

  /** What the last writer has said. */
  get holder(): Holder | undefined {
    return this.#holder;
  }

  /** Another process with the id of this server has taken the lease from it: a copy of its directory runs elsewhere. */
  get hasTwin(): boolean {
    const holder = this.#holder;
    const isOther = holder?.server === this.#deps.self.server && holder.run !== this.#run;
    return isOther && this.#leaseNumber > 0 && !holder.released;
  }

  /** Renews the lease, or takes it if it is free. Call it every `renewalMs`. */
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
    // Another server has written since, or the archive was replaced. What this server knows of it is worth nothing now.
    this.#ownTag = undefined;
    this.#holder = holder;
    if (this.#seen === undefined || this.#seen.tag !== found?.tag) {
      this.#seen = { tag: found?.tag, at: clock.now() };
      this.proof = this.hasTwin ? undefined : this.#proofIn(holder);
      this.begun = holder?.begun;
    }
    if (!this.#isFree(applicant, clock.now() - this.#seen.at)) return;
    if (await this.#write(applicant, found?.tag, false)) this.#leaseNumber++;
  }

  /** Lets another server write. */
  async release(applicant: Applicant): Promise<void> {
    if (!this.held) return;
    await this.#write(applicant, this.#ownTag, true);
    this.#ownTag = undefined;
  }

  /** A renewal of this server was carried out, and its answer was lost. */
  #isOwnUnconfirmed(found: Holder | undefined): boolean {
    if (found?.run !== this.#run || found.released) return false;
    return found.renewal >= (this.#holder?.renewal ?? 0) && found.renewal <= this.#renewal;
  }

  /** Only wall clocks tell when the writer has renewed the lease. If they differ, the archive seems older than it is. */
  #proofIn(holder: Holder | undefined): Proof | undefined {
    if (holder?.completeMs === undefined) return undefined;
    const { clock, wallClockMs } = this.#deps;
    const { ageMs, completeMs, end = { timeline: firstTimeline, index: 0 as Index } } = holder;
    const byWallClock = clock.now() - (wallClockMs() - completeMs);
    const latest = clock.now() - (ageMs ?? 0);
    // A time that is too late by some amount is taken to be too early by as much.
    const completeAt = latest - Math.abs(latest - byWallClock);
    return { ...end, completeMs, completeAt: completeAt as Instant };
  }

  /** @param unchangedMs for how long nobody has renewed the lease */
  #isFree({ alone, canWrite, leads }: Applicant, unchangedMs: number): boolean {
    if (!canWrite) return false;
    const holder = this.#holder;
    if (holder === undefined || holder.released) {
      // Followers go first.
      return !leads || alone || unchangedMs >= 2 * renewalMs;
    }
    if (this.hasTwin) return unchangedMs >= expiryMs;
    if (holder.leads && !leads) return true;
    // The same server has started again.
    if (holder.server === this.#deps.self.server) return true;
    return unchangedMs >= (leads ? 2 * expiryMs : expiryMs);
  }

  /** Returns false when the object is not the expected one. */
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
      // A wall clock that was ahead must not make the archive look complete up to the future.
      completeMs: proof && Math.min(proof.completeMs, wallClockMs() - (ageMs ?? 0) + slewMs),
      leads: leads && !alone,
      released,
      run: this.#run,
      ageMs,
      end: proof && { timeline: proof.timeline, index: proof.index },
      begun: this.begun,
    };
    const name = writerName(archive.cluster);
    const tag = await archive.store.replace(name, encodeHolder(holder), expected);
    this.#seen = undefined;
    if (tag === undefined) return false;
    this.#ownTag = tag;
    this.#confirmedAt = clock.now();
    this.#holder = holder;
    return true;
  }
}
