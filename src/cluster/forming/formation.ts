import type { Clock } from '../../base/clock.ts';
import type { Server } from '../../protocol/log.ts';
import type { Founding, Report } from '../../protocol/report.ts';
import { type FoundingRules, nextStep, type Sighting, type Step } from './next-step.ts';

/** The dependencies of `Formation`. */
export interface FormationDependencies {
  /** This server, which has no data. */
  readonly self: Omit<Report, 'state'>;
  readonly rules: FoundingRules;
  /** The addresses that --cluster names at present. */
  readonly entries: () => Promise<readonly string[]>;
  /**
   * Asks the server at `address` for its report, and proposes a founding to it if there is one. Each call sends a question
   * of its own. Resolves to undefined when the server does not answer in time.
   */
  readonly ask: (address: string, proposal?: Founding) => Promise<Report | undefined>;
  /** Makes a name for a new cluster. It must never return the same name twice, on any server. */
  readonly newName: () => string;
  readonly clock: Clock;
  /** Called when the reason for which this server waits has changed. */
  readonly waiting: (because: string) => void;
}

/** How this server gets into a cluster. */
export type WayIn = Extract<Step, { readonly kind: 'found' | 'join' }>;

/**
 * The pause after the first round of questions. Each pause is twice as long as the one before, up to LONGEST_PAUSE_MS: servers that
 * start together have their cluster at once.
 */
const FIRST_PAUSE_MS = 15;
const LONGEST_PAUSE_MS = 250;

/**
 * Brings a server without data into a cluster: into the one that exists, or into a new one that it founds with the other
 * servers of --cluster.
 *
 * Two clusters must never arise. A server founds one only when all servers of the list were without data at the same moment.
 * To know this it asks all of them twice: first who they are, then whether they agree. A server that was empty both times was
 * empty in between. While it asks, it must not have agreed to the proposal of another server: see `answer`. docs/design/membership.md has the proof.
 */
export class Formation {
  readonly #deps: FormationDependencies;
  /** How many proposals of other servers this server has agreed to. */
  #agreed = 0;
  /** This server has found its way into a cluster, and must not agree to another one. */
  #isDecided = false;
  #because = '';

  constructor(deps: FormationDependencies) {
    this.#deps = deps;
  }

  /** Why this server still waits. */
  get because(): string {
    return this.#because;
  }

  /**
   * Answers a question of another server. To agree to a proposal means: this server drops its own proposal, and every answer
   * to a question that it has asked before.
   */
  answer(proposal: Founding | undefined): Report {
    const { self } = this.#deps;
    const report: Report = { ...self, state: this.#isDecided ? 'founding' : 'empty' };
    if (proposal === undefined || this.#isDecided) return report;
    const isNamed = proposal.founders.some(({ id }) => id === self.id);
    if (!isNamed) return { ...report, refuses: 'it does not name this server' };
    this.#agreed++;
    return report;
  }

  /** Resolves when this server has a cluster. The caller then writes the beginning of the log, or joins. */
  async run(signal: AbortSignal): Promise<WayIn> {
    for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
      signal.throwIfAborted();
      const way = await this.#round();
      if (way !== undefined) return way;
      await new Promise<void>((resolve) => void this.#deps.clock.after(pauseMs, resolve));
    }
  }

  async #round(): Promise<WayIn | undefined> {
    const { entries, rules, self } = this.#deps;
    const agreed = this.#agreed;
    const sightings = await Promise.all((await entries()).map((entry) => this.#look(entry)));
    const step = nextStep({ ...self, state: 'empty' }, sightings, rules);
    if (step.kind === 'wait') this.#waits(step.because);
    if (step.kind === 'join') {
      this.#isDecided = true;
      return step;
    }
    if (step.kind === 'found') return this.#begin(step.founding, agreed);
    return step.kind === 'propose' ? this.#propose(step.founders, agreed) : undefined;
  }

  async #look(entry: string): Promise<Sighting> {
    const { ask, self } = this.#deps;
    if (entry === self.address) return { entry, report: { ...self, state: 'empty' } };
    return { entry, report: await ask(entry) };
  }

  async #propose(founders: readonly Server[], agreed: number): Promise<WayIn | undefined> {
    const founding = { cluster: this.#deps.newName(), founders };
    return (await this.#allAgree(founding)) ? this.#begin(founding, agreed) : undefined;
  }

  async #allAgree(founding: Founding): Promise<boolean> {
    const { ask, self } = this.#deps;
    const others = founding.founders.filter(({ id }) => id !== self.id);
    const answers = await Promise.all(
      others.map(async ({ address, id }) => {
        const report = await ask(address, founding);
        const agrees = report?.state === 'empty' && report.refuses === undefined;
        return agrees && report.id === id && report.list?.join() === self.list?.join();
      }),
    );
    return answers.every(Boolean);
  }

  /** From now on this server agrees to nothing else. Undefined when it has agreed to a proposal meanwhile. */
  #begin(founding: Founding, agreed: number): WayIn | undefined {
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
