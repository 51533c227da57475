import type { Wait, Waiter } from '../../sql/waiter.ts';
import type { Consensus } from '../ports/consensus.ts';
import { SharedRequest } from './shared-request.ts';

/** Decides when this server's data is fresh enough for its sessions to serve reads. */
export interface ReadProof {
  /**
   * Returns true if a read that runs now is known to be fresh enough without contacting another
   * server.
   */
  held(): boolean;
  /** Resumes the waiter once reads that started before this call are known to be fresh enough. */
  wait(waiter: Waiter): Wait;
  /**
   * Returns whether a response that reveals data from database version `version` may be sent. If
   * not, call `wait` and check again.
   */
  mayShow(version: number): boolean;
}

/**
 * Confirms that this server is still the leader, either by checking its lease or by contacting a
 * quorum.
 */
export class LeaderProof implements ReadProof {
  readonly #consensus: Consensus;
  readonly #request: SharedRequest;

  constructor(consensus: Consensus) {
    this.#consensus = consensus;
    this.#request = new SharedRequest('a proof of leadership', () => consensus.confirmLeadership());
  }

  held(): boolean {
    return this.#consensus.holdsLeaderLease();
  }

  wait(waiter: Waiter): Wait {
    return this.#request.wait(waiter);
  }

  mayShow(): boolean {
    return true;
  }
}
