import type { Node } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { commandProbes } from './command-probes.ts';
import { httpProbes, operationProbes } from './http-probes.ts';
import { libsqlProbes } from './libsql-probes.ts';
import { markersIn, partsOf } from './markers.ts';
import type { Leak, Lifetime } from './model.ts';
import type { Asker, Probe } from './probe.ts';
import { admin } from './site.ts';
import { wireProbes } from './wire-probes.ts';
import type { World } from './world.ts';

const usualAskers: readonly Asker[] = ['admin', 'owner', 'former owner'];
const concurrentProbes = 4;
const forgettingMinutes = 0.25;

/** Runs the probes, and judges their answers by the model. */
export class Sweeper {
  /** Those of statistics come first, because the SQL of others displaces what they look for. */
  readonly probes = [
    ...operationProbes(),
    ...httpProbes(),
    ...libsqlProbes(),
    ...wireProbes(),
    ...commandProbes(),
  ];
  answerCount = 0;
  readonly #world: World;
  readonly #proven = new Set<Probe>();
  /** Waiting for these again would only prolong a run that has failed. */
  readonly #leaking = new Set<Probe>();
  #costlySweeps = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** The probes that have never shown the live markers that they should. */
  get blindProbes(): string[] {
    return this.probes.filter((one) => one.shows && !this.#proven.has(one)).map(({ name }) => name);
  }

  /**
   * Asks each member about one database. Only the first of them gets the costly probes too, and of
   * those that normally show no data, it gets a third.
   */
  async sweep(pairs: readonly (readonly [Node, Lifetime])[], withCostly = true): Promise<void> {
    await this.#world.site.untilArchived(pairs[0][1].name);
    await this.#world.site.cluster.untilApplied();
    if (withCostly) this.#costlySweeps++;
    const pairsFor = ({ isCostly, shows }: Probe, at: number) => {
      if (!isCostly) return pairs;
      const isDue = shows !== undefined || (at + this.#costlySweeps) % pairs.length === 0;
      return withCostly && isDue ? pairs.slice(0, 1) : [];
    };
    const queue = this.probes
      .flatMap((probe, at) => pairsFor(probe, at).map((pair) => ({ probe, pair })))
      .values();
    const work = async () => {
      for (const { pair, probe } of queue) {
        for (const asker of probe.askers ?? usualAskers) await this.#ask(probe, asker, ...pair);
      }
    };
    await Promise.all(Array.from({ length: concurrentProbes }, work));
  }

  async #ask(probe: Probe, asker: Asker, node: Node, lifetime: Lifetime): Promise<void> {
    if (asker === 'former owner' && lifetime.predecessor === undefined) return;
    const { model, site } = this.#world;
    const { credential, readable } = {
      admin: { credential: admin, readable: model.current },
      owner: { credential: lifetime.token, readable: [lifetime] },
      'former owner': { credential: lifetime.predecessor?.token, readable: [] },
      server: { credential: undefined, readable: [lifetime] },
    }[asker];
    const target = { site, node, name: lifetime.name, credential };
    const question = `to the ${asker} of ${lifetime}, on member ${node.id}`;
    let leaks: Leak[] = [];
    const isClean = async (): Promise<boolean> => {
      const markers = markersIn(await probe.ask(target));
      this.answerCount++;
      leaks = model
        .leaksIn(markers, readable, probe.allowance)
        .filter(({ marker }) => asker !== 'admin' || !model.running.has(marker));
      for (const { marker } of leaks) markers.delete(marker);
      if ([...markers].some((one) => partsOf(one).kind === probe.shows)) this.#proven.add(probe);
      return leaks.length === 0;
    };
    try {
      if (probe.isEventual && !this.#leaking.has(probe))
        await until(isClean, () => 'it has forgotten', forgettingMinutes);
      else await isClean();
    } catch (error) {
      if (leaks.length === 0)
        this.#world.find('a probe failed', probe.name, `${question}: ${error}`);
    }
    if (leaks.length > 0) this.#leaking.add(probe);
    this.#world.findLeaks(leaks, probe.name, question);
  }
}
