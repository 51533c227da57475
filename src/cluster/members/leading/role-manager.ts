import type { Clock } from '../../../base/clock.ts';
import { DqliteError } from '../../../base/errors.ts';
import type { Instant, ServerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Consensus } from '../../../gateway/ports/consensus.ts';
import type { Server } from '../../../protocol/log.ts';
import type { RaftStatus } from '../../../raft/status.ts';
import {
  type MemberView,
  memberToForget,
  nextRoleChange,
  type RoleChange,
  type RoleTargets,
} from './role-decision.ts';

/** The log message for a promotion or demotion. */
export const roleChanged = 'role changed';

/** What a member reports about itself. */
export interface MemberDescription {
  readonly failureDomain: bigint;
  readonly weight: bigint;
}

export interface RoleManagerDependencies {
  readonly self: ServerId;
  readonly targets: RoleTargets;
  /** The interval at which members are polled. */
  readonly intervalMs: number;
  /** A member that has not responded for this long is removed. 0 disables removal. */
  readonly forgetAfterMs: number;
  /**
   * The Raft election timeout. A follower is considered to be in contact with the leader if less
   * than this much time has passed since it last responded to a replication message.
   */
  readonly electionTimeoutMs: number;
  readonly consensus: Pick<Consensus, 'latest' | 'change'>;
  /** Returns the local Raft status. Rejects if Raft has stopped. */
  readonly status: () => Promise<RaftStatus | undefined>;
  /**
   * Queries the member at `address`. This uses the client protocol, which C servers also support.
   */
  readonly describe: (address: string, signal: AbortSignal) => Promise<MemberDescription>;
  /** Describes this server, which may not be able to connect to its own address. */
  readonly describeSelf: () => MemberDescription;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * The leader considers a member lost, and therefore due for replacement, once the member has failed
 * this many consecutive polls and has also stopped responding to replication messages.
 */
const lostAfterPolls = 3;
/** The timeout for polling a member. */
const pollTimeoutMs = 2000;
/**
 * How long a member is ineligible for a new role after a change has failed, for example because it
 * could not catch up.
 */
const retryAfterMs = 10_000;

/** Members that acknowledge heartbeats are polled only this often, for a changed failure domain. */
const settledPollMs = 60_000;

/** The polling state of one member. */
interface Poll {
  description: MemberDescription;
  /** The number of consecutive failed polls. */
  failures: number;
  failingSince: Instant;
  /** The member is ineligible for a new role until this time. See `retryAfterMs`. */
  barredUntil: Instant;
}

/**
 * Maintains the target numbers of voters and standbys while this server is the leader. It polls all
 * members, and applies the changes that `nextRoleChange` chooses, one at a time.
 */
export class RoleManager {
  readonly #deps: RoleManagerDependencies;
  readonly #polls = new Map<ServerId, Poll>();
  #stopped = false;
  #woken = false;
  /** Set while the last poll has reached every member, and has found nothing to change. */
  #settledAt: Instant | undefined;
  #wake: (() => void) | undefined;
  /**
   * The last role change that was skipped because it would have left too few responsive voters. It
   * is remembered so that the warning is logged only once.
   */
  #withheld = '';

  constructor(deps: RoleManagerDependencies) {
    this.#deps = deps;
  }

  /** Runs until `stop`. Never rejects. */
  async run(): Promise<void> {
    while (!this.#stopped) {
      const changed = this.#leads() && (await this.#round());
      if (!changed) await this.#pause();
    }
  }

  /** Triggers an immediate poll. Call it whenever something in the cluster has changed. */
  wake(): void {
    this.#woken = true;
    this.#settledAt = undefined;
    this.#wake?.();
  }

  stop(): void {
    this.#stopped = true;
    this.wake();
  }

  #leads(): boolean {
    const { state, ready, transferring } = this.#deps.consensus.latest;
    return !this.#stopped && state === 'leader' && ready && !transferring;
  }

  /**
   * Polls all members and makes at most one change. Returns true if another change may follow
   * immediately.
   */
  async #round(): Promise<boolean> {
    const { consensus, logger, self, targets } = this.#deps;
    const { servers } = consensus.latest.configuration;
    this.#forgetOthersThan(servers);
    try {
      if (await this.#isStillSettled(servers)) return false;
      this.#settledAt = undefined;
      await Promise.all(servers.map((server) => this.#poll(server)));
      const raft = await this.#deps.status();
      if (raft === undefined || !this.#leads()) return false;
      const members = raft.configuration.servers.map((server) => this.#view(server, raft));
      const change = nextRoleChange(members, self, targets);
      if (change === undefined && !this.#woken && members.every(({ responds }) => responds)) {
        this.#settledAt = this.#deps.clock.now();
      }
      return change === undefined ? await this.#forget(members) : await this.#make(change);
    } catch (error) {
      if (!this.#stopped) logger.warn({ err: error }, 'cannot check the roles of the members');
      return false;
    }
  }

  /** Returns whether a poll, which costs a connection to each member, could change nothing. */
  async #isStillSettled(servers: readonly Server[]): Promise<boolean> {
    const { clock, forgetAfterMs, intervalMs, self, status } = this.#deps;
    if (this.#settledAt === undefined || clock.now() - this.#settledAt >= settledPollMs)
      return false;
    // In such a cluster, a lost voter keeps its role, because nobody could replace it.
    const isFixed = servers.length % 2 === 1 && servers.every(({ role }) => role === 'voter');
    if (isFixed && forgetAfterMs === 0) return true;
    const heardSince = clock.now() - intervalMs / 4;
    const heard = (await status())?.peers.filter(
      ({ heardAt, state }) => state !== 'idle' && heardAt > heardSince,
    );
    return servers.every(({ id }) => id === self || heard?.some((peer) => peer.id === id));
  }

  async #make(change: RoleChange): Promise<boolean> {
    const { clock, consensus, logger } = this.#deps;
    const { member, role, because, quorum, safe } = change;
    const { id, address, role: before } = member;
    const fields = { server: id, address, from: before, to: role, because, quorum };
    if (!safe) {
      const withheld = `${id} ${role} ${quorum}`;
      if (withheld !== this.#withheld) {
        logger.warn(fields, 'skipped a role change, because the cluster would lose its quorum');
      }
      this.#withheld = withheld;
      return false;
    }
    this.#withheld = '';
    try {
      await consensus.change({ kind: 'assign', id, role });
      logger.info(fields, roleChanged);
      return true;
    } catch (error) {
      if (!(error instanceof DqliteError)) throw error;
      const poll = this.#polls.get(id);
      // Do not penalize the member for `changeInProgress`, which only means that another change,
      // perhaps an operator's, has not finished yet.
      const isBusy = error.code === 'changeInProgress';
      if (poll !== undefined && !isBusy) poll.barredUntil = later(clock.now(), retryAfterMs);
      logger.warn({ ...fields, err: error }, 'cannot change a role');
      return false;
    }
  }

  async #forget(members: readonly MemberView[]): Promise<boolean> {
    const { consensus, forgetAfterMs, logger } = this.#deps;
    const member = forgetAfterMs === 0 ? undefined : memberToForget(members, forgetAfterMs);
    if (member === undefined) return false;
    const fields = { server: member.id, address: member.address, silentMs: member.silentMs };
    try {
      await consensus.change({ kind: 'remove', id: member.id });
      logger.warn(fields, 'removed an unresponsive member: see --forget-after');
      return true;
    } catch (error) {
      if (!(error instanceof DqliteError)) throw error;
      logger.warn({ ...fields, err: error }, 'cannot remove an unresponsive member');
      return false;
    }
  }

  #view(server: Server, raft: RaftStatus): MemberView {
    const { clock, consensus, electionTimeoutMs, intervalMs, self } = this.#deps;
    const now = clock.now();
    const poll = this.#polls.get(server.id);
    const { failureDomain, weight } = poll?.description ?? { failureDomain: 0n, weight: 0n };
    const follower = raft.peers.find(({ id }) => id === server.id);
    const getsLog = follower !== undefined && follower.state !== 'idle';
    const acknowledges =
      server.id === self || (getsLog && now - follower.heardAt < electionTimeoutMs);
    const failures = poll?.failures ?? 0;
    const silentMs = failures === 0 ? 0 : now - (poll?.failingSince ?? now);
    return {
      ...server,
      responds: failures === 0 && poll !== undefined && now >= poll.barredUntil,
      acknowledges,
      lost:
        !acknowledges &&
        failures >= lostAfterPolls &&
        // Timers are inexact, so round to whole intervals.
        Math.round(silentMs / intervalMs) >= lostAfterPolls - 1,
      silentMs,
      isWitness: (server.id === self ? consensus.latest : follower)?.isWitness === true,
      failureDomain,
      weight,
    };
  }

  async #poll({ id, address }: Server): Promise<void> {
    const { clock, describe, describeSelf, self } = this.#deps;
    const poll = this.#polls.get(id) ?? newPoll();
    this.#polls.set(id, poll);
    const startedAt = clock.now();
    try {
      poll.description =
        id === self ? describeSelf() : await describe(address, AbortSignal.timeout(pollTimeoutMs));
      poll.failures = 0;
    } catch {
      if (poll.failures === 0) poll.failingSince = startedAt;
      poll.failures += 1;
    }
  }

  #forgetOthersThan(servers: readonly Server[]): void {
    const ids = new Set(servers.map(({ id }) => id));
    for (const id of this.#polls.keys()) if (!ids.has(id)) this.#polls.delete(id);
  }

  async #pause(): Promise<void> {
    if (!this.#woken && !this.#stopped) {
      await new Promise<void>((resolve) => {
        const timer = this.#deps.clock.after(this.#deps.intervalMs, resolve);
        this.#wake = () => {
          timer.cancel();
          resolve();
        };
      });
    }
    this.#wake = undefined;
    this.#woken = false;
    // If this server is no longer the leader, discard the poll results. They would be stale by the
    // time it becomes the leader again.
    if (!this.#leads()) this.#polls.clear();
  }
}

function newPoll(): Poll {
  const never = Number.NEGATIVE_INFINITY as Instant;
  const description = { failureDomain: 0n, weight: 0n };
  return { description, failures: 0, failingSince: never, barredUntil: never };
}

function later(at: Instant, ms: number): Instant {
  return (at + ms) as Instant;
}
