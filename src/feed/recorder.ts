import { setImmediate as nextTurn } from 'node:timers/promises';
import { ChangeFinder } from '../changes/change-finder.ts';
import type { Wait } from '../changes/pages.ts';
import type { StoredKeyOf } from '../changes/table-definition.ts';
import { giveWay, STEP_WORK } from '../runtime/slices/time-slice.ts';
import type { Image } from '../vfs/versions/image.ts';
import type { FeedEvent } from './change-json.ts';
import { markOf } from './cursor.ts';
import type { FeedLog } from './feed-log.ts';
import type { FormatChoice } from './format-choice.ts';
import { payloadsOf, type Step } from './payload.ts';
import type { StoredFormat } from './record.ts';

/** The dependencies of `Recorder`. */
export interface RecorderDependencies {
  readonly log: FeedLog;
  readonly storedKeyOf: StoredKeyOf;
  readonly choice: Pick<FormatChoice, 'ask' | 'format'>;
  /** The most bytes of rows that one commit stores for readers into whose filter it renames a table. */
  readonly maxFallbackBytes: number;
  /** Called when the log has grown, and when nothing is left to do. */
  readonly onProgress: () => void;
  /** Called when the changes of the entry `index` cannot be found. The log has a gap there. */
  readonly onFailure: (index: number, error: unknown) => void;
}

/** The entry of a commit. */
export interface EntryTime {
  readonly index: number;
  /** See `Commit.time`. */
  readonly time: number;
}

/**
 * Each commit that waits keeps the pages of its version. When more than `waitingCommits` wait, a new one first pays with `steps` steps of work. So a
 * start, which applies the log as fast as it can, does not leave the feed behind.
 */
const backlog = { waitingCommits: 64, steps: 256 };

type Job = Generator<Step, void>;

/** Turns the commits of one database into records, in their order. The work is done after the clients have their answers, in time slices. */
export class Recorder {
  readonly #deps: RecorderDependencies;
  readonly #finder: ChangeFinder;
  readonly #jobs: Job[] = [];
  /** The version after the last recorded commit. Undefined: the recorder pauses. */
  #base: Image | undefined;
  /** The promise for which the oldest job waits. It never rejects. */
  #awaited: Promise<unknown> | undefined;
  #failure: { readonly error: unknown } | undefined;
  #running: Promise<void> | undefined;
  #isStopped = false;

  constructor(deps: RecorderDependencies) {
    this.#deps = deps;
    this.#finder = new ChangeFinder(deps.storedKeyOf);
  }

  /** The log has all commits of the database that this server has applied. */
  get isCurrent(): boolean {
    return this.#jobs.length === 0 && this.#base !== undefined;
  }

  /** Records the commits behind this version, with which the log ends. The recorder releases each image that it is given. */
  begin(image: Image): void {
    this.#rebase(image);
  }

  /** The same for the version of a snapshot that ends with the entry `index`. Calls `done` when the log ends there. */
  resume(index: number, image: Image, done: () => void): void {
    this.#add(this.#resume(index, image));
    this.#then(done);
  }

  /** @param image the database after the commit */
  record(entry: EntryTime, image: Image): void {
    this.#add(this.#record(entry, image));
    if (this.#jobs.length <= backlog.waitingCommits) return;
    for (let steps = backlog.steps; steps > 0 && this.#mayStep(); steps--) this.#step();
  }

  /** Records a commit that is told by one event. */
  recordEvent(entry: EntryTime, event: FeedEvent): void {
    this.#add(this.#write(entry, () => [event]));
  }

  /** Resolves when the log has reached `index`, which must be the last applied entry. */
  reach(index: number): Promise<void> {
    return new Promise((resolve) => {
      this.#then(() => {
        if (this.#base !== undefined) this.#deps.log.advanceTo(index);
        resolve();
      });
    });
  }

  /** Releases the last image when the earlier commits are recorded, and then calls `done`. No commit may come before the next `resume`. */
  pause(done?: () => void): void {
    this.#then(() => {
      this.#rebase(undefined);
      done?.();
    });
  }

  /** For the end of the server: leaves the rest undone. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  *#resume(index: number, image: Image): Job {
    const { log, onFailure } = this.#deps;
    this.#rebase(image);
    try {
      yield log.resumeAt(index);
    } catch (error) {
      onFailure(index, error);
      log.restartAt(index);
    }
  }

  *#record(entry: EntryTime, image: Image): Job {
    const before = this.#base;
    if (before !== undefined) {
      const changed = image.changedSince(before.version);
      yield* this.#write(entry, (format) =>
        this.#finder.between(
          before,
          image,
          changed,
          format === 1 ? undefined : this.#deps.maxFallbackBytes,
        ),
      );
    }
    this.#rebase(image);
  }

  *#write(
    { index, time }: EntryTime,
    eventsIn: (format: StoredFormat) => Iterable<FeedEvent | Wait>,
  ): Job {
    const { choice, log, onFailure, onProgress } = this.#deps;
    const mark = markOf(index, time);
    // Entries of C leaders have no time.
    const timeMs = time || Date.now();
    try {
      while (choice.format === undefined) yield choice.ask();
      const { format } = choice;
      const payloads = payloadsOf(eventsIn(format), format);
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
          format,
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
    await nextTurn();
    while (this.#jobs.length > 0 && !this.#isStopped) {
      const pause = this.#awaited ?? giveWay(this.#step());
      if (pause !== undefined) await pause;
    }
    this.#running = undefined;
    this.#deps.onProgress();
  }

  #mayStep(): boolean {
    return this.#jobs.length > 0 && this.#awaited === undefined && !this.#isStopped;
  }

  /** Returns the work that was done. */
  #step(): number {
    const job = this.#jobs[0];
    const failure = this.#failure;
    this.#failure = undefined;
    const step = failure === undefined ? job?.next() : job?.throw(failure.error);
    if (step === undefined || step.done === true) {
      this.#jobs.shift();
      return STEP_WORK;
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
