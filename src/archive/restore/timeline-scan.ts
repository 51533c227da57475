import type { Clock } from '../../base/clock.ts';
import type { Index } from '../../base/ids.ts';
import { restoreDatabases } from '../../replica/snapshot-reader.ts';
import { isDeletion } from '../../vfs/page-one.ts';
import { numberOf, type SnapshotName } from '../format/names.ts';
import { type Databases, Replay, type ReplayedCommit, type ReplayedDatabase } from './replay.ts';
import { GapError, replayUpTo } from './restore.ts';
import { type RestorePlan, wholeLog } from './restore-plan.ts';

/**
 * A scan gives up after this many holes that no snapshot follows, as with a wrong key, unless its
 * observer judges the failures.
 */
const maxHoles = 100;

/** An entry of the archived log. */
export interface LogPosition {
  readonly timeline: number;
  readonly index: Index;
}

/** A commit with which a lifetime begins or ends. After a hole, the first sign that it has. */
export interface Boundary extends LogPosition {
  readonly kind: 'created' | 'dropped';
  readonly timeMs: number;
}

/** Returns what a commit does to the lifetime of its database, which `existed` before it or not. */
export function boundaryKindOf(
  { isDrop }: Pick<ReplayedCommit, 'isDrop'>,
  existed: boolean,
): Boundary['kind'] | undefined {
  if (existed) return isDrop ? 'dropped' : undefined;
  return isDrop ? undefined : 'created';
}

const discard = (): void => {};

/** A database whose pages are neither decompressed nor stored. */
export const discardedDatabase: ReplayedDatabase = {
  applyRemote: discard,
  applyDelta: discard,
  applyPart: discard,
  applyParts: discard,
  dropParts: discard,
};

/** Names are decoded as Latin-1. */
export interface ScanObserver {
  onBoundary(name: string, boundary: Boundary): void;
  /** Called with the error of an object, before it counts as a hole. It may throw instead. */
  onFailure?(error: Error): Promise<void>;
  /** If set, the scan may miss the boundaries of all other names. */
  readonly only?: string;
  /** The one database whose pages are wanted. */
  readonly kept?: {
    readonly name: string;
    readonly database: ReplayedDatabase;
    /** Called when the scan has read the log up to a snapshot, a hole or the end. */
    afterLog(): void;
    /** Must call `load`, which replaces the pages, and fails by returning false. */
    aroundSnapshot(load: () => Promise<boolean>): Promise<boolean>;
  };
}

/** Reads a timeline to find where databases are created and dropped. */
export class TimelineScan {
  /** The last entry that has been read or skipped. */
  index: Index;
  /** The time of the snapshot or commit that is being read. */
  timeMs = 0;
  /** The databases that exist. */
  readonly names: Set<string>;
  /** Why entries since the last loaded snapshot have gone unread. */
  readonly holes: string[] = [];
  readonly #plan: RestorePlan;
  readonly #observer: ScanObserver;
  readonly #clock: Clock;
  #replay: Replay | undefined;

  constructor(
    source: Pick<RestorePlan, 'extent' | 'timeline'>,
    start: { readonly index: Index; readonly names: readonly string[] },
    observer: ScanObserver,
    clock: Clock,
  ) {
    this.#plan = { ...source, epoch: wholeLog, beforeMs: undefined, force: true };
    this.index = start.index;
    this.names = new Set(start.names);
    this.#observer = observer;
    this.#clock = clock;
  }

  /**
   * Reads the log up to entry `last`, its end, or a call of `stop`.
   * @throws Failure at a gap or a damaged piece
   */
  async readLog(last: Index): Promise<void> {
    const { kept, only } = this.#observer;
    const databases: Databases = {
      only: only ?? kept?.name ?? '',
      observesAll: only === undefined,
      open: (name) => (name === kept?.name ? kept.database : discardedDatabase),
      batch: (apply) => apply(),
      observe: (commit, apply) => {
        this.timeMs = commit.timeMs;
        this.#see(commit.name, commit.isDrop, commit.index);
        apply();
      },
      clear: discard,
      digests: async () => [],
    };
    const start = { index: this.index, timeMs: 0, chain: undefined };
    const replay = new Replay(databases, this.#plan, start);
    this.#replay = replay;
    await replayUpTo(last, this.#plan, replay, []).finally(() => {
      this.index = replay.index;
    });
  }

  /** Ends `readLog` at the current commit. */
  stop(): void {
    if (this.#replay !== undefined) this.#replay.isAtTarget = true;
  }

  /**
   * Reads the rest of the timeline. Unlike a restore, this continues after a hole with the next
   * intact piece, and learns from the next intact snapshot what it has missed.
   */
  async readToEnd(): Promise<void> {
    for (const snapshot of await this.#plan.timeline.snapshots()) {
      if (snapshot.index <= this.index) continue;
      await this.#readAcrossHoles(snapshot.index);
      if (this.holes.length > 0) await this.load(snapshot);
    }
    await this.#readAcrossHoles(wholeLog.last);
  }

  /** Continues from a snapshot. Returns false if it is damaged. */
  async load(snapshot: SnapshotName): Promise<boolean> {
    const { kept } = this.#observer;
    const existing = new Set<string>();
    const see = (name: string): void => {
      existing.add(name);
      this.#see(name, false, snapshot.index);
    };
    const open = (name: string): Pick<ReplayedDatabase, 'applyRemote'> => ({
      applyRemote: (pages) => {
        if (!isDeletion(pages)) see(name);
        if (name === kept?.name) kept.database.applyRemote(pages);
      },
    });
    const selection = { wants: (name: string) => name === kept?.name, onSkipped: see };
    const load = async (): Promise<boolean> => {
      const chunks = this.#plan.timeline.readSnapshot(snapshot, selection);
      try {
        await restoreDatabases(chunks, open, this.#clock);
      } catch (error) {
        await this.#observer.onFailure?.(error as Error);
        return false;
      }
      for (const name of this.names) if (!existing.has(name)) this.#see(name, true, snapshot.index);
      this.index = snapshot.index;
      this.holes.length = 0;
      return true;
    };
    this.timeMs = snapshot.timeMs;
    return kept?.aroundSnapshot(load) ?? load();
  }

  async #readAcrossHoles(last: Index): Promise<void> {
    const { extent, timeline } = this.#plan;
    const isFinal = last === wholeLog.last;
    while (this.holes.length < maxHoles || this.#observer.onFailure !== undefined) {
      const failure = await this.readLog(last).catch((error: Error) => error);
      if (this.holes.length === 0 || isFinal) this.#observer.kept?.afterLog();
      if (failure === undefined && this.index >= (isFinal ? extent.index : last)) return;
      if (failure === undefined || failure instanceof GapError) {
        // The message of a gap is advice for a restore.
        this.holes.push(
          `timeline ${numberOf(timeline.name)} lacks the entries after ${this.index}`,
        );
      } else {
        await this.#observer.onFailure?.(failure);
        this.holes.push(failure.message);
      }
      const next = await this.#beforeNextPiece();
      if (next >= last) return;
      this.index = next;
    }
  }

  /** Returns the index before the first piece that follows the one with the next entry. */
  async #beforeNextPiece(): Promise<Index> {
    for await (const { first } of this.#plan.timeline.log(this.index)) {
      if (first > this.index + 1) return (first - 1) as Index;
    }
    return wholeLog.last;
  }

  #see(name: string, isDrop: boolean, index: Index): void {
    const kind = boundaryKindOf({ isDrop }, this.names.has(name));
    if (kind === undefined) return;
    if (isDrop) this.names.delete(name);
    else this.names.add(name);
    const timeline = numberOf(this.#plan.timeline.name);
    this.#observer.onBoundary(name, { kind, timeline, index, timeMs: this.timeMs });
  }
}
