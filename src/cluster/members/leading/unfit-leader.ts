import type { Clock, Timer } from '../../../base/clock.ts';
import { DqliteError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Consensus } from '../../../gateway/ports/consensus.ts';

export interface UnfitLeaderDependencies {
  readonly consensus: Pick<Consensus, 'latest' | 'transfer'>;
  /** Returns why this server has stopped serving databases, or undefined if it has not. */
  readonly stoppedBecause: () => string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * The delay before a failed leadership transfer is retried. Client writes are rejected during this
 * delay, whereas during a transfer they are held until it finishes.
 */
const retryAfterMs = 10_000;

/**
 * Transfers leadership to another voter if this server is the leader but cannot serve clients,
 * either because it has stopped serving databases or because its disk is full. If too few other
 * voters have enough disk space to commit writes, a leader with a full disk remains the leader and
 * rejects writes instead. Raft decides which case applies.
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
   * Starts a leadership transfer if one is needed. Call this when this server's Raft state changes,
   * or when it stops serving databases. The transfer starts before this method returns, so writes
   * wait for the new leader instead of being rejected.
   */
  raftStateChanged(): void {
    const { consensus, stoppedBecause } = this.#deps;
    const { ready, shouldHandOver, state, transferring } = consensus.latest;
    const servesNothing = state === 'leader' && stoppedBecause() !== undefined;
    const isUnfit = servesNothing || (shouldHandOver && ready);
    if (!isUnfit || transferring || this.#stopped) return;
    if (this.#handingOver || this.#retry !== undefined) return;
    const reason = servesNothing ? 'serves no databases' : 'has a full disk';
    void this.#handOver(`this server ${reason}: transferring leadership`);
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
      this.#retry = clock.after(retryAfterMs, () => {
        this.#retry = undefined;
        this.raftStateChanged();
      });
    }
    this.#handingOver = false;
  }
}
