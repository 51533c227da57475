import type { Shared } from '../gateway/sessions/shared.ts';

/** How often a server with live queries makes sure that it has the newest data. */
const CONFIRM_MS = 1000;
/** Without a confirmation for this time, silence does not mean any more that nothing has changed. */
export const DOUBT_MS = 3000;

type ContactDependencies = Pick<Shared, 'followerReads' | 'leaderProof' | 'machine'>;

/** Finds out whether this server hears of all commits. One that is cut off sees no change, and would take its results for current. */
export class ClusterContact {
  /** Everything that was acknowledged before this moment is applied here. */
  confirmedAt = Number.NEGATIVE_INFINITY;
  readonly #deps: ContactDependencies;
  #timer: NodeJS.Timeout | undefined;

  constructor(deps: ContactDependencies) {
    this.#deps = deps;
  }

  /** Confirms again and again until `stop`. @param onDoubt called each time while the last confirmation is too old */
  start(onDoubt: () => void): void {
    const startedAt = performance.now();
    let isAsking = false;
    const look = async (): Promise<void> => {
      if (isAsking) return;
      isAsking = true;
      const isConfirmed = await this.confirm();
      isAsking = false;
      const since = Math.max(startedAt, this.confirmedAt);
      if (!isConfirmed && performance.now() - since > DOUBT_MS) onDoubt();
    };
    this.#timer = setInterval(look, CONFIRM_MS).unref();
    void look();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** Whether everything that was acknowledged before this call is applied here: the proof that a read needs. */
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
