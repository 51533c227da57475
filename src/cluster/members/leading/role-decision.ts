import type { ServerId } from '../../../base/ids.ts';
import type { Role, Server } from '../../../protocol/log.ts';
import { majority } from '../../../raft/quorum.ts';

/** What the leader knows about a member when it assigns roles. */
export interface MemberView extends Server {
  /**
   * Whether the member can be considered for promotion. This requires that it responded to the
   * leader's last poll, and that no recent attempt to change its role has failed.
   */
  readonly responds: boolean;
  /**
   * Whether the member has acknowledged the leader's replication messages within the last election
   * timeout. Always false for spares, which do not receive the log.
   */
  readonly acknowledges: boolean;
  /**
   * Whether the member should be replaced because, for too long, it has neither responded to polls
   * nor acknowledged replication messages.
   */
  readonly lost: boolean;
  /** How long the member has been failing to respond to polls. */
  readonly silentMs: number;
  /**
   * Whether the member was started with --witness. The leader knows this only for members that have
   * responded to replication messages.
   */
  readonly isWitness: boolean;
  /** The member's rack, zone or site. Voters are spread across failure domains. */
  readonly failureDomain: bigint;
  /** Members with a lower weight are preferred. */
  readonly weight: bigint;
}

/** The target numbers of voters and standbys. */
export interface RoleTargets {
  readonly voters: number;
  readonly standbys: number;
}

/** The assignment of a new role to a member. */
export interface RoleChange {
  readonly member: MemberView;
  readonly role: Role;
  readonly because: string;
  /**
   * A log message that states how many voters will be responsive after the change, and how many are
   * needed.
   */
  readonly quorum: string;
  /**
   * False if too few responsive voters would remain. The cluster would become unavailable, so the
   * change must not be made.
   */
  readonly safe: boolean;
}

/**
 * Returns a member that the leader should remove from the cluster because it has not responded for
 * `forgetAfterMs`, or undefined if there is none. An unresponsive voter is first demoted to spare,
 * provided that the cluster can do without its vote.
 */
export function memberToForget(
  members: readonly MemberView[],
  forgetAfterMs: number,
): MemberView | undefined {
  return members.find(
    ({ lost, role, silentMs }) => lost && role !== 'voter' && silentMs >= forgetAfterMs,
  );
}

interface ClusterState {
  readonly leader: ServerId;
  readonly members: readonly MemberView[];
  readonly voters: readonly MemberView[];
  /**
   * The voters, excluding those that have been unresponsive for so long that they should be
   * replaced.
   */
  readonly liveVoters: readonly MemberView[];
  /** The target number of voters, capped by the number of members. Always odd. */
  readonly targetVoters: number;
  /** The target number of standbys. */
  readonly standbys: number;
}

/**
 * Returns the next change that moves the roles toward the targets, or undefined if none is needed.
 * Call it again after each change. The first matching rule wins:
 *
 * 1. Demote a lost voter to spare if the number of voters is even or above the target. With an odd
 *    number, demotion gains nothing: the quorum of 3 voters is 2, and so is the quorum of 2. A
 *    voter that is merely restarting therefore keeps its role.
 * 2. If there are too few voters, promote responsive members, provided that there are enough of
 *    them to reach an odd number.
 * 3. If one failure domain has no voter while another has several, promote a member of the former.
 * 4. If there are too many voters, demote one to standby or spare. A two-member cluster has one
 *    voter and one standby, because with two voters, losing either member would make it
 *    unavailable.
 * 5. If there are too few standbys, promote spares. If there are too many, demote one to spare.
 *
 * Witnesses do not serve clients. If all remaining voters are witnesses, promoting another member
 * takes precedence over these rules. The last non-witness voter is never demoted.
 */
export function nextRoleChange(
  members: readonly MemberView[],
  leader: ServerId,
  targets: RoleTargets,
): RoleChange | undefined {
  const voters = members.filter(({ role }) => role === 'voter');
  const state: ClusterState = {
    leader,
    members,
    voters,
    liveVoters: voters.filter(({ lost }) => !lost),
    targetVoters: Math.min(targets.voters, oddUpTo(members.length)),
    standbys: targets.standbys,
  };
  const change =
    addServingVoter(state) ??
    dropLostVoter(state) ??
    addVoter(state) ??
    spreadVoters(state) ??
    dropSurplusVoter(state) ??
    balanceStandbys(state);
  return change && { ...change, ...quorumAfter(state, change) };
}

type Wanted = Pick<RoleChange, 'member' | 'role' | 'because'>;

function addServingVoter(state: ClusterState): Wanted | undefined {
  const { liveVoters } = state;
  if (liveVoters.length === 0 || liveVoters.some(serves)) return undefined;
  const member = replacements(state).find(serves);
  return member && { member, role: 'voter', because: 'all other voters are witnesses' };
}

function dropLostVoter({ voters, liveVoters, targetVoters }: ClusterState): Wanted | undefined {
  const member = voters.find(({ lost }) => lost);
  if (member === undefined || !liveVoters.some(serves)) return undefined;
  const helps = voters.length % 2 === 0 || voters.length > targetVoters;
  return helps ? { member, role: 'spare', because: 'the voter is lost' } : undefined;
}

function addVoter(state: ClusterState): Wanted | undefined {
  const { liveVoters, targetVoters } = state;
  const candidates = replacements(state);
  const possible = oddUpTo(Math.min(targetVoters, liveVoters.length + candidates.length));
  if (liveVoters.length >= possible) return undefined;
  const [member] = candidates;
  return member && { member, role: 'voter', because: 'voters are missing' };
}

function spreadVoters(state: ClusterState): Wanted | undefined {
  const { liveVoters } = state;
  const domains = new Set(liveVoters.map(({ failureDomain }) => failureDomain));
  if (domains.size === liveVoters.length) return undefined;
  const member = replacements(state).find(({ failureDomain }) => !domains.has(failureDomain));
  if (liveVoters.length !== state.targetVoters) return undefined;
  return member && { member, role: 'voter', because: 'its failure domain has no voter' };
}

function dropSurplusVoter(state: ClusterState): Wanted | undefined {
  const { leader, liveVoters, targetVoters } = state;
  if (liveVoters.length <= targetVoters) return undefined;
  const isNeeded = (voter: MemberView): boolean =>
    serves(voter) && liveVoters.filter(serves).length === 1;
  const [member] = liveVoters
    .filter((voter) => voter.id !== leader && !isNeeded(voter))
    .sort(
      (a, b) =>
        Number(a.responds) - Number(b.responds) ||
        inDomainOf(liveVoters, b) - inDomainOf(liveVoters, a) ||
        Number(b.isWitness) - Number(a.isWitness) ||
        compare(b.weight, a.weight),
    );
  if (member === undefined) return undefined;
  const standbys = living(state, 'standby').length;
  const role = standbys < state.standbys ? 'standby' : 'spare';
  return { member, role, because: 'there are more voters than the target' };
}

function balanceStandbys(state: ClusterState): Wanted | undefined {
  const { members } = state;
  const all = members.filter(({ role }) => role === 'standby');
  const alive = living(state, 'standby');
  if (alive.length < state.standbys) {
    const [member] = preferred(living(state, 'spare').filter(isResponding), alive);
    return member && { member, role: 'standby', because: 'standbys are missing' };
  }
  if (all.length <= state.standbys) return undefined;
  const [member] = [...all].sort(
    (a, b) =>
      Number(b.lost) - Number(a.lost) ||
      Number(a.responds) - Number(b.responds) ||
      inDomainOf(alive, b) - inDomainOf(alive, a) ||
      compare(b.weight, a.weight),
  );
  return member && { member, role: 'spare', because: 'there are more standbys than the target' };
}

/**
 * Returns the candidates for promotion to voter, best first. In order of priority, this prefers
 * members in a failure domain without a voter, non-witnesses, members with a low weight, and
 * standbys.
 */
function replacements(state: ClusterState): MemberView[] {
  const others = state.members.filter((member) => member.role !== 'voter' && !member.lost);
  return preferred(others.filter(isResponding), state.liveVoters);
}

function preferred(
  candidates: readonly MemberView[],
  holders: readonly MemberView[],
): MemberView[] {
  return [...candidates].sort(
    (a, b) =>
      Math.min(1, inDomainOf(holders, a)) - Math.min(1, inDomainOf(holders, b)) ||
      Number(a.isWitness) - Number(b.isWitness) ||
      compare(a.weight, b.weight) ||
      Number(b.role === 'standby') - Number(a.role === 'standby'),
  );
}

/**
 * Determines whether a quorum of voters will be responsive after a role change. Raft needs that
 * quorum even to commit the change.
 */
function quorumAfter(
  { leader, voters }: ClusterState,
  { member, role }: Wanted,
): Pick<RoleChange, 'quorum' | 'safe'> {
  const kept = voters.filter(({ id }) => id !== member.id);
  const added = role === 'voter' ? 1 : 0;
  const total = kept.length + added;
  const alive = kept.filter(({ id, acknowledges }) => id === leader || acknowledges).length + added;
  const needed = majority(total);
  const quorum = `afterward ${alive} of ${total} voters would be reachable, and ${needed} are needed`;
  return { quorum, safe: alive >= needed && total > 0 };
}

function living({ members }: ClusterState, wanted: Role): MemberView[] {
  return members.filter(({ role, lost }) => role === wanted && !lost);
}

function serves({ isWitness }: MemberView): boolean {
  return !isWitness;
}

function isResponding({ responds }: MemberView): boolean {
  return responds;
}

/** Counts how many of `holders` are in the same failure domain as the given member. */
function inDomainOf(holders: readonly MemberView[], { failureDomain }: MemberView): number {
  return holders.filter((holder) => holder.failureDomain === failureDomain).length;
}

/** Returns the largest odd number that does not exceed `count`, but at least 1. */
function oddUpTo(count: number): number {
  return count % 2 === 0 ? Math.max(1, count - 1) : count;
}

function compare(a: bigint, b: bigint): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
