import { setTimeout as sleep } from 'node:timers/promises';
import { DqliteError } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import type { Consensus } from '../../gateway/ports/consensus.ts';
import { type NewestEntryDependencies, NewestEntryQuestions } from './newest-entry.ts';

/** The dependencies of `PromptFollowing`. */
export interface PromptFollowingDependencies extends NewestEntryDependencies {
  readonly consensus: Pick<Consensus, 'latest' | 'untilApplied'>;
  readonly machine: { readonly follows: boolean; readonly appliedIndex: Index };
}

/** The shortest time from one question to the next. */
const intervalsMs = {
  afterNews: 2,
  /** Leaders of earlier releases answer at once, also without a new entry. */
  withoutNews: 20,
  /** This server leads, knows no leader, or follows a C server. */
  withoutAnswer: 100,
};

/** A leader holds a question back for a second at most. */
const answerWithinMs = 2000;

/**
 * Lets a follower apply each commit at once. Otherwise the follower hears of a commit with the next entry or heartbeat, and may get its
 * entries in batches. One question for the next entry always waits at the leader, so a follower without subscribers costs nothing.
 */
export class PromptFollowing {
  readonly #deps: PromptFollowingDependencies;
  readonly #questions: NewestEntryQuestions;
  #isWanted = false;
  #isRunning = false;

  constructor(deps: PromptFollowingDependencies) {
    this.#deps = deps;
    this.#questions = new NewestEntryQuestions(deps);
  }

  want(isWanted: boolean): void {
    this.#isWanted = isWanted;
    if (isWanted && !this.#isRunning) void this.#run();
  }

  async #run(): Promise<void> {
    const { machine, signal } = this.#deps;
    this.#isRunning = true;
    while (this.#isWanted && !signal.aborted) {
      const askedAt = performance.now();
      const intervalMs = machine.follows ? await this.#askInTime() : intervalsMs.withoutAnswer;
      const restMs = askedAt + intervalMs - performance.now();
      if (restMs > 0) await sleep(restMs, undefined, { ref: false });
    }
    this.#isRunning = false;
  }

  /** Resolves with the interval until the next question. */
  #askInTime(): Promise<number> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(resolve, answerWithinMs, 0).unref();
      this.#ask()
        .then(resolve, reject)
        .finally(() => clearTimeout(timer));
    });
  }

  async #ask(): Promise<number> {
    const { consensus, machine } = this.#deps;
    const after = machine.appliedIndex;
    try {
      const entry = await this.#questions.ask(after);
      await consensus.untilApplied(entry);
      return entry.index > after ? intervalsMs.afterNews : intervalsMs.withoutNews;
    } catch (error) {
      if (!(error instanceof DqliteError)) throw error;
      return intervalsMs.withoutAnswer;
    }
  }
}
