import type { Shared } from '../../gateway/sessions/shared.ts';

/** How often a server with live queries confirms that it is up to date. */
const confirmMs = 1000;
/**
 * If no confirmation arrives within this time, the server may be partitioned, and its results may
 * be stale.
 */
export const staleAfterMs = 3000;

type ContactDependencies = Pick<Shared, 'followerReads' | 'leaderProof' | 'machine'>;

/**
 * Verifies that this server is still receiving all commits. A partitioned server sees no changes,
 * and would otherwise assume that its results are current.
 */
export class ClusterContact {
  /** Every write acknowledged before this time has been applied on this server. */
  confirmedAt = Number.NEGATIVE_INFINITY;
  readonly #deps: ContactDependencies;
  #timer: NodeJS.Timeout | undefined;

  constructor(deps: ContactDependencies) {
    this.#deps = deps;
  }

  /**
   * Runs `confirm` periodically until `stop` is called.
   * @param onStale called after each failed attempt while the last confirmation is older than
   * `staleAfterMs`
   */
  start(onStale: () => void): void {
    const startedAt = performance.now();
    let isAsking = false;
    const checkContact = async (): Promise<void> => {
      if (isAsking) return;
      isAsking = true;
      const isConfirmed = await this.confirm();
      isAsking = false;
      const since = Math.max(startedAt, this.confirmedAt);
      if (!isConfirmed && performance.now() - since > staleAfterMs) onStale();
    };
    this.#timer = setInterval(checkContact, confirmMs).unref();
    void checkContact();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /**
   * Reports whether this server has applied every write acknowledged before the call. This is the
   * same check that a read performs.
   */
  async confirm(): Promise<boolean> {
    const { followerReads, leaderProof, machine } = this.#deps;
    const askedAt = performance.now();
    const leads = machine.leadingTerm !== undefined;
    if (!leads && !machine.follows) return false;
    const isConfirmed =
      (leads && leaderProof.held()) ||
      (await new Promise<boolean>((resolve) => {
        const waiter = { resume: () => resolve(true), fail: () => resolve(false) };
        (leads ? leaderProof : followerReads).wait(waiter);
      }));
    if (isConfirmed) this.confirmedAt = Math.max(this.confirmedAt, askedAt);
    return isConfirmed;
  }
}
