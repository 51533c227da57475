import { finishErasures } from '../erasure/erasure-pass.ts';
import type { Archive } from '../format/archive.ts';
import { isPending, isSettled, numberOf } from '../format/names.ts';
import { Undecryptable } from '../format/packing.ts';
import type { Timeline } from '../format/timeline.ts';
import type { WriterLease } from '../lease/writer-lease.ts';
import { maxRestMs } from '../lease/writer-lease-rest.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';

/**
 * How often a writer looks for erasures if requests cost money. Nothing depends on this but the audit
 * trail, and the end of an erasure whose command was interrupted.
 */
const pollMs = { busy: 30_000, idle: 1_800_000 } as const;

/** Does the writer's share of erasures, which commands request through the archive itself. */
export class ErasureWatch {
  readonly #deps: ArchiveWriterDependencies;
  readonly #lease: WriterLease;
  readonly #unguarded: Archive;
  #polled: { readonly leaseNumber: number; readonly at: number } | undefined;
  /** The lease and the members when they were last asked. */
  #situation: string | undefined;
  #repeatsAll = false;

  /** @param unguarded the archive, through a store whose requests do not end a rest */
  constructor(deps: ArchiveWriterDependencies, lease: WriterLease, unguarded: Archive) {
    this.#deps = deps;
    this.#lease = lease;
    this.#unguarded = unguarded;
  }

  /** Records in the lease whether every member can read an archive that has an erasure. */
  async checkMembers(): Promise<void> {
    const { otherAddresses, outdatedMembers } = this.#deps;
    const lease = this.#lease;
    if (!lease.held) return;
    const situation = JSON.stringify([lease.leaseNumber, await otherAddresses()]);
    const wasReady = lease.health.obstacleToErasure === null;
    if (wasReady && situation === this.#situation) return;
    this.#situation = situation;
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
    // An erasure tends to follow its drop closely, and the rests are still short then.
    const { restMs = pollMs.busy } = holder ?? {};
    const paidMs = restMs < maxRestMs ? restMs : pollMs.idle;
    const dueAt = (this.#polled?.at ?? 0) + (this.#unguarded.store.isFree ? 0 : paidMs);
    if (leaseNumber === this.#polled?.leaseNumber && clock.now() < dueAt) return;
    this.#polled = { leaseNumber, at: clock.now() };
    const repeatsAll = this.#repeatsAll;
    for (const timeline of await this.#unguarded.allTimelines()) {
      if (!repeatsAll && (await timeline.erasureNames()).every(isSettled)) continue;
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
