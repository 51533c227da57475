import { majority } from '../../raft/quorum.ts';
import type { ClusterOverview, MemberOverview } from './cluster-overview.ts';

/**
 * What the operator of a cluster does next, the most urgent first. Empty when all is well.
 * @param waitsBecause why this server waits for its cluster. Undefined when it has one
 */
export function adviceFor(
  overview: Omit<ClusterOverview, 'advice'>,
  waitsBecause: string | undefined,
): string[] {
  if (waitsBecause !== undefined) return [`this server waits for its cluster: ${waitsBecause}`];
  const { leader, members, survives } = overview;
  const voters = members.filter(({ role }) => role === 'voter');
  const missing = voters.filter(({ answers }) => !answers);
  const lacking = majority(voters.length) - (voters.length - missing.length);
  const isElecting = lacking <= 0 && leader === undefined && voters.length > 0;
  const advice = [
    ...(lacking > 0 ? [adviceForMajority(missing, lacking)] : []),
    ...(isElecting ? ['no server leads: an election takes some seconds, so look again'] : []),
    ...adviceForWitness(overview),
    ...members.filter(({ hasSetAside }) => hasSetAside).map(adviceForAside),
    // Without a majority an empty server cannot replace anything.
    ...(lacking > 0 ? [] : members.filter(({ answers }) => !answers).map(adviceForSilent)),
    ...members.flatMap(adviceForWorking),
    ...adviceForVersions(members),
  ];
  if (advice.length > 0 || survives !== 0) return advice;
  if (voters.filter(({ isWitness }) => !isWitness).length === 1 && voters.length > 2) {
    return ['the loss of the only server that is no witness stops the writes: add another'];
  }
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

function adviceForAside({ address }: MemberOverview): string {
  return `${address} had other data than the cluster, which may have LOST ACKNOWLEDGED WRITES: \`dqlited status\` on that server says how to read the files that it has set aside`;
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
