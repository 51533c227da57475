import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Archive } from '../archive/format/archive.ts';
import type { ArchiveLocation } from '../archive/format/archive-location.ts';
import { findArchive, findArchives, howToArchive } from '../archive/format/find-archive.ts';
import { holderOf } from '../archive/format/holder.ts';
import { numberOf, textOf } from '../archive/format/names.ts';
import { Undecryptable } from '../archive/format/packing.ts';
import type { Timeline } from '../archive/format/timeline.ts';
import { renewalMs } from '../archive/lease/writer-lease.ts';
import {
  DatabaseFile,
  type DatabaseFiles,
  withDatabaseFiles,
} from '../archive/restore/database-files.ts';
import { type Databases, Replay, type ReplayedCommit } from '../archive/restore/replay.ts';
import { GapError, replayUpTo, restoreFromIntact } from '../archive/restore/restore.ts';
import { planRestore, type RestorePlan } from '../archive/restore/restore-plan.ts';
import { RestoreSpace } from '../archive/restore/restore-space.ts';
import { type Boundary, boundaryKindOf } from '../archive/restore/timeline-scan.ts';
import { assert } from '../base/assert.ts';
import { Failure, UsageError } from '../base/errors.ts';
import type { Index } from '../base/ids.ts';
import { DamagedDatabaseError } from '../changes/diff/pages.ts';
import { isInternalName } from '../protocol/internal-files.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { nodeClock } from '../runtime/process/node-clock.ts';
import { freeSpaceOf } from '../storage/disk/free-space.ts';
import { type CommitId, type CommitRange, textOfId } from './commit-id.ts';
import { DropGuard } from './drop-guard.ts';
import type { Followed } from './later-commits.ts';
import { PageJournal, type Versions } from './page-journal.ts';
import { RowFile } from './row-file.ts';

/** The cache is smaller than a restore's, so that a large commit takes no extra memory. */
const cacheBytes = 8 * 1024 ** 2;
/** How long a listing waits for the latest writes. Covers the default --backup-interval. */
const catchUpMs = 1500;
const pollMs = 250;
/** A healthy writer records how complete the archive is more often than this. */
const maxLagMs = 2 * renewalMs;

/** A commit in the archive. It can hold several transactions. */
export interface Commit extends CommitId, ReplayedCommit {
  /** Set if the commit begins or ends the lifetime of a database of this name. */
  readonly boundary: Boundary['kind'] | undefined;
}

/** The net effect of consecutive commits. */
export interface RangeEffect extends Versions {
  readonly first: Commit;
  readonly count: number;
  /** The earlier commits with the timestamp of `first`, which a restore to that time lacks too. */
  readonly simultaneous: CommitRange | undefined;
  /** The number of transactions in the commits, or undefined if one of them does not say. */
  readonly transactionCount: number | undefined;
  /** The first commit that is known to hold several transactions. */
  readonly shared: Commit | undefined;
  readonly file: RowFile;
  /**
   * Passes the later commits to the visitor, up to this index of the live cluster's log, which
   * invalidates the range's `Versions`. Returns undefined if the timeline will never get there.
   */
  follow(index: Index | undefined): Promise<Followed | undefined>;
}

/** Called with each commit from the start of a range. The versions are valid until the next. */
export type CommitVisitor = (versions: Versions, id: string, file: RowFile) => void;

/** Selects a database in an archive. */
export interface CommitSource {
  readonly location: ArchiveLocation;
  readonly cluster: string | undefined;
  readonly database: string;
  /** Called with the size of each object that is read. */
  readonly onRead: (sizeBytes: number) => void;
  /** Called if a listing may be incomplete. */
  readonly warn: (problem: string) => void;
}

/** The temporary files of a replay, which are created on demand. */
interface Workspace {
  readonly files: DatabaseFiles;
  readonly databases: Databases;
  journal(of: 'commit' | 'range'): PageJournal;
  rows(): RowFile;
}

/** An observer must call `apply`, which applies the commit to the database. */
type Observer = (commit: Commit, apply: () => void, workspace: Workspace) => void;

/** Reads the commits of one database, by replaying the archive into a temporary file. */
export class ArchivedCommits {
  readonly #archive: Archive;
  readonly #source: CommitSource;

  /** @throws UsageError if there is no such archive */
  static async open(source: CommitSource): Promise<ArchivedCommits> {
    const { cluster, database, location } = source;
    if ((await findArchives(location)).length === 0) {
      throw new UsageError(`there is no archive in ${location.to}. ${howToArchive}`);
    }
    if (isInternalName(database)) throw noDatabase(database);
    return new ArchivedCommits(await findArchive(location, cluster), source);
  }

  private constructor(archive: Archive, source: CommitSource) {
    this.#archive = archive;
    this.#source = source;
  }

  /** The name of the archive's cluster. */
  get cluster(): string {
    return this.#archive.cluster;
  }

  /** Returns the guard for writing into the live database what it held before a range. */
  guardOf({ first, timeline }: CommitRange): DropGuard {
    const { database, onRead } = this.#source;
    const after = { timeline, index: (first - 1) as Index };
    return new DropGuard({ archive: this.#archive, database, after, onRead });
  }

  /**
   * Visits the commits of a period in all timelines, oldest first. Both ends are inclusive.
   * @param visitorOf returns the visitor for one timeline. `Versions` are valid during the visit
   */
  async scan(
    sinceMs: number,
    untilMs: number,
    visitorOf: () => (commit: Commit, versions: Versions) => void,
  ): Promise<void> {
    await this.#catchUp(Math.min(untilMs, Date.now()));
    const timelines = await this.#archive.timelines();
    let newest = { index: 0, timeMs: 0 };
    /** Whether the database exists, or undefined until a timeline has been read. */
    let exists: boolean | undefined;
    for (const number of new Set(timelines.map(({ name }) => numberOf(name)))) {
      const plan = await planRestore(this.#archive, { timeline: number }, nodeClock);
      const span = await this.#spanOf(plan.timeline, sinceMs, untilMs);
      if (span === undefined) continue;
      const visit = visitorOf();
      // A timeline can begin with entries that the previous one holds too.
      const listed = newest;
      const observe: Observer = (commit, apply, { journal }) => {
        const { index, timeMs } = commit;
        const isListed = index <= listed.index && timeMs <= listed.timeMs;
        if (isListed || timeMs < sinceMs || timeMs > untilMs) {
          // The visitor may cache a version, so the journal has to number every one.
          if (newest !== listed) journal('commit').begin();
          return apply();
        }
        journal('commit').begin();
        apply();
        newest = commit;
        visit(commit, journal('commit').versions(commit));
      };
      try {
        const found = await this.#replay(plan, span, observe, async ({ files }) =>
          files.existing.has(nameOfText(this.#source.database)),
        );
        exists ||= found;
      } catch (error) {
        // A gap or a new key is a reason to start a new timeline, whose commits can still be read.
        const isSkippable = error instanceof GapError || error instanceof Undecryptable;
        if (!isSkippable || plan.timeline.name === timelines.at(-1)?.name) throw error;
        const problem = error instanceof GapError ? 'has a gap' : 'needs another key';
        this.#source.warn(`timeline ${number} ${problem}, so some commits are not listed`);
      }
    }
    if (exists !== false || newest.index > 0) return;
    const { database } = this.#source;
    if ((await this.#archive.erasedLifetimes(nameOfText(database))).length === 0)
      throw noDatabase(database);
    throw new UsageError(`the database "${database}" has been erased from the archive`);
  }

  /**
   * Calls `use` with the net effect of a range, which is valid until `use` settles.
   * @throws UsageError unless both ends of the range are commits of this database
   */
  async withRange<T>(
    range: CommitRange,
    use: (effect: RangeEffect) => Promise<T>,
    visit?: CommitVisitor,
  ): Promise<T> {
    const { timeline } = range;
    const plan = await planRestore(this.#archive, { timeline }, nodeClock);
    const missing = (index: Index): UsageError =>
      new UsageError(
        `the archive has no commit ${textOfId({ timeline, index })} of the database "${this.#source.database}": \`dqlited history\` lists the commits`,
      );
    let first: Commit | undefined;
    let [count, lastIndex] = [0, 0 as Index];
    /** The first commit with the latest timestamp. */
    let oldest: Commit | undefined;
    let simultaneous: CommitRange | undefined;
    let shared: Commit | undefined;
    let transactions = 0;
    const observe: Observer = (commit, apply, { journal, rows }) => {
      if (commit.timeMs !== oldest?.timeMs) oldest = commit;
      if (commit.index === range.first) {
        first = commit;
        if (oldest !== commit) simultaneous = { timeline, first: oldest.index, last: lastIndex };
        journal('range').begin();
      }
      lastIndex = commit.index;
      if (first === undefined) return apply();
      count++;
      transactions += commit.transactionCount ?? Number.NaN;
      if ((commit.transactionCount ?? 1) > 1) shared ??= commit;
      if (visit !== undefined) journal('commit').begin();
      apply();
      visit?.(journal('commit').versions(commit), textOfId(commit), rows());
    };
    const span = { after: (range.first - 1) as Index, last: range.last };
    return this.#replay(plan, span, observe, ({ databases, journal, rows }) => {
      if (first === undefined) throw missing(range.first);
      if (lastIndex !== range.last) throw missing(range.last);
      const replay = new Replay(databases, plan, { index: lastIndex, timeMs: 0, chain: undefined });
      const follow: RangeEffect['follow'] = (index) => {
        journal('range').pause();
        return this.#follow(plan, replay, index);
      };
      const commits = {
        first,
        count,
        simultaneous,
        shared,
        transactionCount: transactions || undefined,
      };
      const versions = journal('range').versions(count === 1 ? first : undefined);
      return use({ ...versions, ...commits, file: rows(), follow });
    }).catch((error: unknown) => {
      throw error instanceof GapError && error.isAtStart ? missing(range.first) : error;
    });
  }

  async #follow(
    plan: RestorePlan,
    replay: Replay,
    index: Index | undefined,
  ): Promise<Followed | undefined> {
    const isLive =
      index !== undefined && (await this.#archive.newestTimeline()).name === plan.timeline.name;
    try {
      const hasAll = await replayUpTo(isLive ? index : plan.epoch.last, plan, replay, []);
      if (!isLive) return undefined;
      const holder = hasAll ? undefined : await holderOf(this.#archive);
      return { index: replay.index, renewal: holder?.renewal };
    } catch (error) {
      if (error instanceof GapError || (await plan.timeline.isDamage(error))) return undefined;
      throw error;
    }
  }

  /** Gives the writes before `timeMs` a moment to reach the archive, and warns if it lags. */
  async #catchUp(timeMs: number): Promise<void> {
    const newest = await this.#archive.newestTimeline();
    while ((await newest.end()).timeMs <= timeMs) {
      if (Date.now() < timeMs + catchUpMs) {
        await pause(pollMs);
        continue;
      }
      const { completeMs = 0, idleUntilMs = 0 } = (await holderOf(this.#archive)) ?? {};
      if (completeMs === 0 || timeMs <= Math.max(completeMs + maxLagMs, idleUntilMs)) return;
      return this.#source.warn(`the archive may lack the commits after ${textOf(completeMs)}`);
    }
  }

  /** Returns the part of a timeline that covers a period, or undefined if there is none. */
  async #spanOf(timeline: Timeline, sinceMs: number, untilMs: number): Promise<Span | undefined> {
    const snapshots = await timeline.snapshots();
    let start = snapshots.findLast(({ timeMs }) => timeMs < sinceMs);
    if (start === undefined && !(await timeline.hasFirstEntry())) [start] = snapshots;
    if (start !== undefined && start.timeMs > untilMs) return undefined;
    const after = start?.index ?? (0 as Index);
    let last: Index | undefined;
    // A piece is named after the time of its last commit, which bounds the next piece from below.
    let previousMs = start?.timeMs ?? 0;
    for await (const piece of timeline.log((after + 1) as Index)) {
      if (previousMs <= untilMs && piece.timeMs >= sinceMs) last = piece.last;
      previousMs = piece.timeMs;
    }
    return last === undefined ? undefined : { after, last };
  }

  async #replay<T>(
    plan: RestorePlan,
    { after, last }: Span,
    observe: Observer,
    use: (workspace: Workspace) => Promise<T>,
  ): Promise<T> {
    const only = nameOfText(this.#source.database);
    const timeline = numberOf(plan.timeline.name);
    const advice = 'name another directory in TMPDIR';
    const space = new RestoreSpace(tmpdir(), advice, (path) => freeSpaceOf(path)?.freeBytes);
    plan.timeline.onRead = ({ length }) => this.#source.onRead(length);
    const work = async (files: DatabaseFiles): Promise<T> => {
      let file: DatabaseFile | undefined;
      let rows: RowFile | undefined;
      const journals: Record<string, PageJournal> = {};
      const open = (): DatabaseFile => {
        const opened = files.open(only);
        assert(opened instanceof DatabaseFile, 'the selected database is stored');
        file = opened;
        return file;
      };
      const databases: Databases = {
        only,
        space,
        open: (name) => files.open(name),
        batch: (apply) => files.batch(apply),
        clear: () => files.clear(),
        digests: () => files.digests(),
        observe: (commit, apply) => {
          if (commit.name !== only) return apply();
          const boundary = boundaryKindOf(commit, open().pageCount > 0);
          // All that is left of an erased database is its drop.
          if (commit.isDrop && boundary === undefined) return apply();
          observe({ ...commit, timeline, boundary }, apply, workspace);
        },
      };
      const workspace: Workspace = {
        files,
        databases,
        journal: (of) => (journals[of] ??= new PageJournal(open(), of)),
        rows: () => (rows ??= new RowFile(`${open().path}-rows`)),
      };
      try {
        const epoch = { first: plan.epoch.first, last };
        await restoreFromIntact({ ...plan, epoch, replaysAfter: after }, databases, nodeClock);
        // A piece that was read ahead can still arrive, when the command has moved on.
        plan.timeline.onRead = undefined;
        file?.keepOpen();
        return await use(workspace);
      } finally {
        for (const opened of [file, rows, ...Object.values(journals)]) opened?.close();
      }
    };
    const options = { only, space, cacheBytes };
    return withDatabaseFiles(join(tmpdir(), '.replaying-'), work, options).catch((error) => {
      if (!(error instanceof DamagedDatabaseError)) throw space.explain(error);
      throw new Failure(`a commit cannot be read, because ${error.message}`);
    });
  }
}

/** The log entries after `after`, up to and including `last`. */
interface Span {
  readonly after: Index;
  readonly last: Index;
}

function noDatabase(database: string): UsageError {
  return new UsageError(`the archive has no database "${database}" in that period`);
}
