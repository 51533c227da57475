import type { PieceSummary } from '../format/piece-summary.ts';
import type { Timeline } from '../format/timeline.ts';

/** A batch is stored once it covers this much of the archived log, so that it adds few requests. */
const maxCoveredBytes = 16 * 1024 ** 2;
const maxPieces = 256;

/** Collects the summaries of pieces that no merge will replace. A batch that is lost does no harm. */
export class SummaryBatch {
  readonly #timeline: Timeline;
  readonly #pieces: { readonly summary: PieceSummary; readonly storedBytes: number }[] = [];

  constructor(timeline: Timeline) {
    this.#timeline = timeline;
  }

  add(summary: PieceSummary, storedBytes: number): void {
    this.#pieces.push({ summary, storedBytes });
  }

  async storeIfFull(): Promise<void> {
    const batch = this.#pieces.slice(0, maxPieces);
    const coveredBytes = batch.reduce((sum, { storedBytes }) => sum + storedBytes, 0);
    if (batch.length < maxPieces && coveredBytes < maxCoveredBytes) return;
    await this.#timeline.writeSummaries(batch.map(({ summary }) => summary));
    this.#pieces.splice(0, batch.length);
  }
}
