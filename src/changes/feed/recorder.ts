import { stepWork, yieldIfSliceExpired } from '../../runtime/slices/time-slice.ts';
import type { Image } from '../../vfs/versions/image.ts';
import { ChangeFinder } from '../diff/change-finder.ts';
import type { Wait } from '../diff/pages.ts';
import type { SchemaQueries } from '../diff/table-definition.ts';
import type { FeedEvent } from './change-json.ts';
import { markOf } from './cursor.ts';
import type { FeedLog } from './feed-log.ts';
import { payloadsOf, type Step } from './payload.ts';
import { recordersTurn } from './recorders-turn.ts';

export interface RecorderDependencies {
  readonly log: FeedLog;
  readonly schemaQueries: SchemaQueries;
  /**
   * The per-commit size limit for the table contents that are stored when a table is renamed.
   * Readers that subscribe only to the new name need these rows.
   */
  readonly maxFallbackBytes: number;
  /** Called when records have been appended to the feed, and when the recorder becomes idle. */
  readonly onProgress: () => void;
  /**
   * Called if the changes of log entry `index` cannot be computed, which leaves a gap in the feed.
   */
  readonly onFailure: (index: number, error: unknown) => void;
}

/** The index and timestamp of a commit's log entry. */
export interface EntryTime {
  readonly index: number;
  /** See `Commit.time`. */
  readonly time: number;
}

/**
 * Backpressure settings for the queue of commits that are waiting to be recorded. Each queued
 * commit keeps a version of the database's pages in memory. Once more than `waitingCommits` are
 * queued, each new commit synchronously runs up to `steps` steps of the queued work. This lets the
 * feed keep up on startup, when the Raft log is replayed at full speed.
 */
const backlog = { waitingCommits: 64, steps: 256 };

/** A larger database keeps its cache through a rest, since rebuilding reads all its interior pages. */
const maxRebuiltPages = 1024;

type Job = Generator<Step, void>;

/**
 * Converts the commits of one database to records, in order. The work runs in time slices, after
 * clients have received their responses. Each server builds its own copy of the feed this way, by
 * comparing the pages before and after each commit.
 */
export class Recorder {
  readonly #deps: RecorderDependencies;
  #finder: ChangeFinder | undefined;
  #jobs: Job[] = [];
  /**
   * The version of the database as of the last recorded commit, with which the next commit is
   * compared. Undefined while the recorder is paused.
   */
  #base: Image | undefined;
  /** The promise that the oldest job is waiting for. It never rejects. */
  #awaited: Promise<unknown> | undefined;
  #failure: { readonly error: unknown } | undefined;
  #running: Promise<void> | undefined;
  #isStopped = false;

  constructor(deps: RecorderDependencies) {
    this.#deps = deps;
  }

  /** Whether the feed contains every commit to this database that the server has applied. */
  get isCurrent(): boolean {
    return this.#jobs.length === 0 && this.#base !== undefined;
  }

  /**
   * Starts recording the commits that follow `image`, which must be the state of the database at
   * the current end of the feed. The recorder takes ownership of every image passed to it.
   */
  begin(image: Image): void {
    this.#rebase(image);
  }

  /**
   * Like `begin`, but starts from a snapshot whose last entry is `index`. Calls `done` when the
   * feed has been positioned at that index.
   */
  resume(index: number, image: Image, done: () => void): void {
    this.#add(this.#resume(index, image, done));
  }

  /** @param image the database after the commit */
  record(entry: EntryTime, image: Image): void {
    this.#add(this.#record(entry, image));
    if (this.#jobs.length <= backlog.waitingCommits) return;
    for (let steps = backlog.steps; steps > 0 && this.#mayStep(); steps--) this.#step();
  }

  /** Records a commit that consists only of `event`. */
  recordEvent(entry: EntryTime, event: FeedEvent): void {
    this.#add(this.#write(entry, [event]));
  }

  /**
   * Brings the feed up to `index`, which must be the last applied log entry. Returns a promise if
   * commits have to be recorded first.
   */
  catchUpTo(index: number): Promise<void> | undefined {
    if (this.#jobs.length === 0) {
      if (this.#base !== undefined) this.#deps.log.advanceTo(index);
      this.#deps.onProgress();
      return undefined;
    }
    return new Promise((resolve) => {
      this.#then(() => {
        if (this.#base !== undefined) this.#deps.log.advanceTo(index);
        resolve();
      });
    });
  }

  /**
   * Finishes recording the queued commits, releases the last image, and calls `done`. No commit may
   * be recorded until the next `resume`.
   */
  pause(done?: () => void): void {
    // A restore pauses all recorders in one turn, and most have nothing to finish.
    if (done === undefined && this.#jobs.length === 0) this.#rebase(undefined);
    else {
      this.#then(() => {
        this.#rebase(undefined);
        done?.();
      });
    }
  }

  /** Drops the cache that speeds up the next comparison. The position in the feed stays. */
  rest(): void {
    if (this.#jobs.length > 0) return;
    this.#jobs = [];
    if ((this.#base?.pageCount ?? 0) <= maxRebuiltPages) this.#finder = undefined;
  }

  /** Stops the recorder for shutdown, abandoning any queued work. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  *#resume(index: number, image: Image, done: () => void): Job {
    const { log, onFailure } = this.#deps;
    this.#rebase(image);
    try {
      yield log.resumeAt(index);
    } catch (error) {
      onFailure(index, error);
      log.restartAt(index);
    }
    done();
  }

  *#record(entry: EntryTime, image: Image): Job {
    const before = this.#base;
    if (before !== undefined) {
      const changed = image.changedSince(before.version);
      const { maxFallbackBytes, schemaQueries } = this.#deps;
      this.#finder ??= new ChangeFinder(schemaQueries);
      yield* this.#write(entry, this.#finder.between(before, image, changed, maxFallbackBytes));
    }
    this.#rebase(image);
  }

  *#write({ index, time }: EntryTime, events: Iterable<FeedEvent | Wait>): Job {
    const { log, onFailure, onProgress } = this.#deps;
    const mark = markOf(index, time);
    // Fall back to the local time, because entries proposed by a C dqlite leader have no timestamp.
    const timeMs = time || Date.now();
    try {
      const payloads = payloadsOf(events);
      for (let isFirst = true, isLast = false; !isLast; ) {
        const { done = false, value } = payloads.next();
        if (!(value instanceof Uint8Array)) {
          yield value;
          continue;
        }
        isLast = done;
        const written = log.append({
          index,
          timeMs,
          mark,
          isFirst,
          isLast,
          format: 2,
          payload: value,
        });
        isFirst = false;
        if (written !== undefined) yield written;
      }
    } catch (error) {
      onFailure(index, error);
      log.skipTo(index, mark);
    }
    onProgress();
  }

  #rebase(image: Image | undefined): void {
    this.#base?.release();
    this.#base = image;
  }

  #then(action: () => void): void {
    this.#add(
      (function* (): Job {
        yield 0;
        action();
      })(),
    );
  }

  #add(job: Job): void {
    this.#jobs.push(job);
    this.#running ??= this.#run();
  }

  async #run(): Promise<void> {
    await recordersTurn();
    while (this.#jobs.length > 0 && !this.#isStopped) {
      const pause = this.#awaited ?? yieldIfSliceExpired(this.#step());
      if (pause !== undefined) await pause;
    }
    this.#running = undefined;
    this.#deps.onProgress();
  }

  #mayStep(): boolean {
    return this.#jobs.length > 0 && this.#awaited === undefined && !this.#isStopped;
  }

  /** Runs one step of the oldest job, and returns the amount of work done. */
  #step(): number {
    const job = this.#jobs[0];
    const failure = this.#failure;
    this.#failure = undefined;
    const step = failure === undefined ? job?.next() : job?.throw(failure.error);
    if (step === undefined || step.done === true) {
      this.#jobs.shift();
      return stepWork;
    }
    if (typeof step.value === 'number') return step.value;
    this.#awaited = step.value
      .catch((error: unknown) => {
        this.#failure = { error };
      })
      .finally(() => {
        this.#awaited = undefined;
      });
    return 0;
  }
}
