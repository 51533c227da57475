import { rmSync } from 'node:fs';
import {
  compileFile,
  compileTests,
  compileVariant,
} from '../../../scripts/runner/compile-tests.mjs';
import type { Plan } from '../../plan.ts';
import { type Case, CaseProcess, noMutant } from './case-process.ts';
import { Coverage } from './coverage.ts';
import { isSimulation, judgesInProcess } from './judges.ts';
import type { Instrumented, Mutant } from './mutants.ts';

export interface TrialOptions {
  /** How long the tests of one mutant may take, by their recorded times. */
  readonly budgetMs: number;
  readonly jobs: number;
  readonly refresh?: boolean;
  readonly say: (line: string) => void;
}

export interface Verdict {
  readonly killer?: string;
  /** For a survivor, how many tests reach it and how many of those ran. */
  readonly coverage?: string;
}

/** The tests that killed the last few mutants run first. */
const recentKillerCount = 4;
/** A module's own tests get this many times the share of each other directory. */
const ownWeight = 3;

/**
 * Judges mutants without building them. All are compiled into one tree, each behind a switch, and a
 * process that stays warm runs only the tests that reach the active one.
 */
export class InProcessTrials {
  readonly #tree: string;
  readonly #numbers: ReadonlyMap<string, number>;
  readonly #coverage: Coverage;
  readonly #options: TrialOptions;
  readonly #idle: CaseProcess[] = [];
  /** The tests that cannot run twice in a process, or not without the tests before them. */
  readonly #unreliable = new Set<Case>();
  #recentKillers: Case[] = [];
  /** A 1 for each mutant that is reached while its module loads. */
  #reachedByLoading = '';

  static async prepare(sources: Instrumented[], plans: readonly Plan[], options: TrialOptions) {
    await compileTests();
    const tree = await compileVariant(sources[0].file, '');
    process.on('exit', () => rmSync(tree, { recursive: true, force: true }));
    let first = 0;
    const compiled = sources.map(({ file, mutants, source }) => {
      first += mutants.length;
      return compileFile(file, source(first - mutants.length), tree);
    });
    await Promise.all(compiled);
    const trials = new InProcessTrials(tree, sources, options);
    await trials.#record(sources, plans.filter(judgesInProcess));
    return trials;
  }

  private constructor(tree: string, sources: readonly Instrumented[], options: TrialOptions) {
    this.#tree = tree;
    this.#numbers = new Map(sources.flatMap(({ mutants }) => mutants).map(({ id }, n) => [id, n]));
    this.#coverage = new Coverage(sources);
    this.#options = options;
    for (let job = 0; job < options.jobs; job++) this.#idle.push(this.#newProcess());
  }

  async #record(sources: readonly Instrumented[], waiting: Plan[]): Promise<void> {
    const { failure, reached } = await this.#idle[0].load(sources.map(({ file }) => file));
    if (failure !== undefined) throw new Error(`the code does not load: ${failure}`);
    this.#reachedByLoading = reached;
    const { refresh = false, say } = this.#options;
    const work = async (runner: CaseProcess): Promise<void> => {
      for (let plan = waiting.shift(); plan !== undefined; plan = waiting.shift()) {
        const problems = await this.#coverage.add(plan.file, runner, refresh);
        for (const problem of problems) say(`This fails without a mutant: ${problem}`);
      }
    };
    await Promise.all(this.#idle.map(work));
  }

  async judge(mutant: Mutant): Promise<Verdict> {
    const number = this.#numbers.get(mutant.id);
    // Such a mutant must be active before its module loads, and so needs a process of its own.
    const isStatic = this.#reachedByLoading[number] === '1';
    const reaching = this.#coverage.casesReaching(mutant, isStatic);
    const chosen = this.#choose(mutant, reaching);
    const runner = this.#idle.pop();
    const mutated = isStatic ? this.#newProcess(number) : runner;
    try {
      for (const one of chosen) {
        const failure = await this.#confirmedFailure(one, number, mutated, runner);
        if (failure === undefined) continue;
        const others = this.#recentKillers.filter((other) => other !== one);
        this.#recentKillers = [one, ...others].slice(0, recentKillerCount);
        return { killer: `${one.file}: ${one.name} (${failure})` };
      }
      const ran = `${chosen.length} of ${reaching.length} tests`;
      return { coverage: reaching.length === 0 ? 'not reached in process' : ran };
    } finally {
      if (isStatic) mutated.close();
      this.#idle.push(runner);
    }
  }

  /**
   * A test kills a mutant if it fails with it, passes without it, and fails with it again. This
   * rules out flaky tests, and state that an earlier mutant has left in the process.
   */
  async #confirmedFailure(one: Case, number: number, mutated: CaseProcess, plain: CaseProcess) {
    const { failure, isLate } = await mutated.run(one, number);
    if (failure === undefined) return undefined;
    const passes = async () => (await plain.run(one, noMutant)).failure === undefined;
    if (await passes()) {
      if (isSimulation(one.file) && !isLate) return failure;
    } else {
      plain.end();
      if (!(await passes()) || !(await passes())) {
        this.#unreliable.add(one);
        this.#options.say(`This cannot run alone or twice: ${one.file}: ${one.name}`);
        plain.end();
        return undefined;
      }
    }
    return (await mutated.run(one, number)).failure;
  }

  /**
   * Returns the tests that fit the budget. The directories take turns, cheapest test first, because
   * one simulation often finds what a hundred similar unit tests miss.
   */
  #choose({ file }: Mutant, reaching: readonly Case[]): Case[] {
    const spent = new Map<string, number>();
    const turns = reaching
      .filter((one) => !this.#unreliable.has(one))
      .sort((a, b) => a.ms - b.ms)
      .map((one) => {
        const directory = one.file.replace('suites/', '').split('/')[1];
        const weight = directory === file.split('/')[1] ? ownWeight : 1;
        spent.set(directory, (spent.get(directory) ?? 0) + one.ms / weight);
        const recent = this.#recentKillers.indexOf(one);
        return { one, turn: Math.min(spent.get(directory), recent < 0 ? Infinity : one.ms / 8) };
      });
    let leftMs = this.#options.budgetMs;
    return turns
      .sort((a, b) => a.turn - b.turn)
      .filter(({ one }, at) => {
        const fits = at === 0 || one.ms <= leftMs;
        if (fits) leftMs -= one.ms;
        return fits;
      })
      .map(({ one }) => one);
  }

  #newProcess(first?: number): CaseProcess {
    return new CaseProcess(this.#tree, this.#numbers.size, first);
  }
}
