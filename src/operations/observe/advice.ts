import { majority } from '../../raft/quorum.ts';
import type { ClusterOverview, MemberOverview } from './cluster-overview.ts';

/**
 * What the operator does next about the members of a cluster, the most urgent first.
 * @param waitsBecause why this server waits for its cluster. Undefined when it has one
 * @param mayRun whether an expired certificate explains the silence of a member
 */
export function adviceFor(
  overview: Omit<ClusterOverview, 'advice'>,
  waitsBecause: string | undefined,
  mayRun: (member: MemberOverview) => boolean,
): string[] {
  if (waitsBecause !== undefined) return [`this server waits for its cluster: ${waitsBecause}`];
  const { leader, members, survives } = overview;
  if (members.length === 0) {
    return [
      'this server has not received the list of members yet: run `dqlited status` on another member',
    ];
  }
  const voters = members.filter(({ role }) => role === 'voter');
  const isDown = (member: MemberOverview): boolean => !member.answers && !mayRun(member);
  const missing = voters.filter(isDown);
  const lacking = majority(voters.length) - (voters.length - missing.length);
  const isElecting =
    lacking <= 0 && leader === undefined && voters.length > 0 && !voters.some(mayRun);
  const advice = [
    ...(lacking > 0 ? [adviceForMajority(missing, lacking)] : []),
    ...(isElecting ? ['no server leads: an election takes some seconds, so look again'] : []),
    ...adviceForWitness(overview),
    // Without a majority an empty server cannot replace anything.
    ...(lacking > 0 ? [] : members.filter(isDown).map(adviceForSilent)),
    ...members.flatMap(adviceForWorking),
    ...adviceForVersions(members),
  ];
  if (advice.length > 0 || survives !== 0 || members.some(mayRun)) return advice;
  if (voters.filter(({ isWitness }) => !isWitness).length === 1 && voters.length > 2) {
    return ['the loss of the only server that is no witness stops the writes: add another'];
  }
  // With enough voters, one of them has a full disk, and that condition has its own advice.
  if (voters.length > 2) return [];
  return ['the loss of one server stops the writes: three voters survive it, so add servers'];
}

function adviceForWitness({ leader, members }: Omit<ClusterOverview, 'advice'>): string[] {
  if (!members.some(({ id, isWitness }) => isWitness && id === leader?.id)) return [];
  const next = members.find(({ answers, isWitness }) => answers && !isWitness);
  return [
    next === undefined
      ? 'only witnesses answer, and they serve no clients: start another server'
      : `the witness leads until ${next.address} has caught up: clients wait, so look again`,
  ];
}

/** @param lacking how many of the missing voters must return, so that a majority is there */
function adviceForMajority(missing: readonly MemberOverview[], lacking: number): string {
  const withData = missing.filter(({ isEmpty }) => !isEmpty).map(({ address }) => address);
  if (withData.length < lacking) {
    return 'nothing can be written, because too many voters have lost their data: `dqlited recover --help` says how to go on with the others';
  }
  const all = withData.length === lacking;
  const which = all ? withData.join(' and ') : `${lacking} of ${withData.join(', ')}`;
  return `nothing can be written: start ${which}, with the data of before`;
}

function adviceForSilent({ address, isEmpty }: MemberOverview): string {
  return isEmpty
    ? `${address} has lost its data: it takes its place again by itself, so look again`
    : `${address} does not answer: start it, or start a new server with this address and the same --cluster`;
}

function adviceForWorking({ address, answers, cannotReach, problem }: MemberOverview): string[] {
  const follows = !answers || problem === undefined;
  const others = cannotReach.join(', ');
  return [
    ...(follows ? [] : [`${address} does not follow: ${problem}`]),
    ...(others === '' ? [] : [`${address} cannot reach ${others}: check the network between them`]),
  ];
}

function adviceForVersions(members: readonly MemberOverview[]): string[] {
  const versions = [...new Set(members.flatMap(({ version }) => version || []))].sort();
  if (versions.length < 2) return [];
  return [
    `the servers have different versions, ${versions.join(' and ')}: update the older ones; \`dqlited cluster upgrade-check\` names the next`,
  ];
}
