import type { Clock } from '../../base/clock.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Report } from '../../protocol/report.ts';
import type { Transition } from '../../raft/events.ts';

/** The delay between two polls of a member. It starts short, and doubles while there is no response. */
const pollDelayMs = { first: 1000, max: 10_000 };

export interface DeltaAgreementDependencies {
  readonly self: ServerId;
  /** The value of this server's --page-deltas. */
  readonly isOn: boolean;
  readonly clock: Pick<Clock, 'now'>;
  readonly latest: () => Pick<Transition, 'configuration' | 'state'>;
  /** Fetches a member's report. Resolves to undefined if it is too old to have one. */
  readonly report: (address: string) => Promise<Report | undefined>;
  /** Called on the leader when a member needs a snapshot that covers this entry. */
  readonly onMismatch: (index: number) => void;
}

interface Member {
  accepts: boolean;
  isAsked: boolean;
  askAt: number;
  delayMs: number;
}

/**
 * Decides whether the leader may write deltas: only while every member has --page-deltas on. Followers
 * keep track too, so that a new leader knows about a member that is down.
 */
export class DeltaAgreement {
  readonly #deps: DeltaAgreementDependencies;
  readonly #members = new Map<ServerId, Member>();
  #leads = false;
  /** The members whose response predates this server's leadership, and that it is asking again. */
  #unconfirmed = new Set<ServerId>();

  constructor(deps: DeltaAgreementDependencies) {
    this.#deps = deps;
  }

  /** Whether all current members accept deltas. */
  get isUnanimous(): boolean {
    const { isOn, latest, self } = this.#deps;
    const accepts = (id: ServerId): boolean =>
      id === self || (this.#members.get(id)?.accepts === true && !this.#unconfirmed.has(id));
    return isOn && this.#leads && latest().configuration.servers.every(({ id }) => accepts(id));
  }

  /** Asks the members that are due. Call this every second, and after every Raft transition. */
  poll(): void {
    const { clock, isOn, latest, self } = this.#deps;
    const { configuration, state } = latest();
    const others = configuration.servers.filter(({ id }) => id !== self);
    if (state === 'leader' && !this.#leads) this.#unconfirmed = new Set(others.map(({ id }) => id));
    this.#leads = state === 'leader';
    // An id may come back with another release.
    for (const id of this.#members.keys()) {
      if (!others.some((one) => one.id === id)) this.#members.delete(id);
    }
    for (const { address, id } of others) {
      const member = this.#members.get(id) ?? {
        accepts: false,
        isAsked: false,
        askAt: 0,
        delayMs: 0,
      };
      this.#members.set(id, member);
      const isWanted = this.#leads || (isOn && !member.accepts);
      const isDue = clock.now() >= member.askAt || this.#unconfirmed.has(id);
      if (isWanted && isDue && !member.isAsked) void this.#ask(id, address, member);
    }
  }

  async #ask(id: ServerId, address: string, member: Member): Promise<void> {
    const { clock, onMismatch, report } = this.#deps;
    member.isAsked = true;
    member.delayMs = Math.min(Math.max(pollDelayMs.first, 2 * member.delayMs), pollDelayMs.max);
    try {
      const found = await report(address);
      if (found === undefined || (found.id === id && found.member !== undefined)) {
        const deltas = found?.member?.deltas;
        member.accepts = deltas?.isOn === true;
        member.delayMs = pollDelayMs.max;
        if (this.#leads && deltas?.mismatchIndex) onMismatch(deltas.mismatchIndex);
      }
    } catch {
      // A member that is down keeps its last response.
    }
    member.isAsked = false;
    member.askAt = clock.now() + member.delayMs;
    this.#unconfirmed.delete(id);
  }
}
