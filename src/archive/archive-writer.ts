import type { Index, Instant } from '../base/ids.ts';
import { removeExpired } from './expiry.ts';
import type { CollectorPace } from './log-collector.ts';
import { numberOf } from './names.ts';
import { RepeatedWork } from './repeated-work.ts';
import { TenurePlanner } from './tenure-plan.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';
import { type Applicant, renewalMs, WriterLease } from './writer-lease.ts';
import { WritingTenure } from './writing-tenure.ts';

/** How far the archive is. */
export interface ArchiveProgress {
  /** The address of the server that writes. Undefined: none does. */
  readonly writer: string | undefined;
  /** The store has confirmed everything that was acknowledged before this moment. Undefined: not known yet. */
  readonly completeAt: Instant | undefined;
  /** The number of the timeline that has it. */
  readonly timeline: number | undefined;
  /** Why this server cannot read or write the archive. */
  readonly problem: string | undefined;
}

/** How often the log is read, if `intervalMs` does not ask for more. The server keeps old entries only for a short time. */
const readingMs = 1000;
/** This part of `intervalMs` remains for storing what was collected, but not more than `longestStoringMs`. */
const partForStoring = 1 / 5;
const longestStoringMs = 200;
/** A server that has not heard the leader for this time lets another one write. */
const staleMs = 10_000;
/** The leader is not asked more often for its newest entry. */
const shortestConfirmMs = 500;
const expiryCheckMs = 600_000;
/** How often the members are asked for their format, while some are old. */
const formatCheckMs = 5000;

const twinProblem =
  'a copy of this server writes the archive: give the copy another --backup-to, or stop it';

/**
 * Keeps the archive of a cluster up to date. All servers run this, and one of them writes: see writer-lease.ts. Where it writes is in
 * tenure-plan.ts, and what it writes in writing-tenure.ts.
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
  /** The time of day at the instant 0, by the clock that the machine had at the start. */
  readonly #firstOffsetMs: number;
  /** Undefined: another server writes, or this one has not found the end of the archive yet. */
  #current: { readonly tenure: WritingTenure; readonly leaseNumber: number } | undefined;

  /** Works until `stop`. */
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
    // Each of these may wait long for the archive, and must not hold up the others.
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
    const { hasTwin, held, holder, vouchedUntil } = this.#lease;
    const proof = this.#tenure()?.proof ?? this.#lease.proof;
    const failed = this.#works.find(({ problem }) => problem !== undefined);
    return {
      writer: holder?.released === false ? holder.address : undefined,
      // Without new writes the proof moves on by itself, also when the store is gone.
      completeAt:
        proof && held && vouchedUntil < proof.completeAt ? vouchedUntil : proof?.completeAt,
      timeline: proof && numberOf(proof.timeline),
      problem: hasTwin ? twinProblem : (failed ?? this.#tenure())?.problem,
    };
  }

  /** Stores the rest of the log, and lets another server write. */
  async stop(): Promise<void> {
    for (const work of this.#works) void work.stop();
    this.#tenure()?.endSnapshots();
    // Snapshots and digests may take long, and the rest of the log must not wait for them.
    await Promise.all([this.#collecting, this.#storing, this.#renewing].map((work) => work.stop()));
    await this.#tenure()?.confirm();
    await this.#tenure()?.collect(true);
    await this.#store();
    await this.#lease.release(await this.#applicant());
  }

  /** The tenure of this server. It ends with the lease. */
  #tenure(): WritingTenure | undefined {
    if (this.#current?.leaseNumber !== this.#lease.leaseNumber) this.#endTenure();
    return this.#current?.tenure;
  }

  async #collect(): Promise<void> {
    if (this.#tenure()?.isExhausted) this.#endTenure();
    if (this.#tenure() === undefined) await this.#beginTenure();
    await this.#tenure()?.collect(false);
    this.#storing.hurry();
  }

  async #beginTenure(): Promise<void> {
    const { leaseNumber } = this.#lease;
    if (leaseNumber === undefined) return;
    const plan = await this.#planner.plan(this.#lease);
    if (plan === undefined) return;
    const tenure = await WritingTenure.begin(this.#deps, this.#pace, plan);
    // Another server may have taken the lease meanwhile.
    if (leaseNumber !== this.#lease.leaseNumber) return;
    this.#current = { tenure, leaseNumber };
    if (plan.start === undefined) return;
    this.#lease.begun = plan.timeline.name;
    this.#renewing.hurry();
    const { cause } = plan.start;
    if (cause !== 'first') this.#deps.onTimeline(numberOf(plan.timeline.name), cause);
  }

  async #store(): Promise<void> {
    const tenure = this.#tenure();
    if (tenure === undefined) return;
    await tenure.store();
    // Each later writer learns from the lease that it must not continue an older timeline.
    if (tenure.isPublished || this.#lease.holder?.begun !== tenure.plan.timeline.name) return;
    await tenure.publish();
    if (tenure.isPublished) this.#renewing.hurry();
  }

  #endTenure(): void {
    const current = this.#current;
    if (current === undefined) return;
    if (current.leaseNumber === this.#lease.leaseNumber)
      this.#lease.proof = current.tenure.proof ?? this.#lease.proof;
    current.tenure.end();
    this.#current = undefined;
  }

  /** Ends a tenure in format 1 when all members know format 2. */
  async #upgrade(): Promise<void> {
    const tenure = this.#tenure();
    if (tenure === undefined || tenure.plan.chain !== undefined) return;
    if ((await this.#deps.membersKnowFormat()) && tenure === this.#tenure()) this.#endTenure();
  }

  async #expire(): Promise<void> {
    const { archive, clock, keepMs, wallClockMs } = this.#deps;
    const tenure = this.#tenure();
    if (tenure === undefined) return;
    // Where a store ignores conditions, two servers may have begun a timeline at the same time.
    const isOvertaken = (await archive.newestTimeline()).name > tenure.plan.timeline.name;
    if (isOvertaken && tenure === this.#tenure()) this.#endTenure();
    // A wall clock that jumps ahead must not make everything old.
    const nowMs = Math.min(wallClockMs(), this.#firstOffsetMs + clock.now());
    await removeExpired(archive, tenure.plan.timeline.name, nowMs - keepMs, nowMs);
  }

  async #applicant(): Promise<Applicant> {
    const { clock, source } = this.#deps;
    const { knownAt, lacksSpace, leads, others, role } = await source.read(0 as Index, 0);
    const hasData = role !== undefined && role !== 'spare';
    const keepsUp = leads || !lacksSpace;
    const canWrite = hasData && keepsUp && clock.now() - knownAt < staleMs;
    this.#lease.proof = this.#tenure()?.proof ?? this.#lease.proof;
    return { canWrite, leads, alone: others === 0 };
  }
}
