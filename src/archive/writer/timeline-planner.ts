import type { Index, Instant } from '../../base/ids.ts';
import { noKey, unknownKey } from '../../protocol/backup.ts';
import { type Chain, emptyChain } from '../format/chain.ts';
import type { ArchiveHealth } from '../format/holder.ts';
import {
  type ClockJump,
  firstTimeline,
  newTimelineName,
  numberOf,
  type TimelineName,
} from '../format/names.ts';
import { MissingObject, Undecryptable } from '../format/packing.ts';
import type { Timeline, TimelineCause, TimelineEnd, TimelineStart } from '../format/timeline.ts';
import type { Watermark } from '../lease/writer-lease.ts';
import { canCompare, continuityOf, lacksLastTransaction } from './continuity.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';

/** The timeline and position at which a server starts writing. */
export interface TimelinePlan {
  readonly timeline: Timeline;
  /** The last entry already in the timeline. */
  readonly after: { readonly index: Index; readonly timeMs: number };
  /**
   * The running hash of the timeline's entries up to `after` (see chain.ts). Undefined if the
   * timeline uses format 1.
   */
  readonly chain: Chain | undefined;
  readonly lastJump: ClockJump | undefined;
  /** Why a new timeline is being started. Undefined if an existing one is continued. */
  readonly start: TimelineStart | undefined;
}

/** A timeline with a new key, whose first snapshot is in the archive already. */
export interface Successor {
  readonly plan: TimelinePlan;
  /** The timeline that it takes over from. */
  readonly previous: TimelineName;
}

/** Returns the plan for writing a new timeline from its beginning. */
export function emptyPlan(timeline: Timeline): TimelinePlan {
  // Seed the running hash of the entries with the timeline's name, so that a log object from
  // another timeline always fails verification.
  const chain = BigInt(`0x${timeline.name.replace('-', '')}`);
  return { timeline, after: nothing, chain, lastJump: undefined, start: undefined };
}

/** The progress that previous archive writers have recorded in the lease object. */
export interface RecordedProgress {
  readonly watermark: Watermark | undefined;
  /** The newest timeline that any writer has started. */
  readonly begun: TimelineName | undefined;
  readonly health: ArchiveHealth;
}

/**
 * How long to wait before concluding that the cluster's log ends before the archived log does. The
 * wait allows for a leader that has yet to apply an entry that another server has already archived.
 */
const applyMs = 2000;
/** A very busy server's snapshot is always ahead of the archive, so an upgrade cannot wait forever. */
const maxUpgradeDeferrals = 10;
const nothing = { index: 0 as Index, timeMs: 0 };

/** Decides whether a server continues the newest timeline or starts a new one. */
export class TimelinePlanner {
  readonly #deps: ArchiveWriterDependencies;
  /** When this server first noticed that the cluster's log ends before the archived log does. */
  #shorterSince: Instant | undefined;
  #upgradeDeferrals = 0;

  constructor(deps: ArchiveWriterDependencies) {
    this.#deps = deps;
  }

  /**
   * Decides where this server starts writing the archive. Returns undefined if it must catch up
   * with the cluster first.
   * @param successor the timeline to switch to, if that leaves no gap
   * @throws Undecryptable if this server lacks the key of the newest timeline
   */
  async plan(
    { begun, health, watermark }: RecordedProgress,
    successor?: Successor,
  ): Promise<TimelinePlan | undefined> {
    const { archive, startedAt, clock, wallClockMs } = this.#deps;
    await (await archive.laterTimelines()).at(-1)?.repairStart(wallClockMs());
    const timeline = await archive.newestTimeline();
    const fingerprint = await timeline.keyInUse();
    if (fingerprint === unknownKey) throw new Undecryptable('no key fits the newest timeline');
    // Only a rotation replaces a key, since the other members may not have the first one yet.
    const key = archive.keyring.find(fingerprint) ?? archive.keyring.first;
    const end = await timeline.end();
    const ownWatermark = watermark?.timeline === timeline.name ? watermark : undefined;
    let damage = health.damage?.timeline === timeline.name ? health.damage.what : undefined;
    const outcome = await this.#compare(timeline, end, ownWatermark?.index ?? 0).catch(
      async (error) => {
        if (!(await timeline.isDamage(error))) throw error;
        damage ??= (error as Error).message;
        return 'gap' as const;
      },
    );
    if (outcome === undefined) return undefined;
    // Another server may have started a timeline that it has yet to publish. In that case, this
    // server must finish that one, or start an even newer one.
    const isOvertaken = begun !== undefined && begun > timeline.name;
    const isSound = typeof outcome === 'object' && damage === undefined;
    const continues = isSound && !isOvertaken;
    const fits = continues && (await this.#fits(successor, timeline, end));
    const resumed =
      isSound && isOvertaken ? await this.#resumeRotation(begun, fingerprint, end) : undefined;
    const prepared = fits ? successor?.plan : resumed;
    const hasNewKey =
      prepared !== undefined ||
      (continues && fingerprint === noKey && (await this.#encryptsAtOnce(end)));
    if (continues && !hasNewKey) {
      const lastJump = (await timeline.jumps()).findLast(({ index }) => index <= end.index);
      const continued = timeline.withKey(fingerprint === noKey ? undefined : key);
      return { timeline: continued, after: end, chain: outcome.chain, lastJump, start: undefined };
    }
    const cause = hasNewKey ? 'upgrade' : causeOf(outcome, damage);
    if (cause === 'diverged') await this.#reportLoss(timeline, end);
    const isFirst = cause === 'first' && begun === undefined;
    const number = isFirst ? 1 : numberOf(isOvertaken ? begun : timeline.name) + 1;
    const beganMs = wallClockMs();
    const completeMs = ownWatermark?.completeMs ?? 0;
    // Estimate when the cluster's history diverged from the previous timeline. If the two have
    // diverged, that happened no later than when this server started. Otherwise, use the time at
    // which the previous timeline ends.
    const changedMs =
      cause === 'diverged' ? Math.floor(beganMs - (clock.now() - startedAt)) : end.timeMs;
    const divergedMs = Math.min(beganMs, changedMs);
    const start: TimelineStart = {
      cause,
      damage: cause === 'gap' ? damage : undefined,
      hasNewKey: hasNewKey || undefined,
      beganMs,
      // Diverged histories can overlap in time, if another cluster kept writing the previous one.
      // Preserve that overlap, so that a restore can tell that its target time is ambiguous.
      currentFromMs: cause === 'diverged' ? divergedMs : Math.max(completeMs, divergedMs),
      previous: {
        timeline: timeline.name,
        index: ownWatermark?.index ?? end.index,
        completeMs,
        // Any other cause means that writes may have followed.
        idleUntilMs: cause === 'diverged' ? ownWatermark?.idleUntilMs : undefined,
      },
    };
    const plan = prepared ?? emptyPlan(archive.timeline(newTimelineName(number)).withKey(key));
    return { ...plan, start };
  }

  /** Returns true if the successor overlaps the timeline, and this server has the log that follows. */
  async #fits(
    successor: Successor | undefined,
    { name }: Timeline,
    end: TimelineEnd,
  ): Promise<boolean> {
    if (successor?.previous !== name || successor.plan.after.index > end.index) return false;
    const next = (successor.plan.after.index + 1) as Index;
    return (await this.#deps.source.read(next, 0)).entries !== undefined;
  }

  /**
   * Takes over a rotation whose writer has announced the new timeline, but not published it. Another
   * timeline would start at this server's snapshot, and leave a gap after the old one.
   * @param oldKey the fingerprint of the old timeline's key
   */
  async #resumeRotation(
    begun: TimelineName,
    oldKey: string | undefined,
    oldEnd: TimelineEnd,
  ): Promise<TimelinePlan | undefined> {
    const { archive, source } = this.#deps;
    const timeline = archive.timeline(begun);
    try {
      const [snapshot] = await timeline.snapshots();
      if (snapshot === undefined || snapshot.index > oldEnd.index) return undefined;
      if (snapshot.index < (await archive.erasedUntil(oldEnd.index))) return undefined;
      const key = await timeline.keyInUse();
      if (key === oldKey || key !== timeline.fingerprint) return undefined;
      const end = await timeline.end();
      if (end.hasMore || (await continuityOf(timeline, end, source)) !== 'continues')
        return undefined;
      const chain = await timeline.chainAt(end.index);
      const lastJump = (await timeline.jumps()).findLast(({ index }) => index <= end.index);
      const after = { index: end.index, timeMs: Math.max(end.timeMs, snapshot.timeMs) };
      return chain === undefined
        ? undefined
        : { timeline, after, chain, lastJump, start: undefined };
    } catch (error) {
      if (await timeline.isDamage(error)) return undefined;
      throw error;
    }
  }

  /**
   * Returns true if a plaintext timeline can end right here. A `KeyRotation` would add more plaintext
   * to it, which a server that was just given a key should avoid. With other members, the rotation
   * is needed all the same, because a takeover during the first upload would leave a gap.
   */
  async #encryptsAtOnce(end: TimelineEnd): Promise<boolean> {
    const { archive, otherAddresses } = this.#deps;
    if (archive.keyring.first === undefined || (await otherAddresses()).length > 0) return false;
    return !(await this.#isSnapshotAhead(end));
  }

  /**
   * Returns true if this server's log does not contain the end of the archive. A server that is
   * merely behind counts too, because it may catch up by snapshot and never receive those entries.
   */
  async mayLeaveGap(): Promise<boolean> {
    const { archive, source } = this.#deps;
    const timeline = await archive.newestTimeline();
    return !(await canCompare(await timeline.end(), source));
  }

  /** The archive holds only committed entries, so any that the cluster lacks have been lost. */
  async #reportLoss(timeline: Timeline, end: TimelineEnd): Promise<void> {
    const { recordLoss, source } = this.#deps;
    const isLost = await lacksLastTransaction(timeline, end, source).catch(async (error) => {
      if (!(await timeline.isDamage(error))) throw error;
      return false;
    });
    if (!isLost) return;
    const until = new Date(end.timeMs).toISOString();
    await recordLoss(
      `the archive has writes until ${until} that the cluster lacks (\`dqlited restore\` recovers them if you add \`--timeline ${numberOf(timeline.name)}\`)`,
    );
  }

  /**
   * Checks whether this server's log continues the timeline. If it does, returns the running hash
   * of the archived entries, from which writing resumes. If not, returns the reason for starting a
   * new timeline. Returns undefined if it is too early to tell.
   * @param watermarkIndex an index up to which the timeline is known to have been complete
   */
  async #compare(
    timeline: Timeline,
    end: TimelineEnd,
    watermarkIndex: number,
  ): Promise<{ readonly chain: Chain | undefined } | TimelineCause | undefined> {
    const { source } = this.#deps;
    const hasNext = (await source.read((end.index + 1) as Index, 0)).entries !== undefined;
    if (end.index === 0 && timeline.name === firstTimeline && !end.hasMore) {
      return hasNext ? { chain: emptyChain } : 'first';
    }
    const continuity = await continuityOf(timeline, end, source);
    if (continuity === 'behind') return (await this.#isShorter(end)) ? 'diverged' : undefined;
    this.#shorterSince = undefined;
    if (continuity === 'diverged') return continuity;
    const chain = await timeline.chainAt(end.index);
    if (chain === undefined && end.index > 0 && timeline.name === firstTimeline) {
      const canContinue = continuity === 'continues' && hasNext;
      return canContinue && (await this.#defersUpgrade(end)) ? { chain } : 'upgrade';
    }
    if (chain === undefined || end.hasMore || end.index < watermarkIndex) {
      throw new MissingObject(`log entry ${end.index + 1} is missing`);
    }
    return continuity === 'continues' && hasNext ? { chain } : 'gap';
  }

  /**
   * An upgrade starts a timeline at this server's snapshot, which would leave a gap unless the old
   * timeline reaches that snapshot.
   */
  async #defersUpgrade(end: TimelineEnd): Promise<boolean> {
    return (await this.#isSnapshotAhead(end)) && this.#upgradeDeferrals++ < maxUpgradeDeferrals;
  }

  async #isSnapshotAhead(end: TimelineEnd): Promise<boolean> {
    const snapshot = await this.#deps.source.openSnapshot();
    snapshot?.data.release();
    return (snapshot?.meta.index ?? 0) > end.index;
  }

  /** Returns true if the cluster has never committed the archive's last entry. */
  async #isShorter(end: TimelineEnd): Promise<boolean> {
    const { clock, newestEntry, source } = this.#deps;
    const askedAt = clock.now();
    const response = await newestEntry().catch(() => undefined);
    const { commitIndex, knownAt } = await source.read(0 as Index, 0);
    const isKnown = response !== undefined || knownAt > askedAt - applyMs;
    if (!isKnown || Math.max(response ?? 0, commitIndex) >= end.index) {
      this.#shorterSince = undefined;
      return false;
    }
    this.#shorterSince ??= askedAt;
    if (askedAt - this.#shorterSince < applyMs) return false;
    this.#shorterSince = undefined;
    return true;
  }
}

/** Damage is recorded as a gap, which is a cause that every release knows. */
function causeOf(outcome: object | TimelineCause, damage: string | undefined): TimelineCause {
  if (outcome === 'diverged') return outcome;
  return typeof outcome === 'object' || damage !== undefined ? 'gap' : outcome;
}
