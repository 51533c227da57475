import type { Clock } from '../../base/clock.ts';
import { unknownKey } from '../../protocol/backup.ts';
import type { ArchiveHealth } from '../format/holder.ts';
import { firstTimeline, type LogName, type MarkName, type SnapshotName } from '../format/names.ts';
import { Undecryptable } from '../format/packing.ts';
import type { Timeline } from '../format/timeline.ts';
import type { WriterLease } from '../lease/writer-lease.ts';
import { findBreak, missingSnapshot } from './chain-check.ts';
import { removeExpired } from './expiry.ts';
import { findPredecessor } from './predecessor.ts';
import { ReadBack } from './read-back.ts';
import type { TimelineWriter } from './timeline-writer.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';

/**
 * The interval between checks, and between verifications, starts at this value and then doubles. A
 * fault in a new setup thus shows quickly, while a settled one costs few requests.
 */
const firstIntervalMs = 30_000;
const maxCheckIntervalMs = 3_600_000;
const checkPartOfKeep = 1 / 10;
const verifyPartOfKeep = 1 / 4;
/** Expiry takes most of a check's requests, so a settled writer leaves it out of most checks. */
const maxExpiryIntervalMs = 6 * 3_600_000;
const expiryPartOfKeep = 1 / 40;
/** A task is repeated ahead of its regular interval only after this multiple of its duration. */
const restRatio = 100;
/** A verification that takes less than this is also worth repeating on demand. */
const quickMs = 10_000;
const firstRetryMs = 1000;
/** This many consecutive failures are reported as a problem. */
const failuresToReport = 3;

/** Decides when a costly task runs: at once, and then at growing intervals. */
class Schedule {
  /** When the last successful run began. */
  succeededAt = Number.NEGATIVE_INFINITY;
  /** How long that run took. */
  durationMs = Number.POSITIVE_INFINITY;
  problem: string | undefined;
  readonly #clock: Clock;
  readonly #maxIntervalMs: number;
  readonly #createdAt: number;
  #dueAt = Number.NEGATIVE_INFINITY;
  #wantedAt = Number.NEGATIVE_INFINITY;
  #failures = 0;

  constructor(clock: Clock, maxIntervalMs: number) {
    this.#clock = clock;
    this.#maxIntervalMs = maxIntervalMs;
    this.#createdAt = clock.now();
  }

  /** Returns true if a run that began at or after `since` has succeeded. If not, makes one due. */
  ensure(since: number): boolean {
    this.#wantedAt = Math.max(this.#wantedAt, since);
    return this.succeededAt >= since;
  }

  /** @param task resolves to false if it has to be repeated */
  async runIfDue(task: () => Promise<boolean>): Promise<void> {
    const beganAt = this.#clock.now();
    const isWanted = this.#wantedAt > this.succeededAt && this.#failures === 0;
    if (beganAt < this.#dueAt && !isWanted) return;
    let intervalMs = 0;
    try {
      if (await task()) {
        this.succeededAt = beganAt;
        this.durationMs = this.#clock.now() - beganAt;
        intervalMs = Math.max(
          firstIntervalMs,
          beganAt - this.#createdAt,
          restRatio * this.durationMs,
        );
      }
      this.#failures = 0;
      this.problem = undefined;
    } catch (error) {
      intervalMs = firstRetryMs * 2 ** this.#failures++;
      if (this.#failures >= failuresToReport) this.problem = (error as Error).message;
    }
    this.#dueAt = this.#clock.now() + Math.min(intervalMs, this.#maxIntervalMs);
  }
}

/** The services that `Maintenance` needs from the archive writer. */
export interface MaintenanceHost {
  readonly lease: WriterLease;
  timelineWriter(): TimelineWriter | undefined;
  /** Stops writing a timeline. If `damage` is given, a new timeline replaces it. */
  abandon(timelineWriter: TimelineWriter, damage?: string): void;
  /** Called if an object holds erased data, as when a former writer's last upload arrived late. */
  eraseAgain(): void;
  /** Returns the wall-clock time, disregarding forward jumps. */
  cautiousNowMs(): number;
}

/**
 * Looks after the stored objects during one period of holding the lease. A *check* is frequent and
 * cheap: it lists the current timeline to find missing objects, and may remove expired ones. A
 * *verification* reads every object back, and counts once a later check has passed.
 */
export class Maintenance {
  readonly leaseNumber: number | undefined;
  readonly #deps: ArchiveWriterDependencies;
  readonly #host: MaintenanceHost;
  readonly #checks: Schedule;
  readonly #verifications: Schedule;
  readonly #beganAt: number;
  #expiredAt = Number.NEGATIVE_INFINITY;
  /** When the last verification began, on the wall clock. */
  #readMs: number | undefined;
  /** The snapshots that the last check left in the timeline. */
  #kept: { readonly timeline: Timeline; readonly snapshots: SnapshotName[] } | undefined;

  constructor(deps: ArchiveWriterDependencies, host: MaintenanceHost) {
    const { clock, keepMs, verifyIntervalMs } = deps;
    this.leaseNumber = host.lease.leaseNumber;
    this.#deps = deps;
    this.#host = host;
    this.#beganAt = clock.now();
    this.#checks = new Schedule(clock, Math.min(maxCheckIntervalMs, keepMs * checkPartOfKeep));
    this.#verifications = new Schedule(
      clock,
      Math.min(verifyIntervalMs, keepMs * verifyPartOfKeep),
    );
  }

  /** Why checks or verifications keep failing, if they do. */
  get problem(): string | undefined {
    return this.#checks.problem ?? this.#verifications.problem;
  }

  /** Returns true if a check has passed since the given instant. If not, makes one due. */
  ensureChecked(since: number): boolean {
    return this.#checks.ensure(since);
  }

  /** Like `ensureChecked` for a verification, but waives it unless it is quick. */
  ensureVerifiedIfQuick(since: number): boolean {
    const { durationMs } = this.#verifications;
    if (this.#deps.clock.now() - since > quickMs) return true;
    return (
      Number.isFinite(durationMs) && (durationMs > quickMs || this.#verifications.ensure(since))
    );
  }

  /** Runs a check if one is due. */
  async check(): Promise<void> {
    if (this.#isReady()) await this.#checks.runIfDue(() => this.#check());
  }

  /** Runs a verification if one is due. */
  async verify(): Promise<void> {
    if (this.#isReady()) await this.#verifications.runIfDue(() => this.#verify());
  }

  #isReady(): boolean {
    const isReachable = this.#deps.clock.now() < this.#host.lease.assumedReachableUntil;
    return isReachable && this.#host.timelineWriter()?.restorableIndex !== undefined;
  }

  async #check(): Promise<boolean> {
    const { archive, wallClockMs } = this.#deps;
    const { health } = this.#host.lease;
    const [timelineWriter, readMs] = [this.#host.timelineWriter(), this.#readMs];
    const last = timelineWriter?.restorableIndex;
    if (timelineWriter === undefined || last === undefined) return false;
    const { timeline } = timelineWriter.plan;
    const { name } = timeline;
    let hasRecord = name === firstTimeline;
    for (const later of await archive.laterTimelines()) {
      const start = await later.repairStart(wallClockMs()).catch(this.#unlessLocked(later));
      hasRecord ||= later.name === name && start !== undefined;
    }
    // If the store ignores conditional writes, two servers may have started timelines concurrently.
    const isOvertaken = (await archive.newestTimeline()).name > name;
    let damage: string | undefined;
    if (!isOvertaken) {
      const known = timelineWriter.newestSnapshot;
      damage = hasRecord
        ? await findBreak(
            timelineWriter.plan,
            last,
            known,
            (await this.#snapshots(timeline)).at(-1),
          )
        : 'the record of the timeline is missing';
    }
    if (isOvertaken || damage !== undefined) this.#host.abandon(timelineWriter, damage);
    if (timelineWriter !== this.#host.timelineWriter()) return false;
    health.damage = undefined;
    health.verifiedMs = readMs ?? health.verifiedMs;
    const listed = await this.#reportLostSnapshots(timeline);
    if (listed === undefined || this.#isExpiryDue()) await this.#expire(timeline);
    else this.#kept = { timeline, snapshots: listed };
    return true;
  }

  /** Lists a timeline's snapshots, except for one that the writer may yet withdraw. */
  async #snapshots(timeline: Timeline): Promise<SnapshotName[]> {
    const listed = await timeline.snapshots();
    const timelineWriter = this.#host.timelineWriter();
    if (timelineWriter?.plan.timeline.name !== timeline.name) return listed;
    return listed.filter((snapshot) => !timelineWriter.isUnconfirmed(snapshot));
  }

  #isExpiryDue(): boolean {
    const { clock, keepMs } = this.#deps;
    const intervalMs = Math.min(maxExpiryIntervalMs, keepMs * expiryPartOfKeep);
    const isSettled = clock.now() - this.#beganAt > maxCheckIntervalMs;
    return !isSettled || clock.now() - this.#expiredAt >= intervalMs;
  }

  /** Removes expired objects, and updates the warnings that expire too. */
  async #expire(timeline: Timeline): Promise<void> {
    const { archive, clock, keepMs } = this.#deps;
    const { health } = this.#host.lease;
    const [beganAt, nowMs] = [clock.now(), this.#host.cautiousNowMs()];
    await removeExpired(archive, timeline.name, nowMs - keepMs, nowMs);
    this.#kept = { timeline, snapshots: await this.#snapshots(timeline) };
    if (health.createdMs !== undefined && health.createdMs < nowMs - keepMs)
      health.createdMs = undefined;
    if (health.createdMs !== undefined) {
      // The credentials may be restricted to this cluster's own directory.
      health.predecessor = await findPredecessor(this.#deps, health.createdMs).catch(
        () => health.predecessor,
      );
    }
    await this.#recordKeys();
    this.#expiredAt = beganAt;
  }

  /** Tells the other members which keys the timelines need, so that they can check their key files. */
  async #recordKeys(): Promise<void> {
    const { archive } = this.#deps;
    const { health } = this.#host.lease;
    if (archive.keyring.first === undefined && health.keys === undefined) return;
    const keys: Record<string, string> = {};
    for (const timeline of await archive.timelines()) {
      const known = health.keys?.[timeline.name] ?? unknownKey;
      const key = known === unknownKey ? await timeline.keyInUse() : known;
      if (key !== undefined) keys[timeline.name] = key;
    }
    // A timeline may have begun in the meantime.
    const current = this.#host.timelineWriter()?.plan.timeline;
    health.keys = { ...keys, ...(current && { [current.name]: current.fingerprint }) };
  }

  /** Returns an error handler that passes over an earlier timeline whose key this server lacks. */
  #unlessLocked({ name }: Timeline): (error: unknown) => undefined {
    return (error) => {
      const isCurrent = name === this.#host.timelineWriter()?.plan.timeline.name;
      if (isCurrent || !(error instanceof Undecryptable)) throw error;
    };
  }

  /**
   * The newest state does not need the older snapshots, but earlier restore points may. Returns the
   * snapshots of `current`, if the last check looked at that timeline.
   */
  async #reportLostSnapshots(current: Timeline): Promise<SnapshotName[] | undefined> {
    const kept = this.#kept;
    if (kept === undefined) return undefined;
    const listed = await this.#snapshots(kept.timeline);
    const listedIds = new Set(listed.map(({ id }) => id));
    const lost = kept.snapshots.find(({ id }) => !listedIds.has(id));
    this.#kept = undefined;
    if (lost !== undefined) this.#report(missingSnapshot(lost));
    return kept.timeline === current ? listed : undefined;
  }

  #report(damage: string): void {
    this.#deps.onDamage(damage);
    this.#host.lease.health.damagedMs = this.#deps.wallClockMs();
  }

  async #verify(): Promise<boolean> {
    const { archive, clock, wallClockMs } = this.#deps;
    const { lease } = this.#host;
    const { health } = lease;
    const beganMs = wallClockMs();
    let hasUnencrypted = false;
    let unreadable: ArchiveHealth['unreadable'];
    for (const timeline of await archive.laterTimelines()) {
      await timeline.repairStart(beganMs).catch(this.#unlessLocked(timeline));
    }
    for (const timeline of (await archive.timelines()).reverse()) {
      await new ReadBack(this.#deps, timeline, {
        throwIfCancelled: () => {
          if (lease.leaseNumber !== this.leaseNumber) throw new Error('the lease has ended');
        },
        setAside: (what) => {
          this.#report(what);
          this.ensureChecked(clock.now());
        },
        unreadable: (object, what) => {
          unreadable = { count: (unreadable?.count ?? 0) + 1, example: what };
          const timelineWriter = this.#host.timelineWriter();
          const isCurrent = timelineWriter?.plan.timeline.name === timeline.name;
          if (isCurrent && isNeededAfter(timelineWriter.newestSnapshot, object))
            this.#host.abandon(timelineWriter, what);
        },
        unencrypted: () => {
          hasUnencrypted = archive.keyring.first !== undefined;
          health.hasUnencrypted = hasUnencrypted;
        },
      })
        .run(await this.#snapshots(timeline))
        .catch(this.#unlessLocked(timeline));
      if (timeline.holdsErasedData) this.#host.eraseAgain();
    }
    health.hasUnencrypted = hasUnencrypted;
    health.unreadable = unreadable;
    this.#readMs = beganMs;
    this.ensureChecked(clock.now());
    return true;
  }
}

/** Returns true if a restore of the newest state, which starts from `newest`, reads this object. */
function isNeededAfter(
  newest: SnapshotName | undefined,
  object: LogName | SnapshotName | MarkName,
): boolean {
  if (newest === undefined) return true;
  if ('id' in object) return object.id === newest.id;
  return 'last' in object ? object.last > newest.index : object.index >= newest.index;
}
