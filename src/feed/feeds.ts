import type { Index } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import type { StoredKeyOf } from '../changes/table-definition.ts';
import { seldom } from '../operations/observe/warnings.ts';
import { settingsDatabase } from '../protocol/database-settings.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { EntryName } from '../protocol/log.ts';
import type { RequestOf } from '../protocol/requests.ts';
import type { Commit, CommitSubscriber } from '../replica/commit-stream.ts';
import type { SqlStateMachine } from '../replica/state-machine.ts';
import { Backfill, type BackfillDependencies } from './backfill.ts';
import { historyOf } from './cursor.ts';
import { expire, maxFallbackBytes, type Retention, segmentLimits } from './expiry.ts';
import { Feed } from './feed.ts';
import { FeedLog } from './feed-log.ts';
import { FeedFolder, type OpenFeed } from './folder.ts';
import { FormatChoice } from './format-choice.ts';
import { noPiece, type Piece, pieceOf, requestFormats } from './pieces.ts';

/** The dependencies of `Feeds`. */
export interface FeedsDependencies extends Pick<BackfillDependencies, 'dial' | 'others'> {
  /** The data directory. */
  readonly directory: string;
  readonly retention: Retention;
  readonly machine: SqlStateMachine;
  readonly storedKeyOf: StoredKeyOf;
  /** The name of the cluster. Undefined: it has none. */
  readonly cluster: () => Promise<string | undefined>;
  readonly logger: Logger;
}

/** How often records are written, old ones are removed, and gaps are looked for. */
const upkeepMs = 500;

/** The feeds of all databases of this server. Each server records them by itself, from the commits that it applies. */
export class Feeds implements CommitSubscriber {
  readonly backfill: Backfill;
  readonly choice: FormatChoice;
  readonly #deps: FeedsDependencies;
  readonly #folder: FeedFolder;
  readonly #feeds = new Map<string, Feed>();
  #cluster: string | undefined;
  #upkeep: NodeJS.Timeout | undefined;

  /** Reads the stored feeds, and subscribes to the commits. Call this before Raft loads its log. */
  static async open(deps: FeedsDependencies): Promise<Feeds> {
    const onFailure = seldom((path: string, err: unknown) =>
      deps.logger.warn({ err, path }, 'a file of the change feed has failed'),
    );
    const folder = new FeedFolder(deps.directory, onFailure);
    const storedFeeds = await folder.load();
    const feeds = new Feeds(deps, folder);
    for (const stored of storedFeeds) feeds.#add(stored);
    deps.machine.commits.subscribe(feeds);
    deps.machine.listen({ followingEnded: () => feeds.#pause() });
    return feeds;
  }

  private constructor(deps: FeedsDependencies, folder: FeedFolder) {
    this.#deps = deps;
    this.#folder = folder;
    const onUpgrade = (): void => {
      folder.format = 2;
      void this.#save();
    };
    this.choice = new FormatChoice(
      { dial: deps.dial, others: deps.others, onUpgrade },
      folder.format,
    );
    this.backfill = new Backfill({
      dial: deps.dial,
      others: deps.others,
      folder: this.#folder,
      historyOf: (database) => this.historyOf(database),
      onFormat2: () => this.choice.upgrade(),
      onFilled: () => void this.#save(),
    });
  }

  /** The feed of the database with this name, also one that has ended. */
  of(database: string): Feed | undefined {
    return this.#feeds.get(database);
  }

  /** See `historyOf`. */
  async historyOf(database: string): Promise<string> {
    this.#cluster ??= await this.#deps.cluster();
    return historyOf(this.#cluster, database);
  }

  /** Answers another server that lacks a range. */
  async piece(question: RequestOf<'changes'>): Promise<Piece> {
    const { filename, format, history, index } = question;
    const isUpgraded = this.choice.format === 2;
    if (filename === '') return noPiece(isUpgraded ? 'upgraded' : 'ready');
    // A member that has gone back to release 0.2.0 could not read the records.
    if (isUpgraded && format === requestFormats[1]) return noPiece('lacking');
    if (this.#deps.machine.appliedIndex < index) return noPiece('behind');
    // A new member may get its snapshot before it learns the name of the cluster. It must not give up the range for that.
    if (history !== (await this.historyOf(filename))) return noPiece('behind');
    const feed = this.#feeds.get(filename);
    return feed === undefined ? noPiece('lacking') : pieceOf(feed, question);
  }

  needsEachEntry(name: string): boolean {
    return this.#feeds.get(name)?.isOn === true;
  }

  committed(commit: Commit): void {
    const { replicas } = this.#deps.machine;
    const { name } = commit.database;
    const feed = this.#feeds.get(name);
    if (name === settingsDatabase) for (const one of replicas.keys()) this.#switch(one, commit);
    else if (feed?.isOn !== true) this.#switch(name, commit);
    else if (replicas.get(name)?.replicated === true) feed.record(commit);
    else feed.recordDrop(commit);
  }

  replaced({ index }: EntryName): void {
    const { replicas, settings } = this.#deps.machine;
    for (const [name, feed] of this.#feeds) {
      if (feed.isOn && !settings.of(name).changes) feed.end();
    }
    for (const [name, { database }] of replicas) {
      if (!settings.of(name).changes) continue;
      const known = this.#feeds.get(name);
      const goesOn = known !== undefined && (known.isOn || known.state === 'stored');
      (goesOn ? known : this.#addEmpty(name)).resume(index, database);
    }
  }

  async beforeSnapshot(index: Index): Promise<void> {
    await Promise.all(Array.from(this.#feeds.values(), ({ recorder }) => recorder.reach(index)));
    await this.#save();
  }

  /** Call this after Raft has stopped. Resolves when no file is written any more. */
  async stop(): Promise<void> {
    clearInterval(this.#upkeep);
    await Promise.all([this.backfill.stop(), this.choice.settled()]);
    for (const { recorder } of this.#feeds.values()) await recorder.stop();
    await this.#save();
  }

  /** Switches the feed of a database on or off, if this commit has changed the setting. */
  #switch(name: string, commit: Commit): void {
    const { replicas, settings } = this.#deps.machine;
    const feed = this.#feeds.get(name);
    if (settings.of(name).changes === (feed?.isOn === true)) return;
    const database = replicas.get(name)?.database;
    if (feed?.isOn === true) feed.end();
    else if (database !== undefined) this.#addEmpty(name).switchOn(commit, database);
  }

  /** A restore would otherwise keep the old pages of each database beside the new ones. */
  #pause(): void {
    if (!this.#deps.machine.restoring) return;
    for (const { recorder } of this.#feeds.values()) recorder.pause();
  }

  /** Takes the place of an earlier feed: no cursor leads from that one to this one. */
  #addEmpty(database: string): Feed {
    void this.#feeds.get(database)?.log.remove();
    return this.#add({ database, floor: 0, wasDropped: false, segments: [] });
  }

  #add(stored: OpenFeed): Feed {
    const { logger, machine, retention, storedKeyOf } = this.#deps;
    const database = textOfName(stored.database);
    const feed = new Feed({
      log: new FeedLog(this.#folder, segmentLimits(retention), stored),
      machine,
      storedKeyOf,
      choice: this.choice,
      maxFallbackBytes: maxFallbackBytes(retention),
      onFailure: seldom((index: number, err: unknown) =>
        logger.error({ err, database, index }, 'the changes of a commit cannot be found'),
      ),
    });
    this.#feeds.set(stored.database, feed);
    this.#upkeep ??= setInterval(() => this.#keepUp(), upkeepMs).unref();
    return feed;
  }

  #keepUp(): void {
    const { machine, retention } = this.#deps;
    const feeds = [...this.#feeds.values()];
    for (const { log } of feeds) for (const segment of log.segments) segment.write();
    // Before the databases are restored, nobody knows which feeds are on.
    if (!machine.follows && machine.leadingTerm === undefined) return;
    if (feeds.some(({ isOn }) => isOn)) this.choice.keepAsking();
    const logs = feeds.filter(({ state }) => state !== 'resuming').map(({ log }) => log);
    expire(logs, retention, Date.now());
    for (const feed of feeds) if (this.#isObsolete(feed)) this.#forget(feed);
    this.backfill.fillAll(feeds.filter(({ state }) => state === 'on').map(({ log }) => log));
  }

  /** The feed of a dropped database stays until it expires, so that a reader who comes back hears of the drop. */
  #isObsolete({ audience, hasEnded, log }: Feed): boolean {
    if (!hasEnded || audience.size > 0) return false;
    const exists = this.#deps.machine.replicas.get(log.database)?.replicated === true;
    return !log.wasDropped || exists || log.oldest === undefined;
  }

  #forget({ log }: Feed): void {
    this.#feeds.delete(log.database);
    void log.remove();
  }

  #save(): Promise<void> {
    return this.#folder.save(() => Array.from(this.#feeds.values(), ({ log }) => log));
  }
}
