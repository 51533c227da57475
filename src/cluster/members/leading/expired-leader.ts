import type { Clock, Timer } from '../../../base/clock.ts';
import { DqliteError } from '../../../base/errors.ts';
import type { ServerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Consensus } from '../../../gateway/ports/consensus.ts';

export interface ExpiredLeaderDependencies {
  readonly self: ServerId;
  readonly consensus: Pick<Consensus, 'latest' | 'transfer'>;
  /** Returns whether this server's certificate, or the CA that signed it, has expired. */
  readonly hasExpired: () => boolean;
  /** Resolves to whether the server at `address` presents an expired certificate. */
  readonly presentsExpired: (address: string) => Promise<boolean>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const checkIntervalMs = 2000;
/** The delay after an attempt. It is long because writes are held up while a transfer runs. */
const retryAfterMs = 10_000;

/**
 * Transfers leadership away from a leader whose certificate has expired. The followers usually
 * disconnect it and elect another, but not if it connected with a different certificate that is
 * still valid. It would then stay the leader although no new client can connect to it. No transfer
 * is attempted if the certificates of all other voters have expired too.
 */
export class ExpiredLeader {
  readonly #deps: ExpiredLeaderDependencies;
  #timer: Timer | undefined;
  #attempts = 0;
  #stopped = false;

  constructor(deps: ExpiredLeaderDependencies) {
    this.#deps = deps;
  }

  start(): void {
    this.#checkAfter(checkIntervalMs);
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  #checkAfter(delayMs: number): void {
    if (this.#stopped) return;
    this.#timer = this.#deps.clock.after(delayMs, () => {
      if (this.#isNeeded()) void this.#handOver().then(() => this.#checkAfter(retryAfterMs));
      else this.#checkAfter(checkIntervalMs);
    });
  }

  #isNeeded(): boolean {
    const { consensus, hasExpired } = this.#deps;
    const { state, transferring } = consensus.latest;
    return !this.#stopped && state === 'leader' && !transferring && hasExpired();
  }

  async #handOver(): Promise<void> {
    const { consensus, logger, presentsExpired, self } = this.#deps;
    const { servers } = consensus.latest.configuration;
    const voters = servers.filter(({ id, role }) => role === 'voter' && id !== self);
    const expired = await Promise.all(voters.map(({ address }) => presentsExpired(address)));
    const valid = voters.filter((_, at) => !expired[at]);
    if (valid.length === 0 || !this.#isNeeded()) return;
    // If any voter will do, let Raft pick the best one. Otherwise try the valid ones in turn, since
    // a voter that is down also presents no expired certificate.
    const target =
      valid.length < voters.length ? valid[this.#attempts++ % valid.length] : undefined;
    logger.warn({}, "this server's certificate has expired: transferring leadership");
    try {
      await consensus.transfer(target?.id);
    } catch (error) {
      if (!(error instanceof DqliteError)) throw error;
      if (!this.#stopped) logger.warn({ err: error }, 'leadership could not be handed over');
    }
  }
}
