import { setTimeout as sleep } from 'node:timers/promises';
import { contentOf } from '../changes/change-finder.ts';
import { giveWay } from '../runtime/slices/time-slice.ts';
import type { Image } from '../vfs/versions/image.ts';
import type { Backfill } from './backfill.ts';
import type { Cursor } from './cursor.ts';
import type { Feed } from './feed.ts';
import { placeIn } from './feed-log.ts';
import { type Batch, batchOf, type LineFormat, type Lines, lineOf } from './lines.ts';
import { payloadsOf, type Shortfall } from './payload.ts';
import { decodeRecords } from './record.ts';
import type { Segment } from './segment.ts';

/** Why a reader gets no more lines. */
export class FeedEnd extends Error {
  override readonly name = 'FeedEnd';
  /** `foreign`: the cursor is of another history. `unavailable`: the range may be on a server that does not answer. */
  readonly reason: 'expired' | 'foreign' | 'unavailable' | 'off' | 'dropped' | Shortfall;

  constructor(reason: FeedEnd['reason']) {
    super(reason);
    this.reason = reason;
  }
}

/** The dependencies of `FeedReader`. */
export interface FeedReaderDependencies {
  readonly feed: Feed;
  readonly backfill: Pick<Backfill, 'step'>;
  readonly format: LineFormat;
  /** Sent with the first line. */
  readonly warnings: () => Promise<readonly string[]>;
  /** Resolves when there is room for more. */
  readonly send: (lines: Lines) => Promise<void>;
  /** Called before each line without changes. Throws when this server may be cut off from its cluster. */
  readonly checkServer: () => void;
  readonly signal: AbortSignal;
}

/** The rows with which a reader begins. */
export interface InitialRows {
  /** The database at the reader's cursor. */
  readonly image: Image;
  readonly withSchema: boolean;
}

/** A reader that has got nothing for this time gets a line without changes. */
const heartbeatMs = 2000;
/** How often a reader looks at the clock. Its first line waits no longer for a recorder that is behind. */
const tickMs = 500;
/** How long a reader waits for a server that may have its range. */
const gapWaitMs = 3000;

/** Sends the feed to one client, from a cursor on. A reader holds one batch of lines, and reads the next one when the client has taken it. */
export class FeedReader {
  readonly #deps: FeedReaderDependencies;
  #cursor: Cursor;
  /** Where the records behind the cursor are. Undefined: the recorder has not reached the cursor. */
  #place: { readonly segment: Segment; offset: number } | undefined;
  /** The client has some lines of a transaction, and no cursor for them. */
  #isInside = false;
  #sentAt = performance.now();
  #warnings: readonly string[] = [];
  #isWoken = false;
  #resume: (() => void) | undefined;

  constructor(deps: FeedReaderDependencies, cursor: Cursor) {
    this.#deps = deps;
    this.#cursor = cursor;
  }

  /** Sends lines until the signal is aborted. Releases the image of `initial`. @throws FeedEnd */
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

  /** Fails before the first line, and so with a status, if the next record is too old for a typed read. */
  async #refuseUntyped(): Promise<void> {
    const place = this.#deps.format.values === 'typed' ? this.#place : undefined;
    const records = await place?.segment.read(place.offset, decodeRecords);
    if (records?.[0]?.format === 1) throw new FeedEnd('untyped');
  }

  /** Sends the next batch, or moves to the next segment. Returns false if there is nothing to do. */
  async #advance(): Promise<boolean> {
    const { feed } = this.#deps;
    const place = this.#place;
    if (place === undefined || place.segment.isRemoved) return this.#seek();
    const { segment } = place;
    if (place.offset < segment.bytes) {
      if (this.#cursor.index >= feed.audience.shownIndex) return false;
      const batch = await this.#read(segment, place.offset);
      if (batch === undefined) return true;
      if (batch.recordBytes === 0) {
        if (batch.shortfall !== undefined) throw new FeedEnd(batch.shortfall);
        return false;
      }
      place.offset += batch.recordBytes;
      this.#cursor = batch.cursor ?? this.#cursor;
      this.#isInside = batch.isUnfinished;
      await (batch.count > 0 ? this.#send(batch) : giveWay(batch.recordBytes));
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
    const { shownIndex } = feed.audience;
    const { history } = this.#cursor;
    return feed.audience.share(`${segment.file} ${offset} ${format.key}`, () =>
      segment.read(offset, (bytes) => {
        const shown = decodeRecords(bytes).filter(({ index }) => index <= shownIndex);
        return batchOf(format, history, shown);
      }),
    );
  }

  /** Finds the place of the cursor, when no gap follows it. Returns false if the recorder has not reached the cursor. */
  async #seek(): Promise<boolean> {
    const { feed } = this.#deps;
    const { log } = feed;
    const { index, mark } = this.#cursor;
    this.#place = undefined;
    for (;;) {
      feed.advance();
      if (feed.state === 'resuming') return false;
      if (log.isRemoved || (feed.hasEnded && index >= log.end)) throw this.#end();
      if (index < log.floor) throw new FeedEnd('expired');
      // The same transaction again would follow the lines that the client has of it.
      if (this.#isInside) throw new FeedEnd('unavailable');
      if (index > log.end) return false;
      if (log.gapAfter(index) !== undefined) {
        await this.#shrinkGap();
        continue;
      }
      const segment = log.segments.findLast(({ from }) => from <= index);
      if (segment === undefined) throw new FeedEnd('expired');
      const place = await placeIn(segment, index);
      if (place === undefined) continue;
      if (mark !== 0 && place.mark !== 0 && mark !== place.mark) throw new FeedEnd('foreign');
      this.#cursor = { ...this.#cursor, mark: place.mark || mark };
      this.#place = { segment, offset: place.offset };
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
    const content = contentOf(image, feed.storedKeyOf, format.isWanted);
    const payloads = payloadsOf(withSchema ? content : withoutSchema(content), 2);
    for (let step = payloads.next(); ; step = payloads.next()) {
      if (step.done === true) return this.#sendLine(this.#cursor, step.value);
      const { value } = step;
      let pause: Promise<unknown> | undefined;
      if (typeof value === 'number') pause = giveWay(value);
      else pause = value instanceof Promise ? value : this.#sendLine(undefined, value);
      if (pause !== undefined) await pause;
      signal.throwIfAborted();
    }
  }

  #sendHeartbeat(): Promise<void> {
    this.#deps.checkServer();
    return this.#sendLine(this.#isInside ? undefined : this.#cursor);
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
