import { summaryOf } from '../format/piece-summary.ts';
import { maxEntriesOfPiece, type Timeline } from '../format/timeline.ts';
import type { PackedPiece } from './log-collector.ts';
import { SummaryBatch } from './summary-batch.ts';

/**
 * Only archived log objects (pieces) smaller than this are merged into larger ones. Merging pieces
 * above this size would cost as much CPU time as creating them did.
 */
const smallBytes = 64 * 1024;
/** Small pieces are held in memory, and merged at the latest once there are this many. */
const maxPieces = 256;
const removalsAtOnce = 8;

/**
 * Merges several minutes' worth of small log objects (pieces) into one, which cuts the number of
 * objects that a restore reads by a factor of hundreds.
 *
 * The merged piece holds the same entries as the pieces that it replaces, and its name gives their
 * index range. No entry is ever missing from the archive, even if the merge is interrupted.
 */
export class PieceMerger {
  readonly #timeline: Timeline;
  readonly #maxBytes: number;
  readonly #summaries: SummaryBatch;
  /** The current run of consecutive small pieces. */
  #run: PackedPiece[] = [];
  #runBytes = 0;
  readonly #complete: PackedPiece[][] = [];

  /**
   * @param maxBytes the maximum uncompressed size of a merged piece. The compressed size would not
   * bound the memory of a merge, because database pages can compress a hundredfold.
   */
  constructor(timeline: Timeline, maxBytes: number) {
    this.#maxBytes = maxBytes;
    this.#timeline = timeline;
    this.#summaries = new SummaryBatch(timeline);
  }

  /** Records an uploaded piece as a candidate for merging. */
  stored(piece: PackedPiece): void {
    const isSmall = piece.bytes.length < smallBytes;
    const follows = piece.first === (this.#run.at(-1)?.last ?? Number.NaN) + 1;
    const fits =
      piece.last - (this.#run[0]?.first ?? piece.first) < maxEntriesOfPiece &&
      this.#runBytes + piece.contentBytes <= this.#maxBytes;
    if (!(isSmall && follows && fits)) this.#endRun();
    if (!isSmall) {
      this.#summaries.add(piece.summary, piece.bytes.length);
      return;
    }
    this.#run.push(piece);
    this.#runBytes += piece.contentBytes;
    if (this.#run.length >= maxPieces) this.#endRun();
  }

  /**
   * @param staleMs a run that began before this time is merged however short it is. A piece expires
   * as a whole, so it must not span a large part of the retention period.
   */
  async merge(staleMs = 0): Promise<void> {
    if ((this.#run[0]?.timeMs ?? staleMs) < staleMs) this.#endRun();
    for (let run = this.#complete[0]; run !== undefined; run = this.#complete[0]) {
      await this.#mergeRun(run);
      this.#complete.shift();
    }
    await this.#summaries.storeIfFull();
  }

  #endRun(): void {
    if (this.#run.length > 1) this.#complete.push(this.#run);
    else for (const { bytes, summary } of this.#run) this.#summaries.add(summary, bytes.length);
    this.#run = [];
    this.#runBytes = 0;
  }

  async #mergeRun(run: readonly PackedPiece[]): Promise<void> {
    const timeline = this.#timeline;
    const [first] = run;
    const last = run.at(-1);
    if (first === undefined || last === undefined) return;
    const runs = await Promise.all(run.map((piece) => timeline.unpackLog(piece, piece.bytes)));
    const [firstChain, lastChain] = [runs[0]?.chain, runs.at(-1)?.chain];
    const chain = firstChain && lastChain && { before: firstChain.before, after: lastChain.after };
    // The pieces in memory still hold what has been erased since their upload.
    const filter = await timeline.currentFilter();
    const entries = runs.flatMap((one) => one.entries);
    const bytes = await timeline.packLog(await filter.run({ entries, chain }));
    await timeline.writeLog({ first: first.first, last: last.last, timeMs: last.timeMs }, bytes);
    if ((await timeline.currentFilter()).lifetimes.length > filter.lifetimes.length)
      return this.#mergeRun(run);
    for (let at = 0; at < run.length; at += removalsAtOnce) {
      const some = run.slice(at, at + removalsAtOnce);
      await Promise.all(some.map((piece) => timeline.removeLog(piece)));
    }
    const merged = { first: first.first, last: last.last, timeMs: last.timeMs };
    this.#summaries.add(summaryOf(merged, { entries, chain }), bytes.length);
  }
}
