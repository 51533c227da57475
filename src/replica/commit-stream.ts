import type { Index } from '../base/ids.ts';
import type { EntryName } from '../protocol/log.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { Version } from '../vfs/versions/version.ts';
import type { Versions } from './snapshot-marks.ts';

/** A new committed version of a database. */
export interface Commit {
  readonly database: Database;
  /** The index of the log entry that completed the version. */
  readonly index: Index;
  /**
   * When the leader proposed that entry, in milliseconds since the Unix epoch. It is 0 if the entry
   * has no timestamp, as is the case when the leader runs C dqlite.
   */
  readonly time: number;
  /** The committed version. It is only valid during the call, unless the subscriber pins it. */
  readonly version: Version;
}

/**
 * Observes the effects of the log on the databases, in log order, on leaders and followers alike.
 * The callbacks run in the middle of a batch of entries. A subscriber may read and pin versions,
 * but must not throw, run client SQL, or propose.
 */
export interface CommitSubscriber {
  committed?(commit: Commit): void;
  /** Called at the end of each batch of entries. */
  applied?(): void;
  /**
   * Called when a snapshot ending at `entry` has replaced all databases. The commits that it covers
   * are not reported.
   */
  replaced?(entry: EntryName, versions: Versions): void;
  /** Called with the last entry of a term, before the first entry of the next one is applied. */
  termEnded?(last: EntryName): void;
  /**
   * Called when the databases reflect exactly the entries up to `index`, so that their state can be
   * compared across servers. It is only called for indexes that are multiples of `dataFingerprintStep`,
   * so every server is called at the same ones.
   */
  reached?(index: Index): void;
  /**
   * Returns true if the subscriber needs a separate `committed` call for each transaction in the
   * named database. Otherwise a follower may merge consecutive transactions and report them as one
   * commit. By the time this is called, all earlier commits of other databases have been reported.
   */
  needsEachEntry?(name: string): boolean;
  /**
   * Called just before a snapshot or checkpoint at `index` is taken. Once that is complete, a
   * restart will no longer replay the commits up to `index`, so this is a subscriber's last chance
   * to persist what it derived from them. The snapshot waits for the returned promise, which must
   * not reject.
   */
  beforeSnapshot?(index: Index): Promise<void> | undefined;
}

/**
 * Broadcasts the commits of all databases on this server to any number of subscribers, in
 * subscription order.
 */
export class CommitStream {
  /** Replaced rather than mutated, because a subscriber may unsubscribe during a callback. */
  #subscribers: readonly CommitSubscriber[] = [];

  /** Adds a subscriber, and returns a function that unsubscribes it. */
  subscribe(subscriber: CommitSubscriber): () => void {
    this.#subscribers = [...this.#subscribers, subscriber];
    return () => {
      this.#subscribers = this.#subscribers.filter((one) => one !== subscriber);
    };
  }

  committed(commit: Commit): void {
    for (const subscriber of this.#subscribers) subscriber.committed?.(commit);
  }

  applied(): void {
    for (const subscriber of this.#subscribers) subscriber.applied?.();
  }

  replaced(entry: EntryName, versions: Versions): void {
    for (const subscriber of this.#subscribers) subscriber.replaced?.(entry, versions);
  }

  termEnded(last: EntryName): void {
    for (const subscriber of this.#subscribers) subscriber.termEnded?.(last);
  }

  reached(index: Index): void {
    for (const subscriber of this.#subscribers) subscriber.reached?.(index);
  }

  needsEachEntry(name: string): boolean {
    return this.#subscribers.some((subscriber) => subscriber.needsEachEntry?.(name));
  }

  beforeSnapshot(index: Index): Promise<unknown> {
    return Promise.all(this.#subscribers.map((subscriber) => subscriber.beforeSnapshot?.(index)));
  }
}

/** The subscribers' view of the stream. */
export type Commits = Pick<CommitStream, 'subscribe'>;
