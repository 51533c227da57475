import type { Index, Instant } from '../base/ids.ts';
import type { SnapshotProgress, SnapshotRequest } from '../protocol/backup.ts';
import { guardedStore } from './guarded-store.ts';
import type { Heartbeat } from './heartbeat.ts';
import type { ArchiveHealth } from './holder.ts';
import type { CollectorPace } from './log-collector.ts';
import { numberOf, type TimelineName } from './names.ts';
import { RepeatedWork } from './repeated-work.ts';
import { SnapshotRequests } from './snapshot-requests.ts';
import { TenurePlanner } from './tenure-planner.ts';
import { Upkeep } from './upkeep.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';
import { type Applicant, type Proof, renewalMs, WriterLease } from './writer-lease.ts';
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
  readonly health: Readonly<ArchiveHealth>;
  /** Whether the archive that this server has seen at this location before is gone. */
  readonly hasVanished: boolean;
  /** Whether this server is certain that it is the only writer of the archive that it sees. */
  readonly isSoleWriter: boolean;
}

/**
 * How often the log is polled for new entries, unless the archive interval (`intervalMs`) requires
 * more frequent polling. Polling must be frequent because the server retains old entries only
 * briefly.
 */
const readingMs = 1000;
/**
 * The fraction of the archive interval (`intervalMs`) that is reserved for uploading entries rather
 * than collecting them. The reserved time is capped at `maxStoringMs`.
 */
const partForStoring = 1 / 5;
const maxStoringMs = 200;
/** A server that has not heard from the leader for this long gives up the writer lease. */
const staleMs = 10_000;
/** The minimum interval between requests for the leader's latest index. */
const minConfirmMs = 500;
/** Servers retain this many archived entries, so that the next writer can compare its log. */
const overlapEntries = 32;
/**
 * How often the members are asked whether they support the newer archive format, while some still
 * run an old release.
 */
const formatCheckMs = 5000;

const twinProblem =
  'a copy of this server is writing to the archive: give the copy a different --backup-to, or stop it';

const copyProblem =
  'another cluster is writing to the archive, and one of the two was recovered from the other: give the copy a different --backup-to, or stop it';

function outsiderProblem(address: string): string {
  return `${address} is writing to the archive but is not a member of this cluster: stop it, along with any other server that was left out of a recovery`;
}

function restingProblem(address: string, remainingMs: number): string {
  return `${address} wrote the archive for another cluster, or before a recovery, and may only be idle: if it has stopped, archiving resumes in ${Math.ceil(remainingMs / 1000)} s`;
}

/**
 * Keeps a cluster's archive up to date. Every server runs this class, but only the holder of the
 * lease writes (see writer-lease.ts). tenure-planner.ts chooses the timeline, and writing-tenure.ts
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
  #currentUpkeep: Upkeep | undefined;
  readonly #requests: SnapshotRequests;
  #knownCreatedMs: number | undefined;
  /** Set when this server lacks the next entries, and should let one that has them take over. */
  #mustYield = false;
  /** The renewal that is under way. */
  #renewal: Promise<void> | undefined;

  /** Starts the background tasks, which run until `stop` is called. */
  constructor(deps: ArchiveWriterDependencies) {
    const { clock, intervalMs, wallClockMs } = deps;
    this.#requests = new SnapshotRequests(clock);
    this.#knownCreatedMs = deps.knownCreatedMs;
    this.#lease = new WriterLease(deps);
    const store = guardedStore(deps.archive.store, () => this.#endRest());
    this.#deps = { ...deps, archive: deps.archive.through(store) };
    this.#planner = new TenurePlanner(this.#deps);
    this.#firstOffsetMs = wallClockMs() - clock.now();
    const waitMs = intervalMs - Math.min(partForStoring * intervalMs, maxStoringMs);
    const pauseMs = Math.min(readingMs, waitMs);
    this.#pace = { pauseMs, waitMs };
    const repeat = (everyMs: number, work: () => Promise<void>): RepeatedWork =>
      new RepeatedWork(clock, everyMs, work);
    // These are separate tasks, because each may block on the store for a long time and must not
    // delay the others.
    this.#storing = repeat(readingMs, () => this.#store());
    this.#renewing = repeat(renewalMs, () => this.#renewOnce());
    this.#collecting = repeat(pauseMs, () => this.#collect());
    this.#works = [
      this.#storing,
      this.#renewing,
      this.#collecting,
      repeat(readingMs, () => this.#keepSnapshots()),
      repeat(readingMs, async () => this.#tenure()?.keepDigests()),
      repeat(readingMs, async () => this.#tenure()?.merge()),
      repeat(Math.max(pauseMs, minConfirmMs), async () => this.#tenure()?.confirm()),
      repeat(formatCheckMs, () => this.#upgrade()),
      repeat(readingMs, async () => this.#upkeep()?.check()),
      repeat(readingMs, async () => this.#upkeep()?.verify()),
    ];
  }

  get progress(): ArchiveProgress {
    const {
      hasTwin,
      health,
      held,
      holder,
      isCopy,
      outsider,
      restingRival: resting,
      assumedReachableUntil: vouchedUntil,
    } = this.#lease;
    const proof = this.#ownProof();
    const rival = hasTwin
      ? twinProblem
      : ((outsider && outsiderProblem(outsider.address)) ??
        (resting && restingProblem(resting.address, resting.remainingMs)));
    const failed = this.#works.find(({ problem }) => problem !== undefined);
    return {
      writer: holder?.released === false ? holder.address : undefined,
      // `proof.completeAt` is the instant up to which all acknowledged writes are archived. On an
      // idle cluster it keeps advancing even if the store is down, which would hide the outage. Cap
      // it at `vouchedUntil`, the time until which the store is assumed to be reachable.
      completeAt:
        proof && held && vouchedUntil < proof.completeAt ? vouchedUntil : proof?.completeAt,
      timeline: proof && numberOf(proof.timeline),
      problem: isCopy
        ? copyProblem
        : (rival ?? (failed ?? this.#tenure())?.problem ?? this.#upkeep()?.problem),
      health: isCopy ? {} : { ...health },
      hasVanished: this.#hasVanished(),
      isSoleWriter: this.#lease.isUndisputed,
    };
  }

  /** Receives the writer's heartbeat. Returns true if that writer may rest, as far as this server goes. */
  hear(heartbeat: Heartbeat): boolean {
    return this.#lease.hear(heartbeat);
  }

  /** Starts or polls a request for a snapshot. Returns undefined if this server is not the writer. */
  snapshot({ acknowledges, id }: SnapshotRequest): SnapshotProgress | undefined {
    const { health, held, holder } = this.#lease;
    if (!held) return undefined;
    if (acknowledges) health.createdMs = undefined;
    const isDone = this.#requests.poll(id);
    this.#advanceRequests();
    const tenure = this.#tenure();
    // Restores and `backup list` learn from the lease object how far the archive reaches.
    if (isDone && holder?.end?.timeline === tenure?.plan.timeline.name) {
      this.#lease.wake();
      this.#renewing.runSoon();
      return { state: 'done' };
    }
    return {
      state: tenure?.upload ? 'uploading' : 'waiting',
      ...tenure?.upload,
      problem: this.progress.problem,
    };
  }

  /** Flushes the rest of the log to the archive and releases the lease. */
  async stop(): Promise<void> {
    for (const work of this.#works) void work.stop();
    this.#tenure()?.endSnapshots();
    // Do not wait for snapshots and digests, which may be slow and must not delay the final flush.
    await Promise.all([this.#collecting, this.#storing, this.#renewing].map((work) => work.stop()));
    await this.#endRest();
    await this.#tenure()?.confirm();
    await this.#tenure()?.collect(true);
    await this.#store();
    await this.#lease.release(await this.#applicant());
    await this.#remember();
  }

  /** Returns how far this cluster's own writes are known to be archived. */
  #ownProof(): Proof | undefined {
    const { isCopy, outsider, proof } = this.#lease;
    if (isCopy) return undefined;
    return outsider ? outsider.ownProof : (this.#tenure()?.proof ?? proof);
  }

  /**
   * Precedes every request to the store, other than those for the lease. During a rest, another
   * cluster may have taken over, or the archive may have been replaced.
   */
  async #endRest(): Promise<void> {
    const { leaseNumber } = this.#lease;
    while (this.#lease.isResting) {
      this.#lease.wake();
      await this.#renewOnce();
      if (leaseNumber !== this.#lease.leaseNumber) throw new Error('the lease has ended');
    }
  }

  #renewOnce(): Promise<void> {
    this.#renewal ??= this.#renew().finally(() => {
      this.#renewal = undefined;
    });
    return this.#renewal;
  }

  async #renew(): Promise<void> {
    const applicant = await this.#applicant();
    if (this.#mustYield && !applicant.alone) await this.#lease.release(applicant);
    this.#mustYield = false;
    await this.#lease.renew(applicant);
    const proof = this.#ownProof();
    // A vanished archive may come back, and will then need the log from where it left off.
    if (proof !== undefined && !this.#hasVanished()) {
      this.#deps.source.retainFrom(Math.max(0, proof.index - overlapEntries) as Index);
    }
    await this.#remember();
  }

  #hasVanished(): boolean {
    const { createdMs } = this.#lease.health;
    return createdMs !== undefined && createdMs !== (this.#knownCreatedMs ?? createdMs);
  }

  /** Records that the archive exists, once it holds something. */
  async #remember(): Promise<void> {
    const { health, holder } = this.#lease;
    const { createdMs = 0 } = holder?.health ?? {};
    const isSettled = holder?.completeMs !== undefined && createdMs === (health.createdMs ?? 0);
    if (!isSettled || this.#hasVanished() || createdMs === this.#knownCreatedMs) return;
    await this.#deps.rememberArchive(createdMs);
    this.#knownCreatedMs = createdMs;
  }

  /** Returns undefined unless this server holds the lease. */
  #upkeep(): Upkeep | undefined {
    const { clock, wallClockMs } = this.#deps;
    if (!this.#lease.held) return undefined;
    if (this.#currentUpkeep?.leaseNumber !== this.#lease.leaseNumber) {
      this.#currentUpkeep = new Upkeep(this.#deps, {
        lease: this.#lease,
        tenure: () => this.#tenure(),
        abandon: (tenure, damage) => this.#abandon(tenure, damage),
        // A forward jump of the wall clock must not make the whole archive look expired.
        cautiousNowMs: () => Math.min(wallClockMs(), this.#firstOffsetMs + clock.now()),
      });
    }
    return this.#currentUpkeep;
  }

  #abandon(tenure: WritingTenure, damage: string | undefined): void {
    if (tenure !== this.#tenure()) return;
    this.#endTenure();
    if (damage !== undefined) this.#noteDamage(tenure.plan.timeline.name, damage);
    this.#renewing.runSoon();
  }

  #noteDamage(timeline: TimelineName, what: string): void {
    const { health } = this.#lease;
    if (health.damage?.timeline !== timeline) this.#deps.onDamage(what);
    health.damage = { timeline, what };
    health.damagedMs = this.#deps.wallClockMs();
    this.#upkeep()?.ensureChecked(this.#deps.clock.now());
  }

  #advanceRequests(): void {
    const [tenure, upkeep] = [this.#tenure(), this.#upkeep()];
    if (tenure && upkeep) this.#requests.advance(tenure, upkeep);
  }

  async #keepSnapshots(): Promise<void> {
    this.#advanceRequests();
    const tenure = this.#tenure();
    await tenure?.keepSnapshots().catch(async (error) => {
      if (!(await tenure.plan.timeline.isDamage(error))) throw error;
      this.#abandon(tenure, (error as Error).message);
    });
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
    if (this.#tenure()?.isExhausted) {
      this.#endTenure();
      this.#mustYield = true;
      this.#renewing.runSoon();
    }
    if (this.#tenure() === undefined && !this.#mustYield) await this.#beginTenure();
    await this.#tenure()?.collect(this.#requests.isWaitingForLog);
    this.#storing.runSoon();
    // Restores rely on an idle lease, so withdraw it even if the new entries are not yet due for upload.
    const { end, idleUntilMs } = this.#lease.holder ?? {};
    const hasNewEntries = (this.#tenure()?.commitIndex ?? 0) > (end?.index ?? 0);
    if (idleUntilMs !== undefined && hasNewEntries) this.#renewing.runSoon();
  }

  async #beginTenure(): Promise<void> {
    const { leaseNumber } = this.#lease;
    if (leaseNumber === undefined) return;
    const plan = await this.#planner.plan(this.#lease);
    if (plan === undefined) return;
    if (plan.start?.damage !== undefined)
      this.#noteDamage(plan.start.previous.timeline, plan.start.damage);
    const tenure = await WritingTenure.begin(this.#deps, this.#pace, plan);
    // Another server may have taken over the lease in the meantime.
    if (leaseNumber !== this.#lease.leaseNumber) return;
    this.#current = { tenure, leaseNumber };
    if (plan.start === undefined) return;
    this.#lease.begun = plan.timeline.name;
    this.#renewing.runSoon();
    const { cause } = plan.start;
    if (cause !== 'first') this.#deps.onTimeline(numberOf(plan.timeline.name), plan.start);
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

  /** Stops writing in archive format 1 once it has caught up and all members support format 2. */
  async #upgrade(): Promise<void> {
    const tenure = this.#tenure();
    if (tenure?.proof === undefined || tenure.plan.chain !== undefined) return;
    if ((await this.#deps.membersKnowFormat()) && tenure === this.#tenure()) this.#endTenure();
  }

  async #applicant(): Promise<Applicant> {
    const { clock, source } = this.#deps;
    const log = await source.read(0 as Index, 0);
    const { commitIndex, knownAt, lacksSpace, leads, others, role } = log;
    const hasData = role !== undefined && role !== 'spare';
    const keepsUp = leads || !lacksSpace;
    const canWrite = hasData && keepsUp && clock.now() - knownAt < staleMs;
    this.#lease.proof = this.#tenure()?.proof ?? this.#lease.proof;
    const mayLeaveGap = () => this.#planner.mayLeaveGap();
    const members = log.members.map(String);
    return { canWrite, leads, alone: others === 0, members, commitIndex, mayLeaveGap };
  }
}
