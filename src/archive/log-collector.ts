import type { Clock } from '../base/clock.ts';
import type { Index, Instant } from '../base/ids.ts';
import { addTime, timeOf } from '../protocol/commands.ts';
import type { Entry } from '../protocol/log.ts';
import type { CommittedPart } from '../raft/committed-log.ts';
import { type Archive, type ArchiveEnd, maxEntriesOfPiece } from './archive.ts';
import type { LogSource } from './log-source.ts';
import { type LogName, logName } from './names.ts';

/** A piece of the log that is ready to be stored. */
export interface PackedPiece extends LogName {
  readonly name: string;
  readonly bytes: Buffer;
  /**
   * When the leader has proposed the newest transaction up to the last entry. Everything that was acknowledged before is in the log up to
   * there. 0: not known.
   */
  readonly proposedMs: number;
}

export interface CollectorPace {
  /** The time between two calls of `collect`. */
  readonly pauseMs: number;
  /** How long a new entry may wait until its piece is complete. */
  readonly waitMs: number;
}

/** A piece ends when its entries have this size, or earlier: see `--backup-interval`. */
const pieceBytes = 8 * 1024 ** 2;
/** The Raft thread copies this much at a time, and does nothing else meanwhile. */
const readBytes = 1024 ** 2;

/** Reads the log of this server, and packs it into pieces for the archive. */
export class LogCollector {
  /** The last answer of the log. */
  latest: CommittedPart | undefined;
  /** The last call of `collect` has not read everything: call it again at once. */
  hasMore = false;
  readonly #archive: Archive;
  readonly #source: LogSource;
  readonly #clock: Clock;
  readonly #wallClockMs: () => number;
  readonly #pace: CollectorPace;
  #next: Index;
  /** The time of the newest transaction that was collected. */
  #newestMs: number;
  /** See `PackedPiece`. */
  #proposedMs = 0;
  #entries: Entry[] = [];
  #bytes = 0;
  /** The entries that were collected may have waited since then. */
  #since: Instant;
  /** When `collect` was called last. */
  #calledAt = Number.NEGATIVE_INFINITY as Instant;

  constructor(parts: {
    readonly archive: Archive;
    readonly source: LogSource;
    readonly clock: Clock;
    readonly wallClockMs: () => number;
    readonly pace: CollectorPace;
    /** The last entry that is in the archive already. */
    readonly after: ArchiveEnd;
  }) {
    this.#archive = parts.archive;
    this.#source = parts.source;
    this.#clock = parts.clock;
    this.#wallClockMs = parts.wallClockMs;
    this.#pace = parts.pace;
    this.#next = (parts.after.index + 1) as Index;
    this.#newestMs = parts.after.timeMs;
    this.#since = this.#calledAt;
  }

  /** Goes on at a later entry: the log does not have those before it. */
  skipTo(index: Index): void {
    this.#next = index;
  }

  /**
   * Reads what is new. Returns a piece when one is complete, and `gap` when the log has lost entries that were not collected.
   * @param last ends the piece, whatever its size and age
   */
  async collect(last = false): Promise<PackedPiece | 'gap' | undefined> {
    if (this.#entries.length === 0) this.#since = this.#calledAt;
    this.#calledAt = this.#clock.now();
    this.hasMore = true;
    let end: Index | undefined;
    do {
      const part = await this.#source.read(this.#next, readBytes);
      if (part.entries === undefined) return this.#seal('gap');
      this.latest = part;
      end ??= part.commitIndex;
      for (const entry of part.entries) this.#add(entry);
      if (part.entries.length === 0) break;
    } while (this.#next <= end && !this.#isFull());
    this.hasMore = this.#isFull();
    const waitedMs = this.#clock.now() - this.#since;
    const isDue = last || waitedMs + this.#pace.pauseMs > this.#pace.waitMs;
    return isDue || this.#isFull() ? this.#seal(undefined) : undefined;
  }

  #isFull(): boolean {
    return this.#bytes >= pieceBytes || this.#entries.length >= maxEntriesOfPiece / 2;
  }

  #add(entry: Entry): void {
    this.#entries.push(entry);
    this.#bytes += entry.data.length;
    this.#next = (entry.index + 1) as Index;
    if (entry.type !== 'command') return;
    const proposedMs = timeOf(entry.data);
    if (proposedMs !== undefined) {
      this.#proposedMs = Math.max(this.#proposedMs, proposedMs);
      this.#newestMs = Math.max(this.#newestMs, proposedMs);
      return;
    }
    // A C server that leads writes no times.
    const readMs = this.#wallClockMs();
    addTime(entry.data, readMs);
    if (timeOf(entry.data) !== undefined) this.#newestMs = Math.max(this.#newestMs, readMs);
  }

  /** Packs the entries that were collected. @returns `otherwise` when there are none */
  async #seal<T>(otherwise: T): Promise<PackedPiece | T> {
    const entries = this.#entries;
    const [first] = entries;
    const last = entries.at(-1);
    if (first === undefined || last === undefined) return otherwise;
    this.#entries = [];
    this.#bytes = 0;
    const timeMs = this.#newestMs || this.#wallClockMs();
    const piece = { first: first.index, last: last.index, timeMs };
    const name = logName(this.#archive.cluster, piece);
    const proposedMs = this.#proposedMs;
    return { ...piece, name, proposedMs, bytes: await this.#archive.packLog(entries) };
  }
}
