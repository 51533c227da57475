import type { Index, Instant } from '../../base/ids.ts';
import { newTimelineName, numberOf } from '../format/names.ts';
import { SnapshotUpload } from './snapshot-upload.ts';
import { emptyPlan, type Successor } from './timeline-planner.ts';
import type { TimelineWriter } from './timeline-writer.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';

/**
 * Prepares the timeline that takes over from one with an outdated key. The old timeline is still
 * written while the new one's snapshot is uploaded, and until it reaches beyond that snapshot. The
 * two therefore overlap, and a writer that dies in the meantime leaves no gap.
 */
export class KeyRotation {
  /** Why the rotation cannot begin, if it cannot. */
  obstacle: string | undefined;
  /** The log must be retained from this entry on, because the new timeline needs it too. */
  neededFrom: Index | undefined;
  /** Set once the new timeline may take over. */
  successor: Successor | undefined;
  readonly #deps: ArchiveWriterDependencies;
  readonly #old: TimelineWriter;
  #upload: SnapshotUpload | undefined;
  #uploaded: { readonly successor: Successor; readonly at: Instant } | undefined;
  #isOver = false;

  constructor(deps: ArchiveWriterDependencies, old: TimelineWriter) {
    this.#deps = deps;
    this.#old = old;
  }

  /** Takes the next step. Call this until `successor` is set. */
  async advance(): Promise<void> {
    const { watermark } = this.#old;
    if (watermark === undefined) return;
    if (this.#uploaded !== undefined) {
      if (watermark.completeAt > this.#uploaded.at) this.successor = this.#uploaded.successor;
      return;
    }
    this.obstacle = await this.#deps.obstacleToKey();
    if (this.obstacle === undefined) await this.#uploadSnapshot(watermark.index);
    else this.neededFrom = undefined;
  }

  /** Aborts the upload, because the old timeline is no longer being written. */
  end(): void {
    this.#isOver = true;
    this.#upload?.end();
  }

  async #uploadSnapshot(archivedIndex: Index): Promise<void> {
    const { archive, clock } = this.#deps;
    this.neededFrom ??= archivedIndex;
    const previous = this.#old.plan.timeline.name;
    // The number is above those of abandoned attempts, so that they expire.
    const last = (await archive.laterTimelines()).at(-1)?.name ?? previous;
    const plan = emptyPlan(archive.timeline(newTimelineName(numberOf(last) + 1)));
    this.#upload = await SnapshotUpload.begin(this.#deps, plan);
    if (this.#isOver) return;
    const snapshot = await this.#upload.uploadFirst(this.neededFrom, this.#old.plan.timeline);
    if (snapshot === undefined) return;
    const after = { index: snapshot.index, timeMs: snapshot.timeMs };
    this.#uploaded = { successor: { plan: { ...plan, after }, previous }, at: clock.now() };
  }
}
