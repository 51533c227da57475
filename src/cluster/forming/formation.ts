import { backoffMs } from '../../base/backoff.ts';
import type { Clock } from '../../base/clock.ts';
import { sleep } from '../../base/sleep.ts';
import type { Server } from '../../protocol/log.ts';
import type { Founding, Report } from '../../protocol/report.ts';
import type { Sighting } from '../../wire/queries/listed-servers.ts';
import { type FoundingRules, nextStep, type Step } from './next-step.ts';

export interface FormationDependencies {
  /** How this server describes itself to the other servers. It has no data yet. */
  readonly self: Omit<Report, 'state'>;
  readonly rules: FoundingRules;
  /** The addresses in --cluster. */
  readonly entries: readonly string[];
  /** Queries the servers behind an entry, if it is a name with several addresses. */
  readonly behind: (entry: string) => Promise<Sighting[] | undefined>;
  /**
   * Asks the server at `address` for its state and, if `proposal` is given, for its agreement to
   * found that cluster. Every call sends a fresh request. Resolves to undefined if the server does
   * not respond in time.
   */
  readonly ask: (address: string, proposal?: Founding) => Promise<Report | undefined>;
  /** Generates a name for a new cluster. Names must be globally unique. */
  readonly newName: () => string;
  readonly clock: Clock;
  /** Called when this server's reason for waiting changes. */
  readonly waiting: (because: string) => void;
}

/** How this server enters a cluster: by founding it or by joining it. */
export type ClusterEntry = Extract<Step, { readonly kind: 'found' | 'join' }>;

/**
 * The delay after the first round of queries. It doubles after each round, up to
 * `maxPauseMs`, so that servers that start together form their cluster quickly.
 */
const backoff = { firstMs: 15, maxMs: 250 };

/**
 * Gets an empty server into a cluster, either by joining the existing one or by bootstrapping a new
 * one with the other servers in --cluster.
 *
 * There must never be two clusters, so a server bootstraps one only if all listed servers were
 * empty at the same moment. To establish this, it queries all of them twice: first for their
 * identity, then for their agreement. A server that was empty both times was also empty in between,
 * so all of them were empty between the two rounds. In addition, the proposer must not have agreed
 * to another server's proposal in the meantime (see `respond`). See docs/design/membership.md for
 * the proof.
 */
export class Formation {
  readonly #deps: FormationDependencies;
  /** The number of other servers' proposals that this server has agreed to. */
  #agreed = 0;
  /** Set once this server has settled on a cluster, after which it must not agree to another. */
  #isDecided = false;
  #because = '';

  constructor(deps: FormationDependencies) {
    this.#deps = deps;
  }

  /** Why this server is still waiting. */
  get because(): string {
    return this.#because;
  }

  /**
   * Responds to another server's query. By agreeing to a proposal, this server abandons its own,
   * and discards the responses to all queries that it has already sent.
   */
  respond(proposal: Founding | undefined): Report {
    const { self } = this.#deps;
    const report: Report = { ...self, state: this.#isDecided ? 'founding' : 'empty' };
    if (proposal === undefined || this.#isDecided) return report;
    const isNamed = proposal.founders.some(({ id }) => id === self.id);
    if (!isNamed) return { ...report, refuses: 'it does not name this server' };
    this.#agreed++;
    return report;
  }

  /**
   * Resolves once this server has a cluster. The caller then either writes the initial log or
   * joins.
   */
  async run(signal: AbortSignal): Promise<ClusterEntry> {
    for (let round = 0; ; round++) {
      signal.throwIfAborted();
      const way = await this.#round();
      if (way !== undefined) return way;
      await sleep(this.#deps.clock, backoffMs(backoff, round));
    }
  }

  async #round(): Promise<ClusterEntry | undefined> {
    const { entries, rules, self } = this.#deps;
    const agreed = this.#agreed;
    const sightings = (await Promise.all(entries.map((entry) => this.#queryEntry(entry)))).flat();
    const step = nextStep({ ...self, state: 'empty' }, sightings, rules);
    if (step.kind === 'wait') this.#waits(step.because);
    if (step.kind === 'join') {
      this.#isDecided = true;
      return step;
    }
    if (step.kind === 'found') return this.#begin(step.founding, agreed);
    return step.kind === 'propose' ? this.#propose(step.founders, agreed) : undefined;
  }

  async #queryEntry(entry: string): Promise<Sighting[]> {
    const { ask, behind, self } = this.#deps;
    const several = await behind(entry);
    if (entry !== self.address) return several ?? [{ entry, report: await ask(entry) }];
    const twins = several?.filter(({ report }) => report?.address === entry) ?? [];
    return [{ entry, report: { ...self, state: 'empty' } }, ...twins];
  }

  async #propose(founders: readonly Server[], agreed: number): Promise<ClusterEntry | undefined> {
    const founding = { cluster: this.#deps.newName(), founders };
    return (await this.#allAgree(founding)) ? this.#begin(founding, agreed) : undefined;
  }

  async #allAgree(founding: Founding): Promise<boolean> {
    const { ask, self } = this.#deps;
    const others = founding.founders.filter(({ id }) => id !== self.id);
    const responses = await Promise.all(
      others.map(async ({ address, id }) => {
        const report = await ask(address, founding);
        const agrees = report?.state === 'empty' && report.refuses === undefined;
        return agrees && report.id === id && report.list?.join() === self.list?.join();
      }),
    );
    return responses.every(Boolean);
  }

  /**
   * Commits this server to founding the given cluster, after which it agrees to no other proposal.
   * `agreed` is the number of other servers' proposals that it had agreed to before it sent its
   * queries. Returns undefined if it has agreed to another one since then.
   */
  #begin(founding: Founding, agreed: number): ClusterEntry | undefined {
    if (this.#agreed !== agreed) return undefined;
    this.#isDecided = true;
    return { kind: 'found', founding };
  }

  #waits(because: string): void {
    if (because === this.#because) return;
    this.#because = because;
    this.#deps.waiting(because);
  }
}
