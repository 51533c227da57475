import type { Clock } from '../base/clock.ts';
import type { Index, Instant } from '../base/ids.ts';
import { timeOf } from '../protocol/commands.ts';
import type { Snapshot } from '../raft/types.ts';
import type { Archive } from './archive.ts';
import type { PackedPiece } from './log-collector.ts';
import type { LogSource } from './log-source.ts';

export interface SnapshotUploadParts {
  readonly archive: Archive;
  readonly source: LogSource;
  readonly clock: Clock;
  readonly wallClockMs: () => number;
  /** For how long the states of the databases can be restored. */
  readonly keepMs: number;
}

/** A new snapshot is due after this time, or after this part of `keepMs`: what is older than a snapshot can expire. */
const longestMs = 30 * 24 * 3_600_000;
const partOfKeep = 1 / 4;
/** A snapshot is also due when the log behind the last one is this many times as large: then a restore does not take long. */
const largestRatio = 2;
const smallestLogBytes = 64 * 1024 ** 2;
/** When the server has no new snapshot on its disk yet, this class looks again after this time. */
const againMs = 10_000;
/** So many entries before a snapshot are searched for the time of the newest transaction in it. */
const entriesForTime = 32;

/** Brings snapshots into the archive. It takes those that the server has on its disk anyway. */
export class SnapshotUpload {
  readonly #parts: SnapshotUploadParts;
  /** The last snapshot in the archive. */
  #last: { readonly index: Index; readonly storedBytes: number };
  readonly #pauseMs: number;
  /** The next snapshot is due at this time of day, or earlier. */
  #dueMs: number;
  #notBefore = Number.NEGATIVE_INFINITY as Instant;
  /** The newest entry of the log in the archive. */
  #logEnd = 0 as Index;
  #logBytes = 0;
  /** The log in the archive has a gap that ends here. Without a snapshot from behind it nothing later can be restored. */
  #gapEnd: Index | undefined;

  /** This server begins to write. */
  static async begin(parts: SnapshotUploadParts): Promise<SnapshotUpload> {
    const newest = (await parts.archive.snapshots()).at(-1);
    return new SnapshotUpload(parts, newest);
  }

  private constructor(
    parts: SnapshotUploadParts,
    newest: { readonly index: Index; readonly timeMs: number } | undefined,
  ) {
    this.#parts = parts;
    this.#pauseMs = Math.min(longestMs, parts.keepMs * partOfKeep);
    this.#last = { index: newest?.index ?? (0 as Index), storedBytes: 0 };
    this.#dueMs = (newest?.timeMs ?? parts.wallClockMs()) + this.#pauseMs;
  }

  /** The log in the archive can be used up to its end. */
  get complete(): boolean {
    return this.#gapEnd === undefined;
  }

  /** A piece of the log has come into the archive. */
  stored({ bytes, last }: PackedPiece): void {
    this.#logEnd = last;
    this.#logBytes += bytes.length;
  }

  /** The log has a gap. Returns the last entry of the snapshot that closes it. The log in the archive must go on behind it. */
  async closeGap(): Promise<Index> {
    const snapshot = await this.#parts.source.openSnapshot();
    if (snapshot === undefined) throw new Error('the log of this server has no beginning');
    snapshot.data.release();
    this.#gapEnd = snapshot.meta.index;
    return snapshot.meta.index;
  }

  /** Stores a snapshot if one is due. */
  async keep(): Promise<void> {
    const { clock, source } = this.#parts;
    const gapEnd = this.#gapEnd;
    if (gapEnd === undefined) {
      if (!this.#isDue() || clock.now() < this.#notBefore) return;
      this.#notBefore = (clock.now() + againMs) as Instant;
    }
    const snapshot = await source.openSnapshot();
    try {
      if (snapshot && this.#isUseful(snapshot.meta.index)) await this.#store(snapshot);
    } finally {
      snapshot?.data.release();
    }
  }

  /**
   * Another server goes on behind the newest snapshot in the archive. So a snapshot must not come before the log that leads to it. If
   * that log is lost, the snapshot must come from behind the gap.
   */
  #isUseful(index: Index): boolean {
    if (this.#gapEnd !== undefined) return index >= this.#gapEnd;
    return index > this.#last.index && index <= this.#logEnd;
  }

  #isDue(): boolean {
    const enoughBytes = Math.max(smallestLogBytes, largestRatio * this.#last.storedBytes);
    return this.#logBytes >= enoughBytes || this.#parts.wallClockMs() >= this.#dueMs;
  }

  async #store({ data, meta }: Snapshot): Promise<void> {
    const { archive, wallClockMs } = this.#parts;
    const timeMs = (await this.#timeAt(meta.index)) ?? wallClockMs();
    const before = this.#logBytes;
    const name = { index: meta.index, timeMs };
    const storedBytes = await archive.writeSnapshot(name, data.chunks(), wallClockMs());
    this.#last = { index: meta.index, storedBytes };
    this.#dueMs = wallClockMs() + this.#pauseMs;
    this.#logBytes -= before;
    // The log may have lost more meanwhile.
    if (this.#gapEnd !== undefined && this.#gapEnd <= meta.index) this.#gapEnd = undefined;
  }

  /** The time of the newest transaction up to an entry. Undefined: the log of this server does not tell. */
  async #timeAt(index: Index): Promise<number | undefined> {
    for (let at = index; at > 0 && at > index - entriesForTime; at--) {
      const [entry] = (await this.#parts.source.read(at as Index, 0)).entries ?? [];
      if (entry === undefined) return undefined;
      const timeMs = entry.type === 'command' ? timeOf(entry.data) : undefined;
      if (timeMs !== undefined) return timeMs;
    }
    return undefined;
  }
}
