import { setTimeout as sleep } from 'node:timers/promises';
import { yieldIfSliceExpired } from '../../runtime/slices/time-slice.ts';
import type { Image } from '../../vfs/versions/image.ts';
import { contentOf } from '../diff/change-finder.ts';
import type { Backfill } from './backfill.ts';
import type { Cursor } from './cursor.ts';
import type { Feed } from './feed.ts';
import { positionIn } from './feed-log.ts';
import { type Batch, batchOf, type LineFormat, type Lines, lineOf } from './lines.ts';
import { payloadsOf, type Shortfall } from './payload.ts';
import { decodeRecords } from './record.ts';
import type { Segment } from './segment.ts';

/** Thrown when a reader's stream cannot continue. */
export class FeedEnd extends Error {
  override readonly name = 'FeedEnd';
  /**
   * Why the stream ended. `foreign` means that the cursor comes from another database, another
   * cluster or a diverged log. `unavailable` means that this server lacks some of the requested
   * commits, and a server that may have them is not responding.
   */
  readonly reason: 'expired' | 'foreign' | 'unavailable' | 'off' | 'dropped' | Shortfall;

  constructor(reason: FeedEnd['reason']) {
    super(reason);
    this.reason = reason;
  }
}

export interface FeedReaderDependencies {
  readonly feed: Feed;
  readonly backfill: Pick<Backfill, 'step'>;
  readonly format: LineFormat;
  /** Returns the warnings to send with the first line. */
  readonly warnings: () => Promise<readonly string[]>;
  /** Sends lines, and resolves when the client is ready for more. */
  readonly send: (lines: Lines) => Promise<void>;
  /** Called before each heartbeat. Throws if this server may be partitioned from its cluster. */
  readonly checkServer: () => void;
  readonly signal: AbortSignal;
}

/** The existing contents of the database, which are sent to a new reader before any changes. */
export interface InitialRows {
  /** The database as of the reader's cursor. */
  readonly image: Image;
  readonly withSchema: boolean;
}

/**
 * A reader that has been idle for this long is sent a heartbeat, which is a line without changes.
 */
const heartbeatMs = 2000;
/**
 * The interval at which a reader checks its timers. It is also the longest that the first line is
 * delayed if the feed has not caught up with the reader's cursor.
 */
const tickMs = 500;
/** How long a reader waits for a server that may be able to fill a gap. */
const gapWaitMs = 3000;

/**
 * Streams the feed to one client, starting at a cursor. It holds one batch of lines at a time, and
 * reads the next only after the client has accepted it.
 */
export class FeedReader {
  readonly #deps: FeedReaderDependencies;
  #cursor: Cursor;
  /**
   * The position of the first record after the cursor. Undefined until the feed has been recorded
   * up to the cursor.
   */
  #position: { readonly segment: Segment; offset: number } | undefined;
  /**
   * Whether the client has received the first lines of a transaction, but not yet the last line,
   * which carries the cursor.
   */
  #isMidTransaction = false;
  #sentAt = performance.now();
  #warnings: readonly string[] = [];
  #isWoken = false;
  #resume: (() => void) | undefined;

  constructor(deps: FeedReaderDependencies, cursor: Cursor) {
    this.#deps = deps;
    this.#cursor = cursor;
  }

  /**
   * Sends lines until the signal aborts. Releases `initial.image`.
   * @throws FeedEnd
   */
  async run(initial: InitialRows | undefined): Promise<void> {
    const { feed, signal } = this.#deps;
    const wake = (): void => {
      this.#isWoken = true;
      this.#resume?.();
    };
    const leave = feed.audience.join(wake);
    const ticks = setInterval(wake, tickMs).unref();
    signal.addEventListener('abort', wake);
    try {
      this.#warnings = await this.#deps.warnings();
      while (!(await this.#seek()) && this.#silentMs() < tickMs) await this.#untilWoken();
      await this.#refuseUntyped();
      if (initial === undefined) await this.#sendHeartbeat();
      else await this.#sendRows(initial);
      initial?.image.release();
      for (;;) {
        const hasMore = await this.#advance();
        if (this.#silentMs() >= heartbeatMs) await this.#sendHeartbeat();
        if (!hasMore) await this.#untilWoken();
        signal.throwIfAborted();
      }
    } finally {
      initial?.image.release();
      signal.removeEventListener('abort', wake);
      clearInterval(ticks);
      leave();
    }
  }

  #silentMs(): number {
    return performance.now() - this.#sentAt;
  }

  /**
   * Throws if the reader wants typed values but the next record is in format 1, which lacks types.
   * This is checked before the first line is sent, while the error can still be reported as an HTTP
   * status.
   */
  async #refuseUntyped(): Promise<void> {
    const position = this.#deps.format.values === 'typed' ? this.#position : undefined;
    const records = await position?.segment.read(position.offset, decodeRecords);
    if (records?.[0]?.format === 1) throw new FeedEnd('untyped');
  }

  /** Sends the next batch or moves to the next segment. Returns false if there is nothing to do. */
  async #advance(): Promise<boolean> {
    const { feed } = this.#deps;
    const position = this.#position;
    if (position === undefined || position.segment.isRemoved) return this.#seek();
    const { segment } = position;
    if (position.offset < segment.bytes) {
      if (this.#cursor.index >= feed.audience.publishedIndex) return false;
      const batch = await this.#read(segment, position.offset);
      if (batch === undefined) return true;
      if (batch.recordBytes === 0) {
        if (batch.shortfall !== undefined) throw new FeedEnd(batch.shortfall);
        return false;
      }
      position.offset += batch.recordBytes;
      this.#cursor = batch.cursor ?? this.#cursor;
      this.#isMidTransaction = batch.isUnfinished;
      await (batch.count > 0 ? this.#send(batch) : yieldIfSliceExpired(batch.recordBytes));
      return true;
    }
    feed.advance();
    if (segment.to > this.#cursor.index) this.#cursor = { ...this.#cursor, index: segment.to };
    if (!feed.log.endsWith(segment)) return this.#seek();
    if (feed.hasEnded) throw this.#end();
    return false;
  }

  #read(segment: Segment, offset: number): Promise<Batch | undefined> {
    const { feed, format } = this.#deps;
    const { publishedIndex: shownIndex } = feed.audience;
    const { history } = this.#cursor;
    return feed.audience.share(`${segment.file} ${offset} ${format.key}`, () =>
      segment.read(offset, (bytes) => {
        const shown = decodeRecords(bytes).filter(({ index }) => index <= shownIndex);
        return batchOf(format, history, shown);
      }),
    );
  }

  /**
   * Finds the cursor's position in the stored feed, first filling any gaps after the cursor from
   * other servers. Returns false if the feed has not been recorded up to the cursor yet.
   */
  async #seek(): Promise<boolean> {
    const { feed } = this.#deps;
    const { log } = feed;
    const { index, mark } = this.#cursor;
    this.#position = undefined;
    for (;;) {
      feed.advance();
      if (feed.state === 'resuming') return false;
      if (log.isRemoved || (feed.hasEnded && index >= log.end)) throw this.#end();
      if (index < log.floor) throw new FeedEnd('expired');
      // Fail if the client has received part of a transaction, because seeking would send that part
      // again.
      if (this.#isMidTransaction) throw new FeedEnd('unavailable');
      if (index > log.end) return false;
      if (log.gapAfter(index) !== undefined) {
        await this.#shrinkGap();
        continue;
      }
      const segment = log.segments.findLast(({ from }) => from <= index);
      if (segment === undefined) throw new FeedEnd('expired');
      const position = await positionIn(segment, index);
      if (position === undefined) continue;
      if (mark !== 0 && position.mark !== 0 && mark !== position.mark) throw new FeedEnd('foreign');
      this.#cursor = { ...this.#cursor, mark: position.mark || mark };
      this.#position = { segment, offset: position.offset };
      return true;
    }
  }

  async #shrinkGap(): Promise<void> {
    const { backfill, feed, signal } = this.#deps;
    const deadline = performance.now() + gapWaitMs;
    while (!(await backfill.step(feed.log))) {
      if (performance.now() > deadline) throw new FeedEnd('unavailable');
      await sleep(tickMs, undefined, { signal });
    }
    signal.throwIfAborted();
  }

  #end(): FeedEnd {
    const { log } = this.#deps.feed;
    if (log.isRemoved) return new FeedEnd('expired');
    return new FeedEnd(log.wasDropped ? 'dropped' : 'off');
  }

  async #sendRows({ image, withSchema }: InitialRows): Promise<void> {
    const { feed, format, signal } = this.#deps;
    const content = contentOf(image, feed.schemaQueries, format.isWanted);
    const payloads = payloadsOf(withSchema ? content : withoutSchema(content));
    for (let step = payloads.next(); ; step = payloads.next()) {
      if (step.done === true) return this.#sendLine(this.#cursor, step.value);
      const { value } = step;
      let pause: Promise<unknown> | undefined;
      if (typeof value === 'number') pause = yieldIfSliceExpired(value);
      else pause = value instanceof Promise ? value : this.#sendLine(undefined, value);
      if (pause !== undefined) await pause;
      signal.throwIfAborted();
    }
  }

  #sendHeartbeat(): Promise<void> {
    this.#deps.checkServer();
    return this.#sendLine(this.#isMidTransaction ? undefined : this.#cursor);
  }

  #sendLine(cursor: Cursor | undefined, payload?: Buffer): Promise<void> {
    const line = lineOf(this.#deps.format, cursor, this.#warnings, payload);
    this.#warnings = [];
    return this.#send(line);
  }

  async #send(lines: Lines): Promise<void> {
    await this.#deps.send(lines);
    this.#sentAt = performance.now();
  }

  async #untilWoken(): Promise<void> {
    if (!this.#isWoken) {
      await new Promise<void>((resolve) => {
        this.#resume = resolve;
      });
    }
    this.#isWoken = false;
    this.#deps.signal.throwIfAborted();
  }
}

function* withoutSchema(content: ReturnType<typeof contentOf>): ReturnType<typeof contentOf> {
  for (const step of content) if (step === undefined || !('type' in step)) yield step;
}
