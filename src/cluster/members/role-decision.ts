import type { ServerId } from '../../base/ids.ts';
import type { Role, Server } from '../../protocol/log.ts';
import { majority } from '../../raft/quorum.ts';

/** What the leader knows about a member when it decides about roles. */
export interface MemberView extends Server {
  /** The member has answered the last question, and may get another role. */
  readonly answers: boolean;
  /** The member has acknowledged the log within the last election timeout. Always false for spares, which get no log. */
  readonly acknowledges: boolean;
  /** The member has neither answered nor acknowledged for so long that another member should replace it. */
  readonly lost: boolean;
  /** For how long the member has answered no question, in milliseconds. */
  readonly silentMs: number;
  /** See --witness. The leader knows it of members that have answered to its log. */
  readonly isWitness: boolean;
  /** The rack, zone or site of the member. Voters are spread over the failure domains. */
  readonly failureDomain: bigint;
  /** Members with a small weight are preferred. */
  readonly weight: bigint;
}

/** The wanted numbers of voters and standbys. */
export interface RoleTargets {
  readonly voters: number;
  readonly standbys: number;
}

/** A member gets a new role. */
export interface RoleChange {
  readonly member: MemberView;
  readonly role: Role;
  readonly because: string;
  /** How many voters answer after the change, and how many are needed, as text for the log. */
  readonly quorum: string;
  /** False: too few voters answer after the change. The cluster would stop, so the change must not be made. */
  readonly safe: boolean;
}

/**
 * The member that the leader removes, because it has not answered for `forgetAfterMs`. A lost voter has become a spare before, if
 * the cluster can do without its vote.
 */
export function memberToForget(
  members: readonly MemberView[],
  forgetAfterMs: number,
): MemberView | undefined {
  return members.find(
    ({ lost, role, silentMs }) => lost && role !== 'voter' && silentMs >= forgetAfterMs,
  );
}

interface Situation {
  readonly leader: ServerId;
  readonly members: readonly MemberView[];
  readonly voters: readonly MemberView[];
  /** Voters that are not lost. */
  readonly livingVoters: readonly MemberView[];
  /** The wanted number of voters. It is smaller when there are too few members, and always odd. */
  readonly mostVoters: number;
  /** The wanted number of standbys. */
  readonly standbys: number;
}

/**
 * The next change that brings the roles closer to the targets. Undefined when no change is needed. Call this again after
 * each change. The first rule that applies decides:
 *
 * 1. A lost voter becomes a spare, if the number of voters is even or larger than wanted. With an odd number a demotion
 *    gains nothing: a majority of 3 voters is 2, and a majority of 2 voters is also 2. So a voter that only restarts keeps
 *    its role.
 * 2. When voters are missing, members that answer become voters, if there are enough of them for an odd number of voters.
 * 3. When a failure domain has no voter, and another one has several, a member of the first domain becomes a voter.
 * 4. When there are too many voters, one of them becomes a standby or a spare. A cluster of two members has one voter and
 *    one standby: with two voters the loss of either member would stop it.
 * 5. When standbys are missing, spares become standbys. When there are too many standbys, one of them becomes a spare.
 *
 * Witnesses serve no clients. When only witnesses are left as voters, another member becomes a voter before all these rules, and the last
 * voter that is no witness keeps its role.
 */
export function nextRoleChange(
  members: readonly MemberView[],
  leader: ServerId,
  targets: RoleTargets,
): RoleChange | undefined {
  const voters = members.filter(({ role }) => role === 'voter');
  const situation: Situation = {
    leader,
    members,
    voters,
    livingVoters: voters.filter(({ lost }) => !lost),
    mostVoters: Math.min(targets.voters, oddUpTo(members.length)),
    standbys: targets.standbys,
  };
  const change =
    addServingVoter(situation) ??
    dropLostVoter(situation) ??
    addVoter(situation) ??
    spreadVoters(situation) ??
    dropSurplusVoter(situation) ??
    balanceStandbys(situation);
  return change && { ...change, ...quorumAfter(situation, change) };
}

type Wanted = Pick<RoleChange, 'member' | 'role' | 'because'>;

function addServingVoter(situation: Situation): Wanted | undefined {
  const { livingVoters } = situation;
  if (livingVoters.length === 0 || livingVoters.some(serves)) return undefined;
  const member = replacements(situation).find(serves);
  return member && { member, role: 'voter', because: 'all other voters are witnesses' };
}

function dropLostVoter({ voters, livingVoters, mostVoters }: Situation): Wanted | undefined {
  const member = voters.find(({ lost }) => lost);
  if (member === undefined || !livingVoters.some(serves)) return undefined;
  const helps = voters.length % 2 === 0 || voters.length > mostVoters;
  return helps ? { member, role: 'spare', because: 'the voter is lost' } : undefined;
}

function addVoter(situation: Situation): Wanted | undefined {
  const { livingVoters, mostVoters } = situation;
  const candidates = replacements(situation);
  const possible = oddUpTo(Math.min(mostVoters, livingVoters.length + candidates.length));
  if (livingVoters.length >= possible) return undefined;
  const [member] = candidates;
  return member && { member, role: 'voter', because: 'voters are missing' };
}

function spreadVoters(situation: Situation): Wanted | undefined {
  const { livingVoters } = situation;
  const domains = new Set(livingVoters.map(({ failureDomain }) => failureDomain));
  if (domains.size === livingVoters.length) return undefined;
  const member = replacements(situation).find(({ failureDomain }) => !domains.has(failureDomain));
  if (livingVoters.length !== situation.mostVoters) return undefined;
  return member && { member, role: 'voter', because: 'its failure domain has no voter' };
}

function dropSurplusVoter(situation: Situation): Wanted | undefined {
  const { leader, livingVoters, mostVoters } = situation;
  if (livingVoters.length <= mostVoters) return undefined;
  const isNeeded = (voter: MemberView): boolean =>
    serves(voter) && livingVoters.filter(serves).length === 1;
  const [member] = livingVoters
    .filter((voter) => voter.id !== leader && !isNeeded(voter))
    .sort(
      (a, b) =>
        Number(a.answers) - Number(b.answers) ||
        inDomainOf(livingVoters, b) - inDomainOf(livingVoters, a) ||
        Number(b.isWitness) - Number(a.isWitness) ||
        compare(b.weight, a.weight),
    );
  if (member === undefined) return undefined;
  const standbys = living(situation, 'standby').length;
  const role = standbys < situation.standbys ? 'standby' : 'spare';
  return { member, role, because: 'there are more voters than wanted' };
}

function balanceStandbys(situation: Situation): Wanted | undefined {
  const { members } = situation;
  const all = members.filter(({ role }) => role === 'standby');
  const alive = living(situation, 'standby');
  if (alive.length < situation.standbys) {
    const [member] = preferred(living(situation, 'spare').filter(isAnswering), alive);
    return member && { member, role: 'standby', because: 'standbys are missing' };
  }
  if (all.length <= situation.standbys) return undefined;
  const [member] = [...all].sort(
    (a, b) =>
      Number(b.lost) - Number(a.lost) ||
      Number(a.answers) - Number(b.answers) ||
      inDomainOf(alive, b) - inDomainOf(alive, a) ||
      compare(b.weight, a.weight),
  );
  return member && { member, role: 'spare', because: 'there are more standbys than wanted' };
}

/**
 * The members that could become voters, the best first. Members in a failure domain without a voter come first, then members
 * that are no witnesses, then those with a small weight, then standbys.
 */
function replacements(situation: Situation): MemberView[] {
  const others = situation.members.filter((member) => member.role !== 'voter' && !member.lost);
  return preferred(others.filter(isAnswering), situation.livingVoters);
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

/** Whether a majority of the voters answers after a change. Raft needs this majority to commit the change itself. */
function quorumAfter(
  { leader, voters }: Situation,
  { member, role }: Wanted,
): Pick<RoleChange, 'quorum' | 'safe'> {
  const kept = voters.filter(({ id }) => id !== member.id);
  const added = role === 'voter' ? 1 : 0;
  const total = kept.length + added;
  const alive = kept.filter(({ id, acknowledges }) => id === leader || acknowledges).length + added;
  const needed = majority(total);
  const quorum = `afterwards ${alive} of ${total} voters answer, ${needed} are needed`;
  return { quorum, safe: alive >= needed && total > 0 };
}

function living({ members }: Situation, wanted: Role): MemberView[] {
  return members.filter(({ role, lost }) => role === wanted && !lost);
}

function serves({ isWitness }: MemberView): boolean {
  return !isWitness;
}

function isAnswering({ answers }: MemberView): boolean {
  return answers;
}

/** How many of `holders` are in the failure domain of a member. */
function inDomainOf(holders: readonly MemberView[], { failureDomain }: MemberView): number {
  return holders.filter((holder) => holder.failureDomain === failureDomain).length;
}

/** The largest odd number up to `count`, but at least 1. */
function oddUpTo(count: number): number {
  return count % 2 === 0 ? Math.max(1, count - 1) : count;
}

function compare(a: bigint, b: bigint): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
