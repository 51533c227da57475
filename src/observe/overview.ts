import type { Server } from '../protocol/log.ts';
import type { ContactFailure, Report } from '../protocol/report.ts';
import type { MemberLog } from '../protocol/responses.ts';
import { majority } from '../raft/quorum.ts';
import { adviceFor } from './advice.ts';
import { differingArchives, differingKeys } from './archive-conditions.ts';
import { bottlenecksOf } from './bottlenecks.ts';
import type { ClusterOverview, MemberOverview } from './cluster-overview.ts';
import { advisedCommand, byUrgency, type Condition, condition } from './condition-table.ts';
import { dataSetAside, expiredElsewhere } from './own-conditions.ts';
import { differingSettings } from './shared-settings.ts';
import { adviceForStandbys } from './standby-advice.ts';
import { knownProgress } from './status-report.ts';

/** The inputs to `overviewOf`. */
export interface OverviewDependencies {
  readonly cluster: string | undefined;
  readonly servers: readonly Server[];
  /**
   * The report of each member that responded. The value is null if the member runs C dqlite or an
   * older dqlited release, which cannot produce a report.
   */
  readonly reports: ReadonlyMap<bigint, Report | null>;
  /** The members at whose address a server without data responded. */
  readonly empty: ReadonlySet<bigint>;
  /** The members whose certificate has expired. They are running, but cannot be queried. */
  readonly expired?: ReadonlySet<bigint>;
  /** The members at whose address a server of another cluster responded. */
  readonly foreign?: ReadonlySet<bigint>;
  /** Why the members without a report could not be queried. */
  readonly failures?: ReadonlyMap<bigint, ContactFailure>;
  /** The addresses in --cluster that are not members', and at which another cluster responded. */
  readonly foreignListed?: readonly string[];
  /**
   * Whether this server's own certificate has expired, in which case its failure to reach the other
   * members says nothing about their health.
   */
  readonly isLockedOut?: boolean;
  /** The replication progress reported by the leader. Empty if there is no leader. */
  readonly logs: readonly MemberLog[];
  /** Why this server is waiting for its cluster. Undefined if it has one. */
  readonly waitsBecause: string | undefined;
}

/** Combines the reports of all members into one overview. */
export function overviewOf(deps: OverviewDependencies): ClusterOverview {
  const { cluster, reports, servers } = deps;
  const members = servers.map((server) => memberOf(server, deps));
  const known = [...reports.values()].flatMap((report) => report?.leader ?? []);
  // An expired certificate prevents new connections, such as the one that asks for a report, but
  // the servers keep replicating over the connections that they already have.
  const cannotBeAsked = (id: bigint): boolean =>
    !reports.has(id) && (deps.isLockedOut === true || deps.expired?.has(id) === true);
  // Ignore any other leader that doesn't respond. It may have died without the others noticing yet.
  const leader = known.find(({ id }) => reports.has(id) || cannotBeAsked(id));
  const voters = members.filter(({ role }) => role === 'voter');
  const ofMembers = [
    ...members.flatMap((member) => conditionsOf(member, deps)),
    ...conditionsOfUnlisted(deps),
    ...splitConditions(deps),
    ...unjoinedConditions(deps),
    ...differingArchives(
      servers.flatMap(({ address, id }) => (reports.get(id)?.member?.writesArchive ? address : [])),
    ),
    ...differingKeys(
      servers.map(({ address, id }) => ({
        address,
        key: reports.get(id)?.member?.archiving?.keys[0],
      })),
    ),
  ];
  const isFull = ({ address }: MemberOverview): boolean =>
    ofMembers.some((one) => one.name === 'disk_full' && one.address === address);
  const working = voters.filter(
    (one) => one.answers && one.problem === undefined && !isFull(one) && !one.awaitsAdmission,
  );
  // Besides a quorum, the cluster needs at least one surviving member that can serve clients, which
  // a witness cannot. Standbys count as such members, because they would be promoted to voter.
  const serving = members.filter(
    ({ answers, isWitness, role }) => answers && !isWitness && role !== 'spare',
  );
  const spare = Math.min(working.length - majority(voters.length), serving.length - 1);
  const serves = leader !== undefined && reports.get(leader.id)?.isWitness !== true;
  // Voters that cannot be asked still count toward the quorum, but not as spare, because they could
  // not reconnect after a failure.
  const unasked = voters.filter(({ id }) => cannotBeAsked(id)).length;
  const hasQuorum =
    spare >= 0 || (unasked > 0 && working.length + unasked >= majority(voters.length));
  const survives = serves && hasQuorum ? Math.max(spare, 0) : undefined;
  const overview = { cluster, leader, members, survives };
  const mayRun = ({ id }: MemberOverview): boolean =>
    deps.isLockedOut === true || deps.expired?.has(id) === true || deps.foreign?.has(id) === true;
  const ofStandbys = adviceForStandbys(
    servers.map((server) => ({ ...server, report: reports.get(server.id)?.member })),
  );
  const ofMembership = adviceFor(overview, deps.waitsBecause, mayRun, ofStandbys);
  const found = byUrgency([...ofMembers, ...differingSettings(settingsOf(deps))]);
  const stepsOf = (severity: Condition['severity']): string[] =>
    found.filter((one) => one.severity === severity).map(({ next }) => next);
  const refusals = [...reports.values()].flatMap((report) => report?.member?.refusedMove ?? []);
  const urgent = [...refusals, ...stepsOf('critical')];
  const advice = [...new Set([...urgent, ...ofMembership, ...stepsOf('warning')])];
  const conditions = byUrgency([...found, ...quorumConditions(overview, advice[0] ?? '')]);
  const bottlenecks = servers.flatMap(({ address, id }) =>
    bottlenecksOf(address, reports.get(id)?.member),
  );
  return { ...overview, conditions, ...(bottlenecks.length > 0 && { bottlenecks }), advice };
}

function conditionsOf(
  { address, hasSetAside, id }: MemberOverview,
  { expired, reports }: OverviewDependencies,
): Condition[] {
  if (expired?.has(id)) {
    // The members share a CA. If any of them reports that it has expired, that is also why the
    // handshake with this member failed.
    const known = [...reports.values()].flatMap((report) => report?.member?.conditions ?? []);
    const ofCa = known.find(({ name }) => name === 'ca_expired');
    return [ofCa === undefined ? expiredElsewhere(address) : { ...ofCa, address }];
  }
  const reported = reports.get(id)?.member?.conditions;
  if (reported === undefined) return hasSetAside ? [dataSetAside(address)] : [];
  return reported.map((one) => ({ ...one, address }));
}

/**
 * Returns the problems (conditions) that this server reports about itself if it is not in the
 * member list, where they would otherwise appear.
 */
function conditionsOfUnlisted({ reports, servers }: OverviewDependencies): Condition[] {
  return [...reports.values()].flatMap((report) => {
    if (report === null || servers.some(({ id }) => id === report.id)) return [];
    return (report.member?.conditions ?? []).map((one) => ({ ...one, address: report.address }));
  });
}

function splitConditions({ foreign, servers }: OverviewDependencies): Condition[] {
  const addresses = servers.filter(({ id }) => foreign?.has(id)).map(({ address }) => address);
  if (addresses.length === 0) return [];
  const others = addresses.join(' and ');
  const cause = `a different cluster is running at ${others}, so clients may write to both`;
  const removals = addresses.map((one) => advisedCommand('cluster_split', 'cluster remove', one));
  const next = `if ${others} was recovered or restored to replace this cluster, stop the servers of this cluster, move their data directories away and start them again; otherwise run ${removals.join(' and ')}`;
  return [condition('cluster_split', { cause, next })];
}

function unjoinedConditions({ foreignListed = [] }: OverviewDependencies): Condition[] {
  if (foreignListed.length === 0) return [];
  const cause = `--cluster lists ${foreignListed.join(' and ')}, where a different cluster is running, so clients may write to both`;
  const next =
    'clusters cannot be merged: choose the server whose data you want to keep, stop the others, move their data directories away and start them again';
  return [condition('cluster_split', { cause, next })];
}

function settingsOf({ reports, servers }: OverviewDependencies) {
  return servers.flatMap(({ address, id }) => {
    const settings = reports.get(id)?.member?.settings;
    return settings === undefined ? [] : { address, settings };
  });
}

/**
 * Returns the conditions that warn about a lost or endangered quorum.
 * @param next the action to recommend to the operator. The caller passes the most urgent advice,
 * since that addresses the cause
 */
function quorumConditions(
  { leader, members, survives }: Omit<ClusterOverview, 'advice' | 'conditions'>,
  next: string,
): Condition[] {
  const voters = members.filter(({ role }) => role === 'voter');
  const reachable = `${voters.filter(({ answers }) => answers).length} of ${voters.length} voters are reachable`;
  if (leader === undefined) {
    return [condition('no_leader', { cause: `no leader is reachable, and ${reachable}`, next })];
  }
  // Do not warn about a single-server cluster, which is not expected to survive a failure.
  if ((survives ?? 0) > 0 || members.length === 1) return [];
  const effect =
    survives === 0 ? 'the next failure stops all writes' : 'too few voters can commit writes';
  return [condition('no_spare_voter', { cause: `${effect}; ${reachable}`, next })];
}

function memberOf(
  { id, address, role }: Server,
  { empty, failures, foreign, logs, reports, servers }: OverviewDependencies,
): MemberOverview {
  const report = reports.get(id);
  const log = logs.find((one) => one.id === id);
  const isBehind = log !== undefined && log.problem !== '';
  const unreachable = report?.member?.unreachable ?? [];
  const failure = failures?.get(id);
  const linkFailures = unreachable.length > 0 && report?.member?.failures;
  return {
    id,
    address,
    role,
    ...(report?.isWitness && { isWitness: true }),
    ...(role === 'voter' && report?.member?.awaitsAdmission && { awaitsAdmission: true }),
    ...(role === 'voter' && report?.member?.isOutdated && { isOutdated: true }),
    ...(report?.member?.hasSetAside && { hasSetAside: true }),
    answers: report !== undefined,
    ...(failure && { failure }),
    ...(linkFailures && { linkFailures }),
    isEmpty: empty.has(id),
    ...(foreign?.has(id) && { isForeign: true }),
    state: report?.member?.state,
    version: report?.version,
    lag:
      knownProgress(log)?.lag ??
      (logs.length === 0 && role !== 'spare' ? report?.member?.lag : undefined),
    behindMs: isBehind ? log.followedMs : report === undefined ? log?.answeredMs : undefined,
    problem: isBehind ? log.problem : undefined,
    cannotReach: servers
      .filter((other) => unreachable.includes(other.address) && reports.has(other.id))
      // A C server closes its link on a snapshot that is too large. Its own `problem` says so.
      .filter(({ id }) => reports.get(id) || !logs.some((one) => one.id === id && one.problem))
      .map((other) => other.address),
  };
}
