import { numberOf, type SnapshotName } from '../../archive/format/names.ts';
import { type Databases, Replay, type ReplayedDatabase } from '../../archive/restore/replay.ts';
import { GapError, replayUpTo } from '../../archive/restore/restore.ts';
import type { RestorePlan } from '../../archive/restore/restore-plan.ts';
import type { Index } from '../../base/ids.ts';
import type { DeltaGroup, Page } from '../../protocol/commands.ts';
import { settingsDatabase } from '../../protocol/database-settings.ts';
import {
  revocationOwners,
  type StoredSettings,
  withRevocationsOf,
} from '../../replica/settings-file.ts';
import { restoreDatabases } from '../../replica/snapshot-reader.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { isDeletion } from '../../vfs/page-one.ts';
import { SettingsPages } from './settings-pages.ts';

/** A scan gives up after this many holes that no snapshot follows, as with a wrong key. */
const maxHoles = 100;

const wholeLog = { first: 0 as Index, last: Number.POSITIVE_INFINITY as Index };

/** What the scans have found so far. Names are decoded as Latin-1. */
export interface Findings {
  /** The restored settings, with the revocations that have been found. */
  settings: StoredSettings;
  /** The names that were given to a database after the restored point, or may have been. */
  readonly created: Set<string>;
  readonly problems: string[];
}

/** The restored point. */
export interface ScanStart {
  /** Whatever another timeline has done at this time or later follows the point. */
  readonly laterMs: number;
  readonly names: readonly string[];
}

/**
 * Reads a timeline to its end for revocations and for the creation of databases, and keeps no pages
 * but those of the settings. Unlike a restore, it continues after a hole in the log: from the next
 * intact snapshot, or else from the next intact piece.
 */
export class TimelineScan {
  readonly #plan: RestorePlan;
  readonly #findings: Findings;
  #laterMs: number;
  #names: Set<string>;
  #settingsPages = new SettingsPages();
  /** Why entries since the last snapshot have gone unread. */
  readonly #holes: string[] = [];
  /** The time of the snapshot or commit that is being read. */
  #timeMs = 0;

  constructor(
    source: Pick<RestorePlan, 'extent' | 'timeline'>,
    { laterMs, names }: ScanStart,
    findings: Findings,
  ) {
    this.#plan = { ...source, epoch: wholeLog, beforeMs: undefined, force: true };
    this.#findings = findings;
    this.#laterMs = laterMs;
    this.#names = new Set(names);
  }

  /** @param restored the state to continue from, if this is the restored timeline */
  async run(restored?: { index: Index; settingsPages: SettingsPages }): Promise<void> {
    const { extent, timeline } = this.#plan;
    let snapshots = await timeline.snapshots();
    let index = restored?.index ?? (0 as Index);
    if (restored !== undefined) {
      // The order of the log decides, whatever the leader's clock has done.
      this.#laterMs = Number.NEGATIVE_INFINITY;
      this.#settingsPages = restored.settingsPages;
    } else {
      const earlier = snapshots.filter(({ timeMs }) => timeMs < this.#laterMs).reverse();
      index = (await this.#loadFirst(earlier)) ?? index;
    }
    const holes = this.#holes;
    for (let next: Index | undefined = index; next !== undefined && holes.length < maxHoles; ) {
      const { failure, reached } = await this.#replayFrom(next);
      this.#collect(holes.length > 0);
      snapshots = snapshots.filter((one) => one.index > reached);
      if (failure === undefined && reached >= extent.index && snapshots.length === 0) break;
      next = await this.#loadFirst(snapshots);
      if (next !== undefined) holes.length = 0;
      else {
        holes.push(failure ?? this.#lacks(reached));
        snapshots = [];
        next = await this.#beforeNextPiece(reached);
      }
    }
    this.#findings.problems.push(...holes.slice(0, 1));
  }

  /** Reads the log after `index`, up to its end, a gap, or the damage that `failure` describes. */
  async #replayFrom(index: Index): Promise<{ reached: Index; failure: string | undefined }> {
    const start = { index, timeMs: 0, chain: undefined };
    const replay = new Replay(this.#databases(), this.#plan, start);
    const failure = await replayUpTo(wholeLog.last, this.#plan, replay, []).then(
      () => undefined,
      // The message of a gap is advice for a restore.
      (error: Error) => (error instanceof GapError ? this.#lacks(replay.index) : error.message),
    );
    return { reached: replay.index, failure };
  }

  #lacks(after: Index): string {
    return `timeline ${numberOf(this.#plan.timeline.name)} lacks the entries after ${after}`;
  }

  /** Returns the index before the first piece that follows the one after `index`. */
  async #beforeNextPiece(index: Index): Promise<Index | undefined> {
    for await (const { first } of this.#plan.timeline.log(index)) {
      if (first > index + 1) return (first - 1) as Index;
    }
    return undefined;
  }

  /** Loads the first of these snapshots that is intact, and returns its index. */
  async #loadFirst(snapshots: readonly SnapshotName[]): Promise<Index | undefined> {
    for (const snapshot of snapshots) {
      const pagesBefore = this.#settingsPages;
      const listed = new Set<string>();
      const open = (name: string): ReplayedDatabase => {
        listed.add(name);
        return this.#open(name);
      };
      this.#settingsPages = new SettingsPages();
      this.#timeMs = snapshot.timeMs;
      const chunks = this.#plan.timeline.readSnapshot(snapshot);
      const loaded = await restoreDatabases(chunks, open, nodeClock).catch(() => undefined);
      if (loaded) this.#names = new Set([...this.#names].filter((name) => listed.has(name)));
      // Even a damaged snapshot may have yielded the settings.
      this.#collect(true);
      if (loaded) return snapshot.index;
      this.#settingsPages = pagesBefore;
    }
    return undefined;
  }

  /**
   * Takes the revocations from the current settings.
   * @param hasSkipped whether entries have gone unread. A drop among them shows only by its
   * revocation, so a name with a new revocation may have passed on
   */
  #collect(hasSkipped: boolean): void {
    const findings = this.#findings;
    const before = findings.settings.get(revocationOwners.database);
    try {
      findings.settings = withRevocationsOf(findings.settings, this.#settingsPages.read());
    } catch (error) {
      // After a hole, the pages need not fit together.
      if (!hasSkipped) throw error;
    }
    if (!hasSkipped || this.#timeMs < this.#laterMs) return;
    for (const [name, second] of findings.settings.get(revocationOwners.database) ?? []) {
      if (second !== before?.get(name) && this.#names.has(name)) findings.created.add(name);
    }
  }

  #databases(): Databases {
    return {
      open: (name) => this.#open(name),
      batch: (apply) => apply(),
      observe: ({ timeMs }, apply) => {
        this.#timeMs = timeMs;
        apply();
      },
      clear() {},
      digests: async () => [],
    };
  }

  #open(name: string): ReplayedDatabase {
    const settings = name === settingsDatabase ? this.#settingsPages : undefined;
    const write = (): void => {
      if (!this.#names.has(name) && this.#timeMs >= this.#laterMs) this.#findings.created.add(name);
      this.#names.add(name);
    };
    const applyRemote = (pages: readonly Page[]): void => {
      if (isDeletion(pages)) this.#names.delete(name);
      else write();
      settings?.apply(pages);
    };
    const applyDelta = (groups: readonly DeltaGroup[]): void => {
      write();
      try {
        settings?.applyDelta(groups);
      } catch (error) {
        // After a hole, a delta may lack its base. The rest of its piece still shows new names.
        if (this.#holes.length === 0) throw error;
      }
    };
    return { applyRemote, applyDelta, applyParts: write, applyPart() {}, dropParts() {} };
  }
}
