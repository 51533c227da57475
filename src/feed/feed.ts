import type { StoredKeyOf } from '../changes/table-definition.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { Commit } from '../replica/commit-stream.ts';
import type { SqlStateMachine } from '../replica/state-machine.ts';
import type { Database } from '../vfs/versions/database.ts';
import { Audience } from './audience.ts';
import { markOf } from './cursor.ts';
import type { FeedLog } from './feed-log.ts';
import type { Batch } from './lines.ts';
import { type EntryTime, Recorder, type RecorderDependencies } from './recorder.ts';

/** The dependencies of `Feed`. */
export interface FeedDependencies extends Omit<RecorderDependencies, 'onProgress'> {
  readonly machine: Pick<SqlStateMachine, 'appliedIndex' | 'close' | 'open'>;
}

/** The feed of one database, from the entry that switches it on to the one that switches it off or drops the database. */
export class Feed {
  readonly log: FeedLog;
  readonly recorder: Recorder;
  readonly storedKeyOf: StoredKeyOf;
  readonly audience = new Audience<Promise<Batch | undefined>>(() => this.log.end);
  /**
   * `stored`: read from the disk, and the databases are not restored yet. `resuming`: the log may have records that a start will find again.
   * `ending`: the feed is off, but commits before that are not recorded yet.
   */
  state: 'stored' | 'resuming' | 'on' | 'ending' | 'ended' = 'stored';
  readonly #machine: FeedDependencies['machine'];

  constructor(deps: FeedDependencies) {
    this.log = deps.log;
    this.storedKeyOf = deps.storedKeyOf;
    this.#machine = deps.machine;
    this.recorder = new Recorder({ ...deps, onProgress: () => this.audience.showSoon() });
  }

  /** The commits of the database are recorded. */
  get isOn(): boolean {
    return this.state === 'on' || this.state === 'resuming';
  }

  /** No record will come any more. */
  get hasEnded(): boolean {
    return this.state === 'ended' || this.state === 'stored';
  }

  /** Begins a feed without records: this entry has switched it on. */
  switchOn({ index, time }: EntryTime, database: Database): void {
    this.state = 'on';
    this.log.floor = index;
    this.log.skipTo(index, markOf(index, time));
    this.recorder.begin(database.pinCommitted());
  }

  /** Goes on behind a snapshot that ends with the entry `index`. */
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

  /** Ends the feed with the drop of its database. */
  recordDrop(commit: Commit): void {
    const { name } = commit.database;
    this.log.wasDropped = true;
    this.recorder.recordEvent(commit, { op: 'drop', type: 'database', name: textOfName(name) });
    // The catalog removes the empty database when it is closed, and the recorder has released its last version by then.
    const replica = this.#machine.open(name);
    this.end(() => this.#machine.close(replica));
  }

  /** @param done called when the commits so far are recorded */
  end(done?: () => void): void {
    this.state = 'ending';
    this.recorder.pause(() => {
      this.state = 'ended';
      done?.();
    });
  }

  /** Moves the end of the log over entries of other databases. Must not be called while the state machine applies entries. */
  advance(): void {
    if (this.recorder.isCurrent) this.log.advanceTo(this.#machine.appliedIndex);
  }
}
