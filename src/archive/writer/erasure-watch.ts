import { finishErasures, isPending } from '../erasure/erasure-pass.ts';
import type { Archive } from '../format/archive.ts';
import { numberOf } from '../format/names.ts';
import { Undecryptable } from '../format/packing.ts';
import type { Timeline } from '../format/timeline.ts';
import type { WriterLease } from '../lease/writer-lease.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';

/**
 * How often a writer looks for erasures. Nothing depends on this but the audit trail, and the end of
 * an erasure whose command was interrupted.
 */
const pollMs = { free: 2000, busy: 30_000, resting: 1_800_000 } as const;
/** How often the members are asked again while one of them may misread an erasure. */
const memberCheckMs = 3000;

/** Does the writer's share of erasures, which commands request through the archive itself. */
export class ErasureWatch {
  readonly #deps: ArchiveWriterDependencies;
  readonly #lease: WriterLease;
  readonly #unguarded: Archive;
  #polled: { readonly leaseNumber: number; readonly at: number } | undefined;
  #asked: { readonly situation: string; readonly at: number } | undefined;
  #repeatsAll = false;

  /** @param unguarded the archive, through a store whose requests do not end a rest */
  constructor(deps: ArchiveWriterDependencies, lease: WriterLease, unguarded: Archive) {
    this.#deps = deps;
    this.#lease = lease;
    this.#unguarded = unguarded;
  }

  /** Records in the lease whether every member can read an archive that has an erasure. */
  async checkMembers(): Promise<void> {
    const { clock, otherAddresses, outdatedMembers } = this.#deps;
    const lease = this.#lease;
    if (!lease.held || clock.now() - (this.#asked?.at ?? -memberCheckMs) < memberCheckMs) return;
    const situation = JSON.stringify([lease.leaseNumber, await otherAddresses()]);
    const wasReady = lease.health.obstacleToErasure === null;
    const isKnown = wasReady && situation === this.#asked?.situation;
    this.#asked = { situation, at: clock.now() };
    if (isKnown) return;
    const { outdated, silent } = await outdatedMembers();
    let obstacle = null;
    if (outdated.length > 0) obstacle = `${outdated[0]} runs a release before 0.9.0: upgrade it`;
    else if (silent.length > 0 && !wasReady)
      obstacle = `${silent[0]} does not respond, and may run a release before 0.9.0: start it, or remove it from the cluster`;
    lease.health.obstacleToErasure = obstacle;
  }

  /** Makes the next pass cover the erasures that are done, too. */
  repeatAll(): void {
    this.#repeatsAll = true;
    this.#polled = undefined;
  }

  /** Audits new erasures, and finishes the pending ones. */
  async finishErasures(): Promise<void> {
    const { archive, clock } = this.#deps;
    const { holder, leaseNumber } = this.#lease;
    if (leaseNumber === undefined) return;
    const paidMs = holder?.restMs === undefined ? pollMs.busy : pollMs.resting;
    const dueAt = (this.#polled?.at ?? 0) + (this.#unguarded.store.isFree ? pollMs.free : paidMs);
    if (leaseNumber === this.#polled?.leaseNumber && clock.now() < dueAt) return;
    this.#polled = { leaseNumber, at: clock.now() };
    const repeatsAll = this.#repeatsAll;
    for (const timeline of await this.#unguarded.allTimelines()) {
      const listed = await timeline.erasureNames();
      if (!repeatsAll && listed.every((one) => !isPending(one) && one.steps.includes('audited')))
        continue;
      await this.#finish(archive.timeline(timeline.name), repeatsAll).catch((error: unknown) => {
        // The command has the keys of earlier timelines, even if this server lacks them.
        if (!(error instanceof Undecryptable)) throw error;
      });
    }
    if (repeatsAll) this.#repeatsAll = false;
  }

  async #finish(timeline: Timeline, repeatsAll: boolean): Promise<void> {
    const { archive, onDamage, onErasure } = this.#deps;
    const { leaseNumber } = this.#lease;
    const erasures = await timeline.erasures();
    for (const one of erasures.filter(({ steps }) => !steps.includes('audited'))) {
      const names = new Set(one.tenures.map(({ name }) => name));
      onErasure(numberOf(timeline.name), [...names], one.acceptedMs);
      await timeline.writeErasureStep(one, 'audited');
    }
    const onObject = (): void => {
      if (leaseNumber !== this.#lease.leaseNumber) throw new Error('the lease has ended');
    };
    const due = repeatsAll ? erasures : erasures.filter(isPending);
    await finishErasures(archive, timeline, due, { onObject, onDamage });
  }
}
