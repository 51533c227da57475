import { unknownKey } from '../../protocol/backup.ts';
import { importTargetOf } from '../../protocol/internal-files.ts';
import { finishErasures } from '../erasure/erasure-pass.ts';
import type { Archive } from '../format/archive.ts';
import { isPending, isSettled } from '../format/names.ts';
import type { Timeline } from '../format/timeline.ts';
import type { WriterLease } from '../lease/writer-lease.ts';
import { maxRestMs } from '../lease/writer-lease-rest.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';

/**
 * How often a writer looks for erasures if requests cost money. This matters only if a command has
 * been unable to notify the writer.
 */
const pollMs = { busy: 30_000, idle: 1_800_000 } as const;

/** Does the writer's share of erasures, which commands request through the archive itself. */
export class ErasureWatch {
  readonly #deps: ArchiveWriterDependencies;
  readonly #lease: WriterLease;
  readonly #unguarded: Archive;
  #polled: { readonly leaseNumber: number; readonly at: number } | undefined;
  #repeatsAll = false;
  /** The times and names that have been audited. One command stores them in several timelines. */
  readonly #audited = new Set<string>();

  /** @param unguarded the archive, through a store whose requests do not end a rest */
  constructor(deps: ArchiveWriterDependencies, lease: WriterLease, unguarded: Archive) {
    this.#deps = deps;
    this.#lease = lease;
    this.#unguarded = unguarded;
  }

  /** Makes the next pass cover the erasures that are done, too. */
  repeatAll(): void {
    this.#repeatsAll = true;
    this.makeDue();
  }

  /** Makes the next call of `finishErasures` look at the archive. */
  makeDue(): void {
    this.#polled = undefined;
  }

  /** Audits new erasures, and finishes the pending ones. */
  async finishErasures(): Promise<void> {
    const { archive, clock, onDamage } = this.#deps;
    const { holder, leaseNumber } = this.#lease;
    if (leaseNumber === undefined) return;
    // An erasure tends to follow its drop closely, and the rests are still short then.
    const { restMs = pollMs.busy } = holder ?? {};
    const paidMs = restMs < maxRestMs ? restMs : pollMs.idle;
    const dueAt = (this.#polled?.at ?? 0) + (this.#unguarded.store.isFree ? 0 : paidMs);
    if (leaseNumber === this.#polled?.leaseNumber && clock.now() < dueAt) return;
    this.#polled = { leaseNumber, at: clock.now() };
    const repeatsAll = this.#repeatsAll;
    if (!repeatsAll && (await this.#isSettled())) return;
    const timelines = [];
    for (const timeline of await archive.timelines()) {
      // The command has the keys of earlier timelines, even if this server lacks them.
      if ((await timeline.keyInUse()) !== unknownKey) timelines.push(timeline);
    }
    for (const timeline of timelines) await this.#audit(timeline);
    const onObject = (): void => {
      if (leaseNumber !== this.#lease.leaseNumber) throw new Error('the lease has ended');
    };
    const isDue = repeatsAll ? () => true : isPending;
    await finishErasures(archive, timelines, isDue, { onObject, onDamage });
    if (repeatsAll) this.#repeatsAll = false;
  }

  async #isSettled(): Promise<boolean> {
    for (const timeline of await this.#unguarded.allTimelines()) {
      if (!(await timeline.erasureNames()).every(isSettled)) return false;
    }
    return true;
  }

  /** The record precedes the mark, so that a crash between them repeats it instead of losing it. */
  async #audit(timeline: Timeline): Promise<void> {
    for (const erasure of await timeline.erasures()) {
      const { acceptedMs, steps, tenures } = erasure;
      const isNew = !steps.includes('audited');
      for (const name of tenures.map((one) => importTargetOf(one.name) ?? one.name)) {
        const key = `${acceptedMs} ${name}`;
        if (isNew && !this.#audited.has(key)) this.#deps.onErasure(name, acceptedMs);
        this.#audited.add(key);
      }
      if (isNew) await timeline.writeErasureStep(erasure, 'audited');
    }
  }
}
