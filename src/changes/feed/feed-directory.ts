import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { SerialQueue } from '../../base/serial-queue.ts';
import { inSlices, stepWork, type Work } from '../../runtime/slices/time-slice.ts';
import { changesDirectoryName } from '../../storage/directory/file-names.ts';
import { createDirectory } from '../../storage/disk/create-directory.ts';
import { NodeDisk } from '../../storage/disk/node-disk.ts';
import {
  encodeFeeds,
  indexName,
  readIndex,
  type StoredFeed,
  writeIndex,
} from './directory-index.ts';
import { DamagedFeedError } from './record.ts';
import { Segment, type SegmentDirectory, type SegmentState } from './segment.ts';

/** A feed whose segments are open. */
export interface OpenFeed extends StoredFeed {
  readonly segments: readonly Segment[];
}

/**
 * The maximum number of feed files written concurrently. Thousands of feeds must not exhaust the
 * file descriptors or the Node.js thread pool.
 */
const queueCount = 3;

/**
 * The directory that holds a server's feeds (see directory-index.ts). It does not exist until a
 * database has had a feed.
 */
export class FeedDirectory implements SegmentDirectory {
  readonly onFailure: SegmentDirectory['onFailure'];
  readonly #directory: string;
  readonly #path: string;
  readonly #queues = Array.from({ length: queueCount }, () => new SerialQueue());
  #lastFile = 0;
  #hasFeeds = false;
  readonly #saves = new SerialQueue();

  /** @param directory the data directory */
  constructor(directory: string, onFailure: SegmentDirectory['onFailure']) {
    this.#directory = directory;
    this.#path = join(directory, changesDirectoryName);
    this.onFailure = onFailure;
  }

  pathOf(file: number): string {
    return join(this.#path, String(file));
  }

  create(): Promise<void> {
    return createDirectory(this.#path, 0o700);
  }

  inOrder(file: number, work: () => Promise<void>): Promise<void> {
    return (this.#queues[file % queueCount] as SerialQueue).run(work);
  }

  /** Resolves once the file operations that have been queued so far are complete. */
  async settled(): Promise<void> {
    await Promise.all(this.#queues.map((queue) => queue.idle()));
  }

  /**
   * Creates an empty segment that covers the log indexes after `from`, up to and including `to`.
   */
  newSegment({ from, mark, to }: Pick<SegmentState, 'from' | 'mark' | 'to'>): Segment {
    const empty = { bytes: 0, lastIndex: from, lastMark: mark, lastTimeMs: 0 };
    return new Segment(this, { file: ++this.#lastFile, from, to, mark, ...empty });
  }

  /**
   * Reads the index and deletes the files that it does not reference. Segments with missing or
   * truncated files are skipped.
   */
  async load(): Promise<OpenFeed[]> {
    const stored = await readIndex(this.#path).catch((error: unknown) => {
      if (!(error instanceof DamagedFeedError)) throw error;
      this.onFailure(join(this.#path, indexName), error);
      return undefined;
    });
    const unused = new Set(await readdir(this.#path).catch(() => []));
    const feeds: OpenFeed[] = [];
    for (const feed of stored?.feeds ?? []) {
      const segments: Segment[] = [];
      for (const state of feed.segments) {
        this.#lastFile = Math.max(this.#lastFile, state.file);
        if (!(await this.#hasFileOf(state))) continue;
        segments.push(new Segment(this, state));
        if (state.bytes > 0) unused.delete(String(state.file));
      }
      feeds.push({ ...feed, segments });
    }
    if (stored !== undefined) unused.delete(indexName);
    for (const name of unused) await rm(join(this.#path, name), { recursive: true, force: true });
    this.#hasFeeds = feeds.length > 0;
    return feeds;
  }

  /**
   * Waits for earlier saves, and then makes the current state of the feeds durable. Never rejects,
   * but reports errors to `onFailure`.
   */
  save(feeds: () => readonly OpenFeed[]): Promise<void> {
    return this.#saves
      .run(() => this.#saveNow(feeds()))
      .catch((error: unknown) => this.onFailure(join(this.#path, indexName), error));
  }

  async #saveNow(feeds: readonly OpenFeed[]): Promise<void> {
    if (feeds.length === 0 && !this.#hasFeeds) return;
    const syncing = await inSlices(startSyncs(feeds));
    for (const { synced } of syncing) await synced;
    const encoded = await inSlices(encodeFeeds(withoutLost(syncing)));
    await this.create();
    await writeIndex(this.#path, encoded);
    if (!this.#hasFeeds) await new NodeDisk().syncDirectory(this.#directory);
    this.#hasFeeds = feeds.length > 0;
  }

  /**
   * Checks that a segment's file is complete. A missing file is not an error, since it may have
   * expired after the index was written.
   */
  async #hasFileOf({ bytes, file }: SegmentState): Promise<boolean> {
    if (bytes === 0) return true;
    const found = await stat(this.pathOf(file)).catch(() => undefined);
    if (found === undefined) return false;
    if (found.size >= bytes) return true;
    this.onFailure(this.pathOf(file), new DamagedFeedError('the file ends too early'));
    return false;
  }
}

/** A feed as it was when its fsyncs began. */
interface SyncingFeed {
  readonly stored: StoredFeed;
  /** The segments whose states `stored` holds, in the same order. */
  readonly segments: readonly Segment[];
  readonly synced: Promise<unknown>;
}

/**
 * Captures each feed just before its fsyncs start. Segments keep growing, and index.json must not
 * refer to bytes that the fsyncs did not cover. Feeds are independent of each other, so they may
 * be captured at different times.
 */
function* startSyncs(feeds: readonly OpenFeed[]): Work<SyncingFeed[]> {
  const syncing: SyncingFeed[] = [];
  for (const feed of feeds) {
    const { database, floor, wasDropped } = feed;
    const segments = [...feed.segments];
    const stored = { database, floor, wasDropped, segments: segments.map(({ state }) => state) };
    const synced = Promise.all(segments.map((segment) => segment.sync()));
    syncing.push({ stored, segments, synced });
    yield stepWork * (1 + segments.length);
  }
  return syncing;
}

/** Leaves out the segments that have expired or failed since they were captured. */
function* withoutLost(syncing: readonly SyncingFeed[]): Generator<StoredFeed> {
  for (const { segments, stored } of syncing) {
    yield { ...stored, segments: stored.segments.filter((_, at) => !segments[at]?.isRemoved) };
  }
}
