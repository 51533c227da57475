import type { Clock, Timer } from '../../base/clock.ts';
import { DqliteError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Consensus } from '../../gateway/ports/consensus.ts';

/** The dependencies of `UnfitLeader`. */
export interface UnfitLeaderDependencies {
  readonly consensus: Pick<Consensus, 'latest' | 'transfer'>;
  /** Why this server serves no databases. Undefined: it does. */
  readonly stoppedBecause: () => string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The pause after a failed attempt. Writes are refused during the pause, and wait during an attempt. */
const RETRY_AFTER_MS = 10_000;

/**
 * Hands leadership to another voter when this server leads, but cannot serve its clients. Either it serves no databases any more, or its disk is
 * full. When too few other voters have space to commit writes, a server with a full disk keeps leadership and refuses writes. Raft decides which case
 * it is.
 */
export class UnfitLeader {
  readonly #deps: UnfitLeaderDependencies;
  #handingOver = false;
  #retry: Timer | undefined;
  #stopped = false;

  constructor(deps: UnfitLeaderDependencies) {
    this.#deps = deps;
  }

  /**
   * Call this when the place of this server in the cluster has changed, or when it serves no databases any more. If a handover is needed, it has begun when this
   * returns. So writes wait for the new leader, and none is refused.
   */
  placeChanged(): void {
    const { consensus, stoppedBecause } = this.#deps;
    const { ready, shouldHandOver, state, transferring } = consensus.latest;
    const servesNothing = state === 'leader' && stoppedBecause() !== undefined;
    const isUnfit = servesNothing || (shouldHandOver && ready);
    if (!isUnfit || transferring || this.#stopped) return;
    if (this.#handingOver || this.#retry !== undefined) return;
    const reason = servesNothing ? 'serves no databases' : 'has a full disk';
    void this.#handOver(`this server ${reason}: leadership goes to another one`);
  }

  stop(): void {
    this.#stopped = true;
    this.#retry?.cancel();
  }

  async #handOver(why: string): Promise<void> {
    const { clock, consensus, logger } = this.#deps;
    this.#handingOver = true;
    logger.warn({}, why);
    try {
      await consensus.transfer(undefined);
    } catch (error) {
      if (!(error instanceof DqliteError)) throw error;
      if (this.#stopped) return;
      logger.warn({ err: error }, 'leadership could not be handed over');
      this.#retry = clock.after(RETRY_AFTER_MS, () => {
        this.#retry = undefined;
        this.placeChanged();
      });
    }
    this.#handingOver = false;
  }
}
