import type { Index, Instant } from '../base/ids.ts';
import { removeExpired } from './expiry.ts';
import type { CollectorPace } from './log-collector.ts';
import { numberOf } from './names.ts';
import { RepeatedWork } from './repeated-work.ts';
import { TenurePlanner } from './tenure-plan.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';
import { type Applicant, renewalMs, WriterLease } from './writer-lease.ts';
import { WritingTenure } from './writing-tenure.ts';

/** The status of the archive, as seen by this server. */
export interface ArchiveProgress {
  /** The address of the current writer, or undefined if there is none. */
  readonly writer: string | undefined;
  /**
   * Every write acknowledged before this instant is confirmed to be in the store. Undefined if not
   * yet known.
   */
  readonly completeAt: Instant | undefined;
  /** The number of the timeline to which `completeAt` refers. */
  readonly timeline: number | undefined;
  /** The reason why this server cannot read or write the archive, if any. */
  readonly problem: string | undefined;
}

/**
 * How often the log is polled for new entries, unless the archive interval (`intervalMs`) requires
 * more frequent polling. Polling must be frequent because the server retains old entries only
 * briefly.
 */
const readingMs = 1000;
/**
 * The fraction of the archive interval (`intervalMs`) that is reserved for uploading entries rather
 * than collecting them. The reserved time is capped at `longestStoringMs`.
 */
const partForStoring = 1 / 5;
const longestStoringMs = 200;
/** A server that has not heard from the leader for this long gives up the writer lease. */
const staleMs = 10_000;
/** The minimum interval between requests for the leader's latest index. */
const shortestConfirmMs = 500;
const expiryCheckMs = 600_000;
/**
 * How often the members are asked whether they support the newer archive format, while some still
 * run an old release.
 */
const formatCheckMs = 5000;

const twinProblem =
  'a copy of this server is writing to the archive: give the copy a different --backup-to, or stop it';

function outsiderProblem(address: string): string {
  return `${address} is writing to the archive but is not a member of this cluster: stop it, along with any other server that was left out of a recovery`;
}

/**
 * Keeps a cluster's archive up to date. Every server runs this class, but only the holder of the
 * lease writes (see writer-lease.ts). tenure-plan.ts chooses the timeline, and writing-tenure.ts
 * does the writing.
 */
export class ArchiveWriter {
  readonly #deps: ArchiveWriterDependencies;
  readonly #lease: WriterLease;
  readonly #planner: TenurePlanner;
  readonly #pace: CollectorPace;
  readonly #renewing: RepeatedWork;
  readonly #collecting: RepeatedWork;
  readonly #storing: RepeatedWork;
  readonly #works: readonly RepeatedWork[];
  /** The offset from the monotonic clock to the wall clock, as measured at startup. */
  readonly #firstOffsetMs: number;
  /**
   * This server's tenure, the period during which it holds the lease and writes one timeline.
   * Undefined if another server is the writer, or if this server has not located the end of the
   * archive yet.
   */
  #current: { readonly tenure: WritingTenure; readonly leaseNumber: number } | undefined;

  /** Starts the background tasks, which run until `stop` is called. */
  constructor(deps: ArchiveWriterDependencies) {
    const { clock, intervalMs, keepMs, wallClockMs } = deps;
    this.#deps = deps;
    this.#lease = new WriterLease(deps);
    this.#planner = new TenurePlanner(deps);
    this.#firstOffsetMs = wallClockMs() - clock.now();
    const waitMs = intervalMs - Math.min(partForStoring * intervalMs, longestStoringMs);
    const pauseMs = Math.min(readingMs, waitMs);
    this.#pace = { pauseMs, waitMs };
    const repeat = (everyMs: number, work: () => Promise<void>): RepeatedWork =>
      new RepeatedWork(clock, everyMs, work);
    // These are separate tasks, because each may block on the store for a long time and must not
    // delay the others.
    this.#storing = repeat(readingMs, () => this.#store());
    this.#renewing = repeat(renewalMs, async () => this.#lease.renew(await this.#applicant()));
    this.#collecting = repeat(pauseMs, () => this.#collect());
    this.#works = [
      this.#storing,
      this.#renewing,
      this.#collecting,
      repeat(readingMs, async () => this.#tenure()?.keepSnapshots()),
      repeat(readingMs, async () => this.#tenure()?.keepDigests()),
      repeat(readingMs, async () => this.#tenure()?.merge()),
      repeat(Math.max(pauseMs, shortestConfirmMs), async () => this.#tenure()?.confirm()),
      repeat(formatCheckMs, () => this.#upgrade()),
      repeat(Math.min(expiryCheckMs, keepMs / 10), () => this.#expire()),
    ];
  }

  get progress(): ArchiveProgress {
    const { hasTwin, held, holder, outsider, assumedReachableUntil: vouchedUntil } = this.#lease;
    const proof = outsider ? outsider.ownProof : (this.#tenure()?.proof ?? this.#lease.proof);
    const rival = hasTwin ? twinProblem : outsider && outsiderProblem(outsider.address);
    const failed = this.#works.find(({ problem }) => problem !== undefined);
    return {
      writer: holder?.released === false ? holder.address : undefined,
      // `proof.completeAt` is the instant up to which all acknowledged writes are archived. On an
      // idle cluster it keeps advancing even if the store is down, which would hide the outage. Cap
      // it at `vouchedUntil`, the time until which the store is assumed to be reachable.
      completeAt:
        proof && held && vouchedUntil < proof.completeAt ? vouchedUntil : proof?.completeAt,
      timeline: proof && numberOf(proof.timeline),
      problem: rival ?? (failed ?? this.#tenure())?.problem,
    };
  }

  /** Flushes the rest of the log to the archive and releases the lease. */
  async stop(): Promise<void> {
    for (const work of this.#works) void work.stop();
    this.#tenure()?.endSnapshots();
    // Do not wait for snapshots and digests, which may be slow and must not delay the final flush.
    await Promise.all([this.#collecting, this.#storing, this.#renewing].map((work) => work.stop()));
    await this.#tenure()?.confirm();
    await this.#tenure()?.collect(true);
    await this.#store();
    await this.#lease.release(await this.#applicant());
  }

  /**
   * Returns the object that writes the archive while this server holds the lease. If the lease has
   * been lost, stops that writing and returns undefined.
   */
  #tenure(): WritingTenure | undefined {
    if (this.#current?.leaseNumber !== this.#lease.leaseNumber) this.#endTenure();
    return this.#current?.tenure;
  }

  async #collect(): Promise<void> {
    if (this.#tenure()?.isExhausted) this.#endTenure();
    if (this.#tenure() === undefined) await this.#beginTenure();
    await this.#tenure()?.collect(false);
    this.#storing.runSoon();
  }

  async #beginTenure(): Promise<void> {
    const { leaseNumber } = this.#lease;
    if (leaseNumber === undefined) return;
    const plan = await this.#planner.plan(this.#lease);
    if (plan === undefined) return;
    const tenure = await WritingTenure.begin(this.#deps, this.#pace, plan);
    // Another server may have taken over the lease in the meantime.
    if (leaseNumber !== this.#lease.leaseNumber) return;
    this.#current = { tenure, leaseNumber };
    if (plan.start === undefined) return;
    this.#lease.begun = plan.timeline.name;
    this.#renewing.runSoon();
    const { cause } = plan.start;
    if (cause !== 'first') this.#deps.onTimeline(numberOf(plan.timeline.name), cause);
  }

  async #store(): Promise<void> {
    const tenure = this.#tenure();
    if (tenure === undefined) return;
    await tenure.store();
    // Publishing makes the timeline visible to restores. Do so only after the timeline is recorded
    // in the lease object, so that a later writer cannot continue an older timeline.
    if (tenure.isPublished || this.#lease.holder?.begun !== tenure.plan.timeline.name) return;
    await tenure.publish();
    if (tenure.isPublished) this.#renewing.runSoon();
  }

  #endTenure(): void {
    const current = this.#current;
    if (current === undefined) return;
    if (current.leaseNumber === this.#lease.leaseNumber)
      this.#lease.proof = current.tenure.proof ?? this.#lease.proof;
    current.tenure.end();
    this.#current = undefined;
  }

  /** Stops writing in archive format 1 once all members support format 2. */
  async #upgrade(): Promise<void> {
    const tenure = this.#tenure();
    if (tenure === undefined || tenure.plan.chain !== undefined) return;
    if ((await this.#deps.membersKnowFormat()) && tenure === this.#tenure()) this.#endTenure();
  }

  async #expire(): Promise<void> {
    const { archive, clock, keepMs, wallClockMs } = this.#deps;
    const tenure = this.#tenure();
    if (tenure === undefined) return;
    // If the store ignores conditional writes, two servers may have started timelines concurrently.
    const isOvertaken = (await archive.newestTimeline()).name > tenure.plan.timeline.name;
    if (isOvertaken && tenure === this.#tenure()) this.#endTenure();
    // Use the earlier of the wall-clock time and the time derived from the monotonic clock.
    // Otherwise a forward jump of the wall clock could make the whole archive look expired.
    const nowMs = Math.min(wallClockMs(), this.#firstOffsetMs + clock.now());
    await removeExpired(archive, tenure.plan.timeline.name, nowMs - keepMs, nowMs);
  }

  async #applicant(): Promise<Applicant> {
    const { clock, source } = this.#deps;
    const { knownAt, lacksSpace, leads, members, others, role } = await source.read(0 as Index, 0);
    const hasData = role !== undefined && role !== 'spare';
    const keepsUp = leads || !lacksSpace;
    const canWrite = hasData && keepsUp && clock.now() - knownAt < staleMs;
    this.#lease.proof = this.#tenure()?.proof ?? this.#lease.proof;
    const mayLeaveGap = () => this.#planner.mayLeaveGap();
    return { canWrite, leads, alone: others === 0, members: members.map(String), mayLeaveGap };
  }
}
