import type { Plan } from '../../plan.ts';
import { type Judge, judgesOf } from './judges.ts';
import type { Mutant } from './mutants.ts';
import { Sandbox } from './sandbox.ts';

/** A mutant that makes a test take this long has put it into an endless loop. */
const timeoutMs = 300_000;

/** Judges mutants by the tests that need a built program. A survivor takes a quarter of an hour. */
export class BuiltTrials {
  readonly #plans: readonly Plan[];
  readonly #say: (line: string) => void;
  readonly #idle: Sandbox[] = [];
  /** The verdict on the unchanged code of each judge that has failed on a mutant. */
  readonly #baselines = new Map<string, Promise<string | undefined>>();

  constructor(plans: readonly Plan[], say: (line: string) => void) {
    this.#plans = plans;
    this.#say = say;
  }

  /** Runs the judges of a mutant until one fails, and returns that failure. */
  async killerOf(mutant: Mutant): Promise<string | undefined> {
    const sandbox = this.#idle.pop() ?? new Sandbox();
    const baselines = this.#baselines;
    try {
      for (const judge of judgesOf(mutant.file, this.#plans)) {
        if (await baselines.get(judge.name)) continue;
        sandbox.apply(mutant);
        const failure = await sandbox.failureOf(judge.files, timeoutMs);
        if (failure === undefined) continue;
        // A failure counts only if the same tests pass without the mutant.
        if (!baselines.has(judge.name)) baselines.set(judge.name, this.#baselineOf(judge, sandbox));
        if (!(await baselines.get(judge.name))) return `${judge.name}: ${failure}`;
      }
      return undefined;
    } finally {
      this.#idle.push(sandbox);
    }
  }

  async #baselineOf(judge: Judge, sandbox: Sandbox): Promise<string | undefined> {
    sandbox.apply(undefined);
    const failure = await sandbox.failureOf(judge.files, timeoutMs);
    if (failure) this.#say(`${judge.name} fails without a mutant: ${failure}`);
    return failure;
  }
}
