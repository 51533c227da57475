import type { ServerId } from '../../../base/ids.ts';
import type { Server } from '../../../protocol/log.ts';
import type { MemberReport, Report } from '../../../protocol/report.ts';
import { majority } from '../../../raft/quorum.ts';

export interface MismatchRepairDependencies {
  readonly self: ServerId;
  readonly members: () => readonly Server[];
  readonly report: (address: string) => Promise<Report | undefined>;
  /** Sets this server's log and snapshots aside, and restarts it without them. */
  readonly startOver: () => Promise<void>;
}

/**
 * Repairs a server whose pages do not match a committed delta, by replacing its data with the
 * leader's.
 *
 * If the leader's base was the wrong one, every follower sees a mismatch at once. A server that
 * starts over cannot vote for a while, so they take turns, and none leaves unless the others are a
 * quorum. Until then it keeps its log and its vote.
 */
export class MismatchRepair {
  readonly #deps: MismatchRepairDependencies;
  #isLeaving = false;

  constructor(deps: MismatchRepairDependencies) {
    this.#deps = deps;
  }

  /** Whether the other members must no longer count on this server's vote. */
  get isLeaving(): boolean {
    return this.#isLeaving;
  }

  /** Starts over if that is safe now. Calls must not overlap. */
  async attempt(index: number): Promise<void> {
    if (this.#isLeaving || !(await this.#mayLeave(index))) return;
    // Announce first and then check again, so that two servers cannot count on each other.
    this.#isLeaving = true;
    if (await this.#mayLeave(index)) await this.#deps.startOver();
    else this.#isLeaving = false;
  }

  async #mayLeave(index: number): Promise<boolean> {
    const { members, report, self } = this.#deps;
    const voters = members().filter(({ role }) => role === 'voter');
    const present: (MemberReport & { readonly id: ServerId })[] = [];
    await Promise.all(
      voters.map(async ({ address, id }) => {
        const found = id === self ? undefined : await report(address).catch(() => undefined);
        if (found?.id === id && found.member?.awaitsAdmission !== true && found.member) {
          present.push({ ...found.member, id });
        }
      }),
    );
    // With an older snapshot, the leader would send the same delta again.
    const hasSource = present.some(
      ({ deltas, state }) => state === 'leader' && (deltas?.snapshotIndex ?? index) >= index,
    );
    const isNext = !present.some(({ deltas, id }) => id < self && deltas?.mismatchIndex);
    return hasSource && isNext && present.length >= majority(voters.length);
  }
}
