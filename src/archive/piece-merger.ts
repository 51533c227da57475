import type { PackedPiece } from './log-collector.ts';
import { maxEntriesOfPiece, type Timeline } from './timeline.ts';

/** A larger piece stays as it is: to join many of these would take as much processor time as to make them. */
const smallBytes = 64 * 1024;
/** So many pieces become one, or fewer when they have `mostBytes`. They are in memory until then. */
const mostPieces = 256;
const mostBytes = 8 * 1024 ** 2;
const removalsAtOnce = 8;

/**
 * Joins the small pieces of some minutes to one. A restore then reads hundreds of times fewer objects.
 *
 * The new piece holds the same entries, and its name says which. So nothing is missing at any moment, whoever stops in between.
 */
export class PieceMerger {
  readonly #timeline: Timeline;
  /** Small pieces that follow each other. */
  #run: PackedPiece[] = [];
  #runBytes = 0;
  readonly #complete: PackedPiece[][] = [];

  constructor(timeline: Timeline) {
    this.#timeline = timeline;
  }

  /** A piece has come into the archive. */
  stored(piece: PackedPiece): void {
    const isSmall = piece.bytes.length < smallBytes;
    const follows = piece.first === (this.#run.at(-1)?.last ?? Number.NaN) + 1;
    const fits = piece.last - (this.#run[0]?.first ?? piece.first) < maxEntriesOfPiece;
    if (!(isSmall && follows && fits)) this.#endRun();
    if (!isSmall) return;
    this.#run.push(piece);
    this.#runBytes += piece.bytes.length;
    if (this.#run.length >= mostPieces || this.#runBytes >= mostBytes) this.#endRun();
  }

  async merge(): Promise<void> {
    for (let run = this.#complete[0]; run !== undefined; run = this.#complete[0]) {
      await this.#mergeRun(run);
      this.#complete.shift();
    }
  }

  #endRun(): void {
    if (this.#run.length > 1) this.#complete.push(this.#run);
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
    const bytes = await timeline.packLog({
      entries: runs.flatMap(({ entries }) => entries),
      chain,
    });
    await timeline.writeLog({ first: first.first, last: last.last, timeMs: last.timeMs }, bytes);
    for (let at = 0; at < run.length; at += removalsAtOnce) {
      const some = run.slice(at, at + removalsAtOnce);
      await Promise.all(some.map((piece) => timeline.removeLog(piece)));
    }
  }
}
