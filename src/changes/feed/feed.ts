import type { Restable } from '../../base/rest-queue.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { Commit } from '../../replica/commit-stream.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { SchemaQueries } from '../diff/table-definition.ts';
import { Audience } from './audience.ts';
import { markOf } from './cursor.ts';
import type { FeedLog } from './feed-log.ts';
import type { Batch } from './lines.ts';
import { type EntryTime, Recorder, type RecorderDependencies } from './recorder.ts';

export interface FeedDependencies extends Omit<RecorderDependencies, 'onProgress'> {
  readonly machine: Pick<SqlStateMachine, 'appliedIndex' | 'close' | 'open'>;
}

/**
 * The feed of one database, from the log entry that enables it to the one that disables it or drops
 * the database.
 */
export class Feed implements Restable {
  readonly log: FeedLog;
  readonly recorder: Recorder;
  readonly schemaQueries: SchemaQueries;
  readonly audience = new Audience<Promise<Batch | undefined>>(() => this.log.end);
  /**
   * The feed's lifecycle state. Besides `on` and `ended`, it can be:
   * - `stored`: the feed was loaded from disk, but the server has not restored its databases yet.
   * - `resuming`: `log` may still hold records that replaying the Raft log will regenerate.
   * - `ending`: the feed was disabled, but earlier commits are still being recorded.
   */
  state: 'stored' | 'resuming' | 'on' | 'ending' | 'ended' = 'stored';
  readonly #machine: FeedDependencies['machine'];

  constructor(deps: FeedDependencies) {
    this.log = deps.log;
    this.schemaQueries = deps.schemaQueries;
    this.#machine = deps.machine;
    this.recorder = new Recorder({ ...deps, onProgress: () => this.audience.publishSoon() });
  }

  /** Whether the database's commits are being recorded. */
  get isOn(): boolean {
    return this.state === 'on' || this.state === 'resuming';
  }

  /** Whether the feed will receive no more records. */
  get hasEnded(): boolean {
    return this.state === 'ended' || this.state === 'stored';
  }

  /** Whether the feed needs no maintenance until its next commit or expiry. */
  get isSettled(): boolean {
    const { audience, log, recorder, state } = this;
    const isIdle = state === 'on' ? recorder.isCurrent : this.hasEnded && audience.size === 0;
    const isFlushed = log.segments.every((segment) => segment.isFlushed);
    // Only a reader fills the gaps of a feed that has ended.
    return isIdle && isFlushed && (this.hasEnded || log.gapAfter(log.floor) === undefined);
  }

  rest(): boolean {
    this.recorder.rest();
    return true;
  }

  /** Starts an empty feed at the entry that enabled it. */
  switchOn({ index, time }: EntryTime, database: Database): void {
    this.state = 'on';
    this.log.floor = index;
    this.log.skipTo(index, markOf(index, time));
    this.recorder.begin(database.pinCommitted());
  }

  /** Resumes recording after a snapshot whose last entry is `index`. */
  resume(index: number, database: Database): void {
    this.state = 'resuming';
    this.log.wasDropped = false;
    this.recorder.resume(index, database.pinCommitted(), () => {
      if (this.state === 'resuming') this.state = 'on';
    });
  }

  record(commit: Commit): void {
    this.recorder.record(commit, commit.database.pinCommitted());
  }

  /** Records that the database was dropped, and ends the feed. */
  recordDrop(commit: Commit): void {
    const { name } = commit.database;
    this.log.wasDropped = true;
    this.recorder.recordEvent(commit, { op: 'drop', type: 'database', name: textOfName(name) });
    // Keep the database open until all its earlier commits have been recorded, because closing an
    // empty database removes it from the catalog.
    const replica = this.#machine.open(name);
    this.end(() => this.#machine.close(replica));
  }

  /**
   * Ends the feed.
   * @param done called once all earlier commits have been recorded
   */
  end(done?: () => void): void {
    this.state = 'ending';
    this.recorder.pause(() => {
      this.state = 'ended';
      done?.();
    });
  }

  /**
   * Advances the end of the feed past log entries that belong to other databases. Must not be
   * called while the state machine is applying entries.
   */
  advance(): void {
    if (this.recorder.isCurrent) this.log.advanceTo(this.#machine.appliedIndex);
  }
}
