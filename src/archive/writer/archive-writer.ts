import type { Index, Instant } from '../../base/ids.ts';
import {
  noKey,
  type SnapshotProgress,
  type SnapshotRequest,
  unknownKey,
} from '../../protocol/backup.ts';
import type { ArchiveHealth } from '../format/holder.ts';
import { keyFingerprint } from '../format/keyring.ts';
import { numberOf, type TimelineName } from '../format/names.ts';
import { Undecryptable } from '../format/packing.ts';
import type { Heartbeat } from '../lease/heartbeat.ts';
import { type Candidate, renewalMs, type Watermark, WriterLease } from '../lease/writer-lease.ts';
import { guardedStore } from '../store/guarded-store.ts';
import { ErasureWatch } from './erasure-watch.ts';
import { KeyMonitor } from './key-monitor.ts';
import { KeyRotation } from './key-rotation.ts';
import type { CollectorPace } from './log-collector.ts';
import { Maintenance } from './maintenance.ts';
import { PeriodicTask } from './periodic-task.ts';
import { SnapshotRequests } from './snapshot-requests.ts';
import { type Successor, type TimelinePlan, TimelinePlanner } from './timeline-planner.ts';
import { TimelineWriter } from './timeline-writer.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';

/** The status of the archive, as seen by this server. */
export interface ArchiveProgress {
  /** The address of the current writer, or undefined if there is none. */
  readonly writer: string | undefined;
  /**
   * Every write acknowledged before this instant is confirmed to be in the store. Undefined if not
   * yet known.
   */
  readonly completeAt: Instant | undefined;
  /** The archive has the entries up to this one, and will not read them again. */
  readonly archivedIndex: number | undefined;
  /** The number of the timeline to which `completeAt` refers. */
  readonly timeline: number | undefined;
  /** The reason why this server cannot read or write the archive, if any. */
  readonly problem: string | undefined;
  readonly health: Readonly<ArchiveHealth>;
  /** Whether the archive that this server has seen at this location before is gone. */
  readonly hasVanished: boolean;
  /** Whether this server is certain that it is the only writer of the archive that it sees. */
  readonly isSoleWriter: boolean;
  /** See `Timeline.keyInUse`, which this is for the newest timeline. */
  readonly key: string | undefined;
  /** Why the writer does not change to its first key yet, if it does not. */
  readonly obstacleToKey: string | undefined;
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
/** How often a writer looks whether it can end a timeline in format 1. */
const formatCheckMs = 5000;

/** How often a writer with an outdated key looks whether the rotation can take its next step. */
const rotationCheckMs = 2000;

const cloneProblem =
  'a copy of this server is writing to the archive: give the copy a different --backup-to, or stop it';

function keyProblem(hasKey: boolean): string {
  return hasKey
    ? 'the archive was encrypted with another key: add it to --backup-key-file, and restart this server'
    : 'the archive is encrypted: specify the key with --backup-key-file';
}

function copyProblem(original: string | undefined): string {
  return original === undefined
    ? 'another cluster is writing to the archive, and one of the two was recovered from the other: give the copy a different --backup-to, or stop it'
    : `${original} was seen writing to the archive under the ID of a member, so one of the two clusters is a clone: give the clone a different --backup-to, or stop it, and then restart this server`;
}

function outsiderProblem(address: string): string {
  return `${address} is writing to the archive but is not a member of this cluster: stop it, along with any other server that was left out of a recovery`;
}

function restingProblem(address: string, remainingMs: number): string {
  return `${address} wrote the archive for another cluster, or before a recovery or a move, and may only be idle: if it has stopped, archiving resumes in ${Math.ceil(remainingMs / 1000)} s`;
}

/**
 * Keeps a cluster's archive up to date. Every server runs this class, but only the holder of the
 * lease writes (see writer-lease.ts). timeline-planner.ts chooses the timeline, and timeline-writer.ts
 * does the writing.
 */
export class ArchiveWriter {
  readonly #deps: ArchiveWriterDependencies;
  readonly #lease: WriterLease;
  readonly #planner: TimelinePlanner;
  readonly #pace: CollectorPace;
  readonly #renewing: PeriodicTask;
  readonly #collecting: PeriodicTask;
  readonly #storing: PeriodicTask;
  readonly #erasing: PeriodicTask;
  readonly #works: readonly PeriodicTask[];
  /** The offset from the monotonic clock to the wall clock, as measured at startup. */
  readonly #firstOffsetMs: number;
  /**
   * The timeline that this server is writing under its current lease. Undefined if another server
   * is the writer, or if this server has not located the end of the archive yet.
   */
  #current: { readonly timelineWriter: TimelineWriter; readonly leaseNumber: number } | undefined;
  #currentMaintenance: Maintenance | undefined;
  readonly #requests: SnapshotRequests;
  readonly #keys: KeyMonitor;
  readonly #erasures: ErasureWatch;
  /** Set while the current timeline has another key than the first. */
  #rotation: KeyRotation | undefined;
  /** The outcome of a rotation, until the next plan has used it. */
  #successor: Successor | undefined;
  #knownCreatedMs: number | undefined;
  /** Set when this server lacks the next entries, and should let one that has them take over. */
  #mustYield = false;
  #mustFlush = false;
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
    this.#planner = new TimelinePlanner(this.#deps);
    this.#keys = new KeyMonitor(deps);
    this.#erasures = new ErasureWatch(this.#deps, this.#lease, deps.archive);
    this.#firstOffsetMs = wallClockMs() - clock.now();
    const waitMs = intervalMs - Math.min(partForStoring * intervalMs, maxStoringMs);
    const pauseMs = Math.min(readingMs, waitMs);
    this.#pace = { pauseMs, waitMs };
    const { onProgress, tickClock = clock } = deps;
    // Only the lease holder has work. On the other servers, these tasks wait for `#renewOnce`.
    const repeat = (everyMs: number, work: () => Promise<void>, on = tickClock): PeriodicTask =>
      new PeriodicTask(on, everyMs, work, () => {
        onProgress?.();
        return this.#lease.held;
      });
    // These are separate tasks, because each may block on the store for a long time and must not
    // delay the others.
    this.#storing = repeat(readingMs, () => this.#store());
    this.#renewing = new PeriodicTask(
      clock,
      renewalMs,
      () => this.#renewOnce(),
      () => {
        onProgress?.();
        return true;
      },
    );
    this.#collecting = repeat(pauseMs, () => this.#collect(), clock);
    // This task needs no timer, because `#renewOnce` resumes it.
    this.#erasing = new PeriodicTask(
      tickClock,
      0,
      () => this.#erasures.finishErasures(),
      () => false,
    );
    this.#works = [
      this.#storing,
      this.#renewing,
      this.#collecting,
      repeat(readingMs, () => this.#keepSnapshots()),
      repeat(readingMs, async () => this.#timelineWriter()?.keepDigests()),
      repeat(readingMs, async () => this.#timelineWriter()?.merge()),
      repeat(Math.max(pauseMs, minConfirmMs), async () => this.#timelineWriter()?.confirm()),
      repeat(formatCheckMs, async () => this.#upgrade()),
      repeat(rotationCheckMs, () => this.#rotate()),
      repeat(readingMs, async () => this.#maintenance()?.check()),
      repeat(readingMs, async () => this.#maintenance()?.verify()),
      this.#erasing,
    ];
  }

  get progress(): ArchiveProgress {
    const {
      hasClone,
      health,
      held,
      isCopy,
      outsider,
      restingRival: resting,
      assumedReachableUntil: reachableUntil,
    } = this.#lease;
    const watermark = this.#ownWatermark();
    const rival = hasClone
      ? cloneProblem
      : ((outsider && outsiderProblem(outsider.address)) ??
        (resting && restingProblem(resting.address, resting.remainingMs)));
    const { isLockedOut, key } = this.#keys;
    const lockout = isLockedOut
      ? keyProblem(this.#deps.archive.keyring.first !== undefined)
      : undefined;
    const failed = this.#works.find(({ problem }) => problem !== undefined);
    return {
      writer: this.#lease.writer,
      // `watermark.completeAt` is the instant up to which all acknowledged writes are archived. On an
      // idle cluster it keeps advancing even if the store is down, which would hide the outage. Cap
      // it at `reachableUntil`, the time until which the store is assumed to be reachable.
      completeAt:
        watermark && held && reachableUntil < watermark.completeAt
          ? reachableUntil
          : watermark?.completeAt,
      archivedIndex: this.#archivedIndex(),
      timeline: watermark && numberOf(watermark.timeline),
      problem: isCopy
        ? copyProblem(this.#lease.original)
        : (rival ??
          lockout ??
          (failed ?? this.#timelineWriter())?.problem ??
          this.#maintenance()?.problem),
      health: isCopy ? {} : { ...health },
      hasVanished: this.#hasVanished(),
      isSoleWriter: this.#lease.isUndisputed,
      key,
      obstacleToKey: this.#rotation?.obstacle,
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
    if (acknowledges && this.#keys.key === noKey) health.plaintext = 'accepted';
    const isDone = this.#requests.poll(id);
    this.#advanceRequests();
    const timelineWriter = this.#timelineWriter();
    const timeline = timelineWriter?.plan.timeline.name;
    const newest = timelineWriter?.newestSnapshot;
    // Restores and `backup list` learn from the lease object how far the archive reaches.
    if (isDone && newest !== undefined && holder?.end?.timeline === timeline) {
      this.#lease.wake();
      this.#renewing.runSoon();
      return { state: 'done', snapshot: `${timeline}/${newest.id}` };
    }
    return {
      state: timelineWriter?.upload ? 'uploading' : 'waiting',
      ...timelineWriter?.upload,
      problem: this.progress.problem,
    };
  }

  /**
   * Starts uploading the committed log without waiting for the interval to end, and looks for
   * erasures. Returns the last index that is archived already, or undefined if this server has no
   * timeline to write.
   */
  flush(): Index | undefined {
    if (!this.#lease.held) return undefined;
    this.#mustFlush = true;
    // Commands learn from the next renewal that the archive is complete.
    this.#lease.wake();
    this.#collecting.runSoon();
    this.#erasures.makeDue();
    this.#erasing.runSoon();
    return this.#timelineWriter()?.restorableIndex;
  }

  /** Flushes the rest of the log to the archive and releases the lease. */
  async stop(): Promise<void> {
    for (const work of this.#works) void work.stop();
    this.#timelineWriter()?.endSnapshots();
    this.#rotation?.end();
    // Do not wait for snapshots and digests, which may be slow and must not delay the final flush.
    await Promise.all([this.#collecting, this.#storing, this.#renewing].map((work) => work.stop()));
    await this.#endRest();
    await this.#timelineWriter()?.confirm();
    await this.#timelineWriter()?.collect(true);
    await this.#store();
    await this.#lease.release(await this.#candidate());
    await this.#remember();
  }

  /** Returns how far this cluster's own writes are known to be archived. */
  #ownWatermark(): Watermark | undefined {
    const { isCopy, outsider, watermark } = this.#lease;
    if (isCopy) return undefined;
    return outsider ? outsider.ownWatermark : (this.#timelineWriter()?.watermark ?? watermark);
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
      if (this.#lease.held) for (const work of this.#works) work.resume();
    });
    return this.#renewal;
  }

  async #renew(): Promise<void> {
    const { health, held, holder } = this.#lease;
    if (!held) {
      this.#successor = undefined;
      await this.#keys.refresh(holder?.end?.timeline, health);
    }
    const candidate = await this.#candidate();
    if (this.#mustYield && !candidate.alone) await this.#lease.release(candidate);
    this.#mustYield = false;
    await this.#lease.renew(candidate);
    const index = this.#archivedIndex();
    if (index !== undefined)
      this.#deps.source.retainFrom(Math.max(0, index - overlapEntries) as Index);
    await this.#remember();
  }

  #archivedIndex(): number | undefined {
    const watermark = this.#ownWatermark();
    // A vanished archive may come back, and will then need the log from where it left off.
    if (watermark === undefined || this.#hasVanished()) return undefined;
    return Math.min(watermark.index, this.#neededForNewKey() ?? watermark.index);
  }

  /** Returns the entry from which a timeline with a new key repeats the log, until it has done so. */
  #neededForNewKey(): Index | undefined {
    const writer = this.#timelineWriter();
    const plan = writer?.isPublished === false ? writer.plan : this.#successor?.plan;
    return this.#rotation?.neededFrom ?? (plan?.after.index || undefined);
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
  #maintenance(): Maintenance | undefined {
    const { clock, wallClockMs } = this.#deps;
    if (!this.#lease.held) return undefined;
    if (this.#currentMaintenance?.leaseNumber !== this.#lease.leaseNumber) {
      this.#currentMaintenance = new Maintenance(this.#deps, {
        lease: this.#lease,
        timelineWriter: () => this.#timelineWriter(),
        abandon: (timelineWriter, damage) => this.#abandon(timelineWriter, damage),
        eraseAgain: () => this.#erasures.repeatAll(),
        // A forward jump of the wall clock must not make the whole archive look expired.
        cautiousNowMs: () => Math.min(wallClockMs(), this.#firstOffsetMs + clock.now()),
      });
    }
    return this.#currentMaintenance;
  }

  #abandon(timelineWriter: TimelineWriter, damage: string | undefined): void {
    if (timelineWriter !== this.#timelineWriter()) return;
    this.#endWriting();
    if (damage !== undefined) this.#noteDamage(timelineWriter.plan.timeline.name, damage);
    this.#renewing.runSoon();
  }

  #noteDamage(timeline: TimelineName, what: string): void {
    const { health } = this.#lease;
    if (health.damage?.timeline !== timeline) this.#deps.onDamage(what);
    health.damage = { timeline, what };
    health.damagedMs = this.#deps.wallClockMs();
    this.#maintenance()?.ensureChecked(this.#deps.clock.now());
  }

  #advanceRequests(): void {
    const [timelineWriter, maintenance] = [this.#timelineWriter(), this.#maintenance()];
    if (timelineWriter && maintenance) this.#requests.advance(timelineWriter, maintenance);
  }

  async #keepSnapshots(): Promise<void> {
    this.#advanceRequests();
    const timelineWriter = this.#timelineWriter();
    await timelineWriter?.keepSnapshots().catch(async (error) => {
      if (!(await timelineWriter.plan.timeline.isDamage(error))) throw error;
      this.#abandon(timelineWriter, (error as Error).message);
    });
  }

  /**
   * Returns the object that writes the archive while this server holds the lease. If the lease has
   * been lost, stops that writing and returns undefined.
   */
  #timelineWriter(): TimelineWriter | undefined {
    if (this.#current?.leaseNumber !== this.#lease.leaseNumber) this.#endWriting();
    return this.#current?.timelineWriter;
  }

  async #collect(): Promise<void> {
    if (this.#timelineWriter()?.isExhausted) {
      this.#endWriting();
      this.#mustYield = true;
      this.#renewing.runSoon();
    }
    if (this.#timelineWriter() === undefined && !this.#mustYield) await this.#beginWriting();
    const isUrgent = this.#mustFlush || this.#requests.isWaitingForLog;
    this.#mustFlush = false;
    await this.#timelineWriter()?.collect(isUrgent);
    this.#storing.runSoon();
    // Restores rely on an idle lease, so withdraw it even if the new entries are not yet due for upload.
    const { end, idleUntilMs } = this.#lease.holder ?? {};
    const hasNewEntries = (this.#timelineWriter()?.commitIndex ?? 0) > (end?.index ?? 0);
    if (idleUntilMs !== undefined && hasNewEntries) this.#renewing.runSoon();
  }

  async #beginWriting(): Promise<void> {
    const { leaseNumber } = this.#lease;
    if (leaseNumber === undefined) return;
    const plan = await this.#plan();
    if (plan === undefined) return;
    if (plan.start?.damage !== undefined)
      this.#noteDamage(plan.start.previous.timeline, plan.start.damage);
    const timelineWriter = await TimelineWriter.begin(this.#deps, this.#pace, plan);
    // Another server may have taken over the lease in the meantime.
    if (leaseNumber !== this.#lease.leaseNumber) return;
    this.#current = { timelineWriter, leaseNumber };
    this.#noteKey(timelineWriter);
    if (plan.start === undefined) return;
    // After a rotation, another writer may continue the old timeline until the new one has caught up.
    if (plan.after.index === 0) this.#announce(plan);
    const { cause } = plan.start;
    if (cause !== 'first') this.#deps.onTimeline(numberOf(plan.timeline.name), plan.start);
  }

  async #plan(): Promise<TimelinePlan | undefined> {
    if (this.#keys.isLockedOut) return undefined;
    try {
      const plan = await this.#planner.plan(this.#lease, this.#successor);
      this.#successor = undefined;
      return plan;
    } catch (error) {
      if (!(error instanceof Undecryptable)) throw error;
      this.#keys.note(this.#lease.holder?.end?.timeline, unknownKey);
      this.#renewing.runSoon();
      return undefined;
    }
  }

  /** Records a new timeline in the lease object, so that no later writer continues an older one. */
  #announce({ timeline }: TimelinePlan): void {
    if (this.#lease.begun === timeline.name) return;
    this.#lease.begun = timeline.name;
    this.#renewing.runSoon();
  }

  /** Publishes the key that this server has begun to write with, and arranges for a change if due. */
  #noteKey(timelineWriter: TimelineWriter): void {
    const { archive, keepMs, wasEncrypted } = this.#deps;
    const { health } = this.#lease;
    const { fingerprint, name } = timelineWriter.plan.timeline;
    this.#keys.note(name, fingerprint);
    if (fingerprint !== noKey) health.plaintext = undefined;
    else if (wasEncrypted) health.plaintext ??= 'unexpected';
    if (archive.keyring.first === undefined) return;
    health.keys = { ...health.keys, [name]: fingerprint };
    health.keepMs = keepMs;
    if (fingerprint !== keyFingerprint(archive.keyring.first)) {
      this.#rotation = new KeyRotation(this.#deps, timelineWriter);
    }
  }

  async #rotate(): Promise<void> {
    const rotation = this.#timelineWriter() && this.#rotation;
    await rotation?.advance();
    if (rotation?.successor === undefined || rotation !== this.#rotation) return;
    this.#endWriting();
    this.#successor = rotation.successor;
    this.#collecting.runSoon();
  }

  async #store(): Promise<void> {
    const timelineWriter = this.#timelineWriter();
    if (timelineWriter === undefined) return;
    await timelineWriter.store();
    const isDue = timelineWriter.hasCaughtUp && !timelineWriter.isPublished;
    if (isDue && timelineWriter === this.#timelineWriter()) this.#announce(timelineWriter.plan);
    // Publishing makes the timeline visible to restores. Do so only after the timeline is recorded
    // in the lease object, so that a later writer cannot continue an older timeline.
    if (
      timelineWriter.isPublished ||
      this.#lease.holder?.begun !== timelineWriter.plan.timeline.name
    )
      return;
    await timelineWriter.publish();
    if (timelineWriter.isPublished) this.#renewing.runSoon();
  }

  #endWriting(): void {
    const current = this.#current;
    if (current === undefined) return;
    if (current.leaseNumber === this.#lease.leaseNumber)
      this.#lease.watermark = current.timelineWriter.watermark ?? this.#lease.watermark;
    current.timelineWriter.end();
    this.#current = undefined;
    this.#rotation?.end();
    this.#rotation = undefined;
  }

  /** Stops writing in archive format 1 once it has caught up. */
  #upgrade(): void {
    const timelineWriter = this.#timelineWriter();
    if (timelineWriter?.watermark === undefined || timelineWriter.plan.chain !== undefined) return;
    this.#endWriting();
  }

  async #candidate(): Promise<Candidate> {
    const { clock, source } = this.#deps;
    const log = await source.read(0 as Index, 0);
    const { commitIndex, knownAt, lacksSpace, leads, others, role } = log;
    const hasData = role !== undefined && role !== 'spare';
    const keepsUp = leads || !lacksSpace;
    const isCurrent = clock.now() - knownAt < staleMs;
    const canWrite = hasData && keepsUp && isCurrent && !this.#keys.isLockedOut;
    this.#lease.watermark = this.#timelineWriter()?.watermark ?? this.#lease.watermark;
    const mayLeaveGap = () => this.#planner.mayLeaveGap();
    const members = log.members.map(String);
    return { canWrite, leads, alone: others === 0, members, commitIndex, mayLeaveGap };
  }
}
