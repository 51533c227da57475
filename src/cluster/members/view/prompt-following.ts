import { setTimeout as sleep } from 'node:timers/promises';
import { DqliteError } from '../../../base/errors.ts';
import type { Index } from '../../../base/ids.ts';
import type { Consensus } from '../../../gateway/ports/consensus.ts';
import { type NewestEntryDependencies, NewestEntryQueries } from './newest-entry.ts';

export interface PromptFollowingDependencies extends NewestEntryDependencies {
  readonly consensus: Pick<Consensus, 'latest' | 'untilApplied'>;
  readonly machine: { readonly follows: boolean; readonly appliedIndex: Index };
}

/**
 * The minimum interval between a follower's polls of the leader for new entries, depending on the
 * result of the last poll. `afterNews` applies when the leader reported a new entry.
 */
const intervalsMs = {
  afterNews: 2,
  /**
   * The interval after a poll for which the leader had no new entry. A leader on an earlier release
   * responds immediately in that case instead of holding the poll open, so polling without a pause
   * would be a busy loop.
   */
  withoutNews: 20,
  /**
   * The interval when there is no leader to poll: this server is the leader itself, knows of no
   * leader, or follows a C dqlite server.
   */
  withoutResponse: 100,
};

/** The timeout for a poll. The leader holds a poll open for at most one second. */
const responseTimeoutMs = 2000;

/**
 * Makes a follower apply each commit promptly, by long-polling the leader for the next entry.
 * Otherwise, a follower only learns of a commit with the next entry or heartbeat, and may receive
 * its entries in batches. The poll only runs on demand, so a follower without subscribers incurs no
 * cost.
 */
export class PromptFollowing {
  readonly #deps: PromptFollowingDependencies;
  readonly #queries: NewestEntryQueries;
  #isWanted = false;
  #isRunning = false;

  constructor(deps: PromptFollowingDependencies) {
    this.#deps = deps;
    this.#queries = new NewestEntryQueries(deps);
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
      const intervalMs = machine.follows ? await this.#askInTime() : intervalsMs.withoutResponse;
      const restMs = askedAt + intervalMs - performance.now();
      if (restMs > 0) await sleep(restMs, undefined, { ref: false });
    }
    this.#isRunning = false;
  }

  /** Polls once, and resolves to the interval until the next poll. */
  #askInTime(): Promise<number> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(resolve, responseTimeoutMs, 0).unref();
      this.#ask()
        .then(resolve, reject)
        .finally(() => clearTimeout(timer));
    });
  }

  async #ask(): Promise<number> {
    const { consensus, machine } = this.#deps;
    const after = machine.appliedIndex;
    try {
      const entry = await this.#queries.ask(after);
      await consensus.untilApplied(entry);
      return entry.index > after ? intervalsMs.afterNews : intervalsMs.withoutNews;
    } catch (error) {
      if (!(error instanceof DqliteError)) throw error;
      return intervalsMs.withoutResponse;
    }
  }
}
