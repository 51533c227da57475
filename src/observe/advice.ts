import { majority } from '../raft/quorum.ts';
import type { ClusterOverview, MemberOverview } from './cluster-overview.ts';
import { advisedCommand } from './condition-table.ts';
import { remedyFor } from './contact-steps.ts';

/**
 * Returns the operator's next steps concerning the cluster's members, most urgent first.
 * @param waitsBecause why this server is waiting for its cluster, or undefined if it has one
 * @param mayRun whether a member that doesn't respond may be running anyway, for example with an
 *   expired certificate
 * @param ofStandbys the next step if the voters lack a quorum because of a standby
 */
export function adviceFor(
  overview: Omit<ClusterOverview, 'advice' | 'conditions'>,
  waitsBecause: string | undefined,
  mayRun: (member: MemberOverview) => boolean,
  ofStandbys: string | undefined,
): string[] {
  if (waitsBecause !== undefined)
    return [`this server is waiting for its cluster: ${waitsBecause}`];
  const { leader, members, survives } = overview;
  if (members.length === 0) {
    return [
      'this server has not received the list of members yet: run `dqlited status` on another member',
    ];
  }
  const voters = members.filter(({ role }) => role === 'voter');
  const isDown = (member: MemberOverview): boolean => !member.answers && !mayRun(member);
  const missing = voters.filter((member) => isDown(member) || member.awaitsAdmission);
  const lacking = majority(voters.length) - (voters.length - missing.length);
  const isElecting =
    lacking <= 0 && leader === undefined && voters.length > 0 && !voters.some(mayRun);
  const advice = [
    ...members.filter(isDown).flatMap(adviceForFailure),
    ...(lacking > 0 ? [ofStandbys ?? adviceForMajority(missing, lacking)] : []),
    ...(isElecting ? [adviceForNoLeader(missing)] : []),
    ...adviceForWitness(overview),
    // Do not suggest replacing lost members while there is no quorum, because an empty server could
    // not join.
    ...(lacking > 0 ? [] : members.filter(isDown).flatMap(adviceForSilent)),
    ...members.flatMap(adviceForWorking),
    ...adviceForVersions(members),
  ];
  if (advice.length > 0 || survives !== 0 || members.some(mayRun)) return advice;
  if (voters.filter(({ isWitness }) => !isWitness).length === 1 && voters.length > 2) {
    return ['only one server is not a witness, and losing it would stop all writes: add another'];
  }
  // The cluster cannot survive the loss of a voter even though it has three or more. The cause must
  // be a full disk on one of them, and the advice for that is given elsewhere.
  if (voters.length > 2) return [];
  return ['losing one server would stop all writes: add servers until there are three voters'];
}

/**
 * Returns the advice for when this server knows of no leader. The cluster may still have one among
 * the voters that this server cannot reach.
 */
function adviceForNoLeader(missing: readonly MemberOverview[]): string {
  if (missing.length === 0) {
    return 'there is no leader: an election takes a few seconds, so check again';
  }
  const addresses = missing.map(({ address }) => address).join(' and ');
  return `this server knows of no leader: if that lasts more than a few seconds, it may be cut off from the leader, so check the network to ${addresses}`;
}

function adviceForWitness({
  leader,
  members,
}: Omit<ClusterOverview, 'advice' | 'conditions'>): string[] {
  if (!members.some(({ id, isWitness }) => isWitness && id === leader?.id)) return [];
  const next = members.find(({ answers, isWitness }) => answers && !isWitness);
  return [
    next === undefined
      ? 'only witnesses are reachable, and they serve no clients: start another server, or restart a witness without --witness'
      : `the witness is the leader until ${next.address} has caught up: clients are waiting, so check again shortly`,
  ];
}

/** @param lacking how many of the missing voters must return to restore the quorum */
function adviceForMajority(missing: readonly MemberOverview[], lacking: number): string {
  const withData = missing
    .filter(({ awaitsAdmission, isEmpty }) => !isEmpty && !awaitsAdmission)
    .map(({ address }) => address);
  const outdated = missing.filter(({ isOutdated }) => isOutdated).map(({ address }) => address);
  if (withData.length < lacking && withData.length + outdated.length === missing.length) {
    const next = withData.length > 0 ? `start ${withData.join(' and ')}` : 'check again shortly';
    return `nothing can be written, because the data of ${outdated.join(' and ')} is an outdated copy: the newest data wins once every voter is present, so ${next}`;
  }
  if (withData.length < lacking) {
    return `nothing can be written, because too many voters have lost their data: ${advisedCommand('no_leader', 'recover', '--help')} explains how to continue with the others`;
  }
  const all = withData.length === lacking;
  const which = all ? withData.join(' and ') : `${lacking} of ${withData.join(', ')}`;
  return `nothing can be written: start ${which}, keeping the existing data, or check the network if ${withData.length === 1 ? 'it is' : 'they are'} running`;
}

function adviceForFailure({ address, failure }: MemberOverview): string[] {
  const remedy = remedyFor(failure);
  return remedy === undefined ? [] : [`${address} cannot be reached: ${remedy}`];
}

function adviceForSilent({ address, failure, isEmpty }: MemberOverview): string | [] {
  if (remedyFor(failure) !== undefined) return [];
  return isEmpty
    ? `${address} has lost its data: it rejoins automatically, so check again shortly`
    : `${address} is not responding: if it is running, check the network; otherwise start it, or start a new server with this address and the same --cluster`;
}

function adviceForWorking(member: MemberOverview): string[] {
  const { address, answers, cannotReach, linkFailures, problem } = member;
  const remedy =
    remedyFor(linkFailures?.[cannotReach[0] ?? '']) ?? 'check the network between them';
  const follows = !answers || problem === undefined;
  const others = cannotReach.join(', ');
  return [
    ...(follows ? [] : [`${address} does not follow: ${problem}`]),
    ...(others === '' ? [] : [`${address} cannot reach ${others}: ${remedy}`]),
  ];
}

function adviceForVersions(members: readonly MemberOverview[]): string[] {
  const versions = [...new Set(members.flatMap(({ version }) => version || []))].sort();
  if (versions.length < 2) return [];
  return [
    `the servers have different versions, ${versions.join(' and ')}: update the older ones; \`dqlited cluster upgrade-check\` names the next`,
  ];
}
