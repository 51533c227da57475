import type { Index } from '../base/ids.ts';
import type { EntryName } from '../protocol/log.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { Version } from '../vfs/versions/version.ts';

/** A new committed version of a database. */
export interface Commit {
  readonly database: Database;
  /** The entry of the log that has completed the version. */
  readonly index: Index;
  /** When the leader proposed that entry, in milliseconds since 1970. 0: the entry has no time, as those of C leaders. */
  readonly time: number;
  /** The committed version during the call. Pin it to read it later. */
  readonly version: Version;
}

/**
 * Hears what the log does to the databases, in the order of the log, on leaders and followers alike. The calls come in the middle of a
 * batch of entries: a subscriber may read and pin versions, but must not throw, run the SQL of clients, or propose.
 */
export interface CommitSubscriber {
  committed?(commit: Commit): void;
  /** A snapshot that ends with `entry` has replaced all databases. The commits before it are not heard. */
  replaced?(entry: EntryName): void;
  /** The databases are as they are on every server after the entry `index`, which is a multiple of `fingerprintStep`. */
  reached?(index: Index): void;
  /**
   * Whether each entry of the database with this name has to be a commit of its own. Otherwise a follower makes one commit of entries that
   * follow each other. Asked when all earlier commits of other databases are heard.
   */
  needsEachEntry?(name: string): boolean;
  /**
   * A snapshot or checkpoint of the entry `index` begins, and no start will repeat the commits up to it. The snapshot waits for the result,
   * which must not reject.
   */
  beforeSnapshot?(index: Index): Promise<void> | undefined;
}

/** The commits of all databases of this server, for any number of subscribers. They hear in the order in which they have subscribed. */
export class CommitStream {
  /** Replaced, not changed: a subscriber may leave during a call. */
  #subscribers: readonly CommitSubscriber[] = [];

  /** Returns the function that ends the subscription. */
  subscribe(subscriber: CommitSubscriber): () => void {
    this.#subscribers = [...this.#subscribers, subscriber];
    return () => {
      this.#subscribers = this.#subscribers.filter((one) => one !== subscriber);
    };
  }

  committed(commit: Commit): void {
    for (const subscriber of this.#subscribers) subscriber.committed?.(commit);
  }

  replaced(entry: EntryName): void {
    for (const subscriber of this.#subscribers) subscriber.replaced?.(entry);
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

/** The side of the stream that subscribers see. */
export type Commits = Pick<CommitStream, 'subscribe'>;
