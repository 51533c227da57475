import type { Clock, Timer } from '../../../base/clock.ts';
import type { ServerId } from '../../../base/ids.ts';
import {
  type CapabilityReport,
  hasExtensions,
  ownCapabilities,
} from '../../../protocol/capabilities.ts';
import type { Report } from '../../../protocol/report.ts';
import type { Transition } from '../../../raft/events.ts';

/** The delay between two polls of a member. It starts short, and doubles while there is no response. */
const pollDelayMs = { first: 1000, max: 10_000 };
/** The delay while nothing happens that could change a member's report. */
const quietDelayMs = 60_000;

/** The fields of `PageStore` through which writers learn what the members support. */
export interface SupportedFeatures {
  takesParts: boolean;
  takesDeltas: () => boolean;
  readonly memberCapabilities: Map<ServerId, CapabilityReport>;
}

export interface MemberCapabilitiesDependencies {
  readonly self: ServerId;
  /** The value of this server's --page-deltas. */
  readonly acceptsDeltas: boolean;
  readonly clock: Clock;
  readonly latest: () => Pick<Transition, 'configuration' | 'state'>;
  /**
   * Fetches a member's report. Resolves to undefined if the member is a C server, and
   * rejects if it does not respond.
   */
  readonly report: (address: string) => Promise<Report | undefined>;
  /** Returns a number that grows when an entry is applied or a member restarts. */
  readonly eventCount?: () => number;
  readonly features: SupportedFeatures;
  /** Called on the leader when a member needs a snapshot that covers this delta. */
  readonly onMismatch: (index: number) => void;
}

interface Member {
  /** Undefined until the member has responded. A member that is down keeps its last response. */
  report?: CapabilityReport;
  acceptsDeltas?: boolean;
  /** Set while a new leader asks again, because a restart may have changed `acceptsDeltas`. */
  isUnconfirmed?: boolean;
  isAsked?: boolean;
  /** The value of `eventCount` before the last poll. */
  askedCount?: number | undefined;
  /** Equals `askedCount` if that poll left nothing to follow up. */
  settledCount?: number | undefined;
  askAt: number;
  delayMs: number;
}

/**
 * Keeps the table of what each member supports, and enables the features that all of them do.
 * Followers keep the table too, so that a new leader knows about a member that is down.
 */
export class MemberCapabilities {
  readonly #deps: MemberCapabilitiesDependencies;
  readonly #members = new Map<ServerId, Member>();
  #leads = false;
  #publishAt = 0;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(deps: MemberCapabilitiesDependencies) {
    this.#deps = deps;
    deps.features.memberCapabilities.set(deps.self, ownCapabilities);
    deps.features.takesDeltas = () => this.#allAcceptDeltas();
  }

  /** Polls the members until `stop` is called. */
  start(): void {
    this.#poll();
    this.#timer = this.#deps.clock.after(pollDelayMs.first, () => this.start());
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /** Call this whenever the members or the leader may have changed. */
  raftStateChanged(): void {
    if (this.#isStopped) return;
    this.#publishAt = 0;
    for (const member of this.#members.values())
      if (member.report?.limits !== true) member.askAt = 0;
    this.#poll();
  }

  #allAcceptDeltas(): boolean {
    const { acceptsDeltas, latest, self } = this.#deps;
    const accepts = ({ id }: { readonly id: ServerId }): boolean => {
      const member = this.#members.get(id);
      return id === self || (member?.acceptsDeltas === true && !member.isUnconfirmed);
    };
    return acceptsDeltas && this.#leads && latest().configuration.servers.every(accepts);
  }

  #poll(): void {
    const { acceptsDeltas, clock, latest, self } = this.#deps;
    const { configuration, state } = latest();
    const others = configuration.servers.filter(({ id }) => id !== self);
    const count = this.#deps.eventCount?.();
    const isNewLeader = state === 'leader' && !this.#leads;
    this.#leads = state === 'leader';
    // An id may come back with another release.
    for (const id of this.#members.keys()) {
      if (others.some((one) => one.id === id)) continue;
      this.#members.delete(id);
      this.#deps.features.memberCapabilities.delete(id);
    }
    for (const { address, id, role } of others) {
      const member = this.#members.get(id) ?? { askAt: 0, delayMs: 0 };
      this.#members.set(id, member);
      member.isUnconfirmed ||= isNewLeader;
      const isWanted =
        this.#leads || member.report?.limits !== true || (acceptsDeltas && !member.acceptsDeltas);
      // Only a leader notices a restart, and not that of a spare.
      const isQuiet =
        this.#leads && role !== 'spare' && count !== undefined && count === member.settledCount;
      const dueAt = member.askAt + (isQuiet ? quietDelayMs - member.delayMs : 0);
      const isDue = clock.now() >= dueAt || member.isUnconfirmed;
      if (isWanted && isDue && !member.isAsked) void this.#ask(id, address, member);
    }
    if (clock.now() >= this.#publishAt) this.#publish();
  }

  /** Runs periodically too, because an attempt to add a member clears `takesParts`, and may fail. */
  #publish(): void {
    const { clock, features, latest, self } = this.#deps;
    const { servers } = latest().configuration;
    const reportOf = (id: ServerId) => this.#members.get(id)?.report;
    this.#publishAt = clock.now() + pollDelayMs.max;
    features.takesParts =
      servers.length > 0 && servers.every(({ id }) => id === self || hasExtensions(reportOf(id)));
  }

  async #ask(id: ServerId, address: string, member: Member): Promise<void> {
    const count = this.#deps.eventCount?.();
    // The member may lag behind an event, so it takes a second poll to settle.
    const isRepeat = count === member.askedCount;
    member.askedCount = count;
    member.settledCount = undefined;
    member.isAsked = true;
    member.delayMs = Math.min(Math.max(pollDelayMs.first, 2 * member.delayMs), pollDelayMs.max);
    try {
      const report = await this.#deps.report(address);
      if ((report?.id ?? id) === id && !this.#isStopped) this.#record(id, member, report);
      if (isRepeat && report?.member && !report.member.deltas?.mismatchIndex)
        member.settledCount = count;
    } catch {
      // The member is asked again after the delay.
    }
    member.isAsked = false;
    member.isUnconfirmed = false;
    member.askAt = this.#deps.clock.now() + member.delayMs;
  }

  #record(id: ServerId, member: Member, report: Report | undefined): void {
    const before = member.report;
    member.report = report ?? {};
    this.#deps.features.memberCapabilities.set(id, member.report);
    const hasChanged = hasExtensions(before) !== hasExtensions(report);
    if (before === undefined || hasChanged) this.#publish();
    // A server that is still starting does not report its settings yet.
    if (report !== undefined && report.member === undefined) return;
    const deltas = report?.member?.deltas;
    member.acceptsDeltas = deltas?.isOn === true;
    member.delayMs = pollDelayMs.max;
    if (this.#leads && deltas?.mismatchIndex) this.#deps.onMismatch(deltas.mismatchIndex);
  }
}
