import type { Index } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { RestQueue } from '../../base/rest-queue.ts';
import { rateLimited } from '../../observe/warnings.ts';
import { settingsDatabase } from '../../protocol/database-settings.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { EntryName } from '../../protocol/log.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import type { Commit, CommitSubscriber } from '../../replica/commit-stream.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import { stepWork, yieldIfSliceExpired } from '../../runtime/slices/time-slice.ts';
import type { SchemaQueries } from '../diff/table-definition.ts';
import { Backfill, type BackfillDependencies } from './backfill.ts';
import { historyOf } from './cursor.ts';
import { Expiry, maxFallbackBytes, type Retention, segmentLimits } from './expiry.ts';
import { Feed } from './feed.ts';
import { FeedDirectory, type OpenFeed } from './feed-directory.ts';
import { FeedLog, type SegmentLimits } from './feed-log.ts';
import { noPiece, type Piece, pieceOf } from './pieces.ts';

export interface FeedsDependencies extends Pick<BackfillDependencies, 'dial' | 'others'> {
  /** The data directory. */
  readonly directory: string;
  readonly retention: Retention;
  readonly machine: SqlStateMachine;
  readonly schemaQueries: SchemaQueries;
  /** Returns the cluster name, or undefined if the cluster is unnamed. */
  readonly cluster: () => Promise<string | undefined>;
  readonly restQueue: RestQueue;
  readonly logger: Logger;
}

/**
 * The interval between maintenance runs, which flush new records, expire old ones and check for
 * gaps.
 */
const upkeepMs = 500;

/**
 * The feeds of all databases on this server. Each server records them independently, from the
 * commits that it applies.
 */
export class Feeds implements CommitSubscriber {
  readonly backfill: Backfill;
  readonly #deps: FeedsDependencies;
  readonly #directory: FeedDirectory;
  readonly #feeds = new Map<string, Feed>();
  /** The feeds that maintenance visits. Whatever changes a feed must add it. */
  readonly #unsettled = new Set<Feed>();
  readonly #expiry: Expiry;
  readonly #limits: SegmentLimits;
  #hasFileFailed = false;
  #restores = 0;
  #maintenance: Promise<void> | undefined;
  #cluster: string | undefined;
  #upkeep: NodeJS.Timeout | undefined;

  /** Loads the stored feeds and subscribes to commits. Call this before Raft loads its log. */
  static async open(deps: FeedsDependencies): Promise<Feeds> {
    const onFailure = rateLimited((path: string, err: unknown) =>
      deps.logger.warn({ err, path }, 'cannot read or write a change feed file'),
    );
    const directory = new FeedDirectory(deps.directory, (path, error) => {
      feeds.#hasFileFailed = true;
      onFailure(path, error);
    });
    const feeds: Feeds = new Feeds(deps, directory);
    for (const stored of await directory.load()) {
      feeds.#add(stored);
      const pause = yieldIfSliceExpired(stepWork);
      if (pause !== undefined) await pause;
    }
    deps.machine.commits.subscribe(feeds);
    deps.machine.listen({ followingEnded: () => feeds.#pause() });
    return feeds;
  }

  private constructor(deps: FeedsDependencies, directory: FeedDirectory) {
    this.#deps = deps;
    this.#directory = directory;
    this.#expiry = new Expiry(deps.retention);
    this.#limits = segmentLimits(deps.retention);
    this.backfill = new Backfill({
      dial: deps.dial,
      others: deps.others,
      directory: this.#directory,
      historyOf: (database) => this.historyOf(database),
      onFilled: () => void this.#save(),
    });
  }

  /** Returns the feed of a database, even if the feed has ended. */
  of(database: string): Feed | undefined {
    return this.#feeds.get(database);
  }

  /**
   * Returns the hash that identifies this database and cluster in cursors. See `historyOf` in
   * cursor.ts.
   */
  async historyOf(database: string): Promise<string> {
    this.#cluster ??= await this.#deps.cluster();
    return historyOf(this.#cluster, database);
  }

  /** Serves a backfill request from another server that has a gap in its feed. */
  async piece(question: RequestOf<'changes'>): Promise<Piece> {
    const { filename, history, index } = question;
    if (filename === '') return noPiece('upgraded');
    if (this.#deps.machine.appliedIndex < index) return noPiece('behind');
    // The two servers disagree on the hash of the cluster and database names. This may be
    // temporary, because a new member can receive its snapshot before it learns the cluster name,
    // so tell the requester to retry rather than give up on the range.
    if (history !== (await this.historyOf(filename))) return noPiece('behind');
    const feed = this.#feeds.get(filename);
    return feed === undefined ? noPiece('lacking') : pieceOf(feed, question);
  }

  needsEachEntry(name: string): boolean {
    const { replicas, settings } = this.#deps.machine;
    // The feed of a new database must begin at the same entry on every server.
    const mayBegin = replicas.get(name)?.replicated !== true && settings.defaults.changes;
    return mayBegin || this.#feeds.get(name)?.isOn === true;
  }

  committed(commit: Commit): void {
    const { replicas, settings } = this.#deps.machine;
    const { name } = commit.database;
    const feed = this.#feeds.get(name);
    if (feed !== undefined) this.#unsettled.add(feed);
    if (name === settingsDatabase)
      for (const one of settings.databasesWithChanged('changes')) this.#switch(one, commit);
    else if (feed?.isOn !== true) this.#switch(name, commit);
    else if (replicas.get(name)?.replicated === true) feed.record(commit);
    else feed.recordDrop(commit);
  }

  replaced({ index }: EntryName): void {
    this.#restores++;
    const { replicas, settings } = this.#deps.machine;
    for (const [name, feed] of this.#feeds) {
      this.#unsettled.add(feed);
      if (feed.isOn && !settings.of(name).changes) feed.end();
    }
    for (const name of settings.databasesWith('changes')) {
      const database = replicas.get(name)?.database;
      if (database === undefined || !settings.of(name).changes) continue;
      const known = this.#feeds.get(name);
      const continues = known !== undefined && (known.isOn || known.state === 'stored');
      (continues ? known : this.#addEmpty(name)).resume(index, database);
    }
  }

  async beforeSnapshot(index: Index): Promise<void> {
    await Promise.all(
      Array.from(this.#feeds.values(), ({ recorder }) => recorder.catchUpTo(index)),
    );
    await this.#save();
  }

  /**
   * Deletes the feeds that were turned off or whose databases were dropped, without waiting for them
   * to expire. Returns a database whose feed has to stay for now, because it is being read or written.
   */
  async removeEnded(): Promise<string | undefined> {
    const { replicas } = this.#deps.machine;
    let busy: string | undefined;
    for (const [name, feed] of this.#feeds) {
      // A snapshot from the leader can drop a database without ending its feed.
      const isOrphan = replicas.get(name)?.replicated !== true && feed.log.oldest !== undefined;
      if (feed.isOn && isOrphan) this.#end(feed);
      if (feed.isOn) continue;
      if (feed.hasEnded && feed.audience.size === 0) this.#forget(feed);
      else busy = name;
    }
    await this.#directory.settled();
    await this.#save();
    return busy;
  }

  /** Lists the feeds that have records up to entry `index`, and when the last of those expires. */
  withHistoryUpTo(index: number): { readonly database: string; readonly untilMs: number }[] {
    const { retention } = this.#deps;
    // A segment expires as a whole, and may still grow.
    const keptMs = segmentLimits(retention).spanMs + retention.keepMs;
    return [...this.#feeds].flatMap(([database, { log }]) => {
      const last = log.segments.findLast(({ from, length }) => length > 0 && from < index);
      return last === undefined ? [] : { database, untilMs: last.lastTimeMs + keptMs };
    });
  }

  /** Resolves once all file writes have finished. Call this after Raft has stopped. */
  async stop(): Promise<void> {
    clearInterval(this.#upkeep);
    await this.#maintenance;
    await this.backfill.stop();
    for (const { recorder } of this.#feeds.values()) await recorder.stop();
    await this.#save();
  }

  /** Enables or disables a database's feed if this commit changed the setting. */
  #switch(name: string, commit: Commit): void {
    const { replicas, settings } = this.#deps.machine;
    const feed = this.#feeds.get(name);
    if (settings.of(name).changes === (feed?.isOn === true)) return;
    const database = replicas.get(name)?.database;
    if (feed?.isOn === true) this.#end(feed);
    else if (database !== undefined) this.#addEmpty(name).switchOn(commit, database);
  }

  #end(feed: Feed): void {
    this.#unsettled.add(feed);
    feed.end();
  }

  /**
   * Pauses recording while a snapshot is restored. The recorders would otherwise keep each
   * database's old pages in memory alongside the new ones.
   */
  #pause(): void {
    if (!this.#deps.machine.restoring) return;
    for (const { recorder } of this.#feeds.values()) recorder.pause();
  }

  /**
   * Creates an empty feed. It replaces any earlier feed of the database, whose cursors become
   * invalid.
   */
  #addEmpty(database: string): Feed {
    const earlier = this.#feeds.get(database);
    if (earlier !== undefined) this.#forget(earlier);
    return this.#add({ database, floor: 0, wasDropped: false, segments: [] });
  }

  #add(stored: OpenFeed): Feed {
    const { logger, machine, retention, schemaQueries } = this.#deps;
    const database = textOfName(stored.database);
    const feed = new Feed({
      log: new FeedLog(this.#directory, this.#limits, stored),
      machine,
      schemaQueries,
      maxFallbackBytes: maxFallbackBytes(retention),
      onFailure: rateLimited((index: number, err: unknown) =>
        logger.error({ err, database, index }, 'cannot compute the changes of a commit'),
      ),
    });
    this.#feeds.set(stored.database, feed);
    this.#unsettled.add(feed);
    this.#upkeep ??= setInterval(() => {
      this.#maintenance ??= this.#runMaintenance().finally(() => {
        this.#maintenance = undefined;
      });
    }, upkeepMs).unref();
    return feed;
  }

  async #runMaintenance(): Promise<void> {
    // A failed file leaves a gap, also in a feed that was only being read.
    const feeds = [...(this.#hasFileFailed ? this.#feeds : this.#unsettled).values()];
    this.#hasFileFailed = false;
    const restores = this.#restores;
    for (const feed of feeds) {
      if (!feed.log.isRemoved) this.#visit(feed);
      const pause = yieldIfSliceExpired(4 * stepWork);
      if (pause !== undefined) await pause;
    }
    // A feed that has begun to resume since its visit must not expire.
    if (!this.#knowsFeeds() || restores !== this.#restores) return;
    for (const { database } of this.#expiry.run(Date.now()))
      this.#visit(this.#feeds.get(database) as Feed);
    const recording = feeds.filter(({ log, state }) => state === 'on' && !log.isRemoved);
    this.backfill.fillAll(recording.map(({ log }) => log));
  }

  /** Until the databases have been restored, we cannot tell which feeds are enabled. */
  #knowsFeeds(): boolean {
    const { follows, leadingTerm } = this.#deps.machine;
    return follows || leadingTerm !== undefined;
  }

  #visit(feed: Feed): void {
    const { log } = feed;
    this.#unsettled.add(feed);
    for (const segment of log.segments) segment.write();
    if (feed.state === 'resuming') this.#expiry.delete(log);
    else this.#expiry.update(log);
    if (!this.#knowsFeeds()) return;
    if (this.#isObsolete(feed)) this.#forget(feed);
    else if (feed.isSettled) {
      this.#unsettled.delete(feed);
      this.#deps.restQueue.use(feed);
    }
  }

  /**
   * Returns true if a feed can be deleted. The feed of a dropped database is kept until it expires,
   * so that a returning reader learns of the drop.
   */
  #isObsolete({ audience, hasEnded, log }: Feed): boolean {
    if (!hasEnded || audience.size > 0) return false;
    const exists = this.#deps.machine.replicas.get(log.database)?.replicated === true;
    return !log.wasDropped || exists || log.oldest === undefined;
  }

  #forget(feed: Feed): void {
    const { log } = feed;
    this.#unsettled.delete(feed);
    this.#expiry.delete(log);
    this.#feeds.delete(log.database);
    void log.remove();
  }

  #save(): Promise<void> {
    return this.#directory.save(() => Array.from(this.#feeds.values(), ({ log }) => log));
  }
}
