import type { Server } from '../../protocol/log.ts';
import type { Report } from '../../protocol/report.ts';
import type { MemberLog } from '../../protocol/responses.ts';
import { majority } from '../../raft/quorum.ts';
import { adviceFor } from './advice.ts';
import type { ClusterOverview, MemberOverview } from './cluster-overview.ts';
import { byUrgency, type Condition, condition } from './condition-table.ts';
import { dataSetAside, expiredElsewhere } from './own-conditions.ts';
import { differingSettings } from './shared-settings.ts';

/** What `overviewOf` looks at. */
export interface OverviewDependencies {
  readonly cluster: string | undefined;
  readonly servers: readonly Server[];
  /** The report of each member that answers. Null: it answers, but is a C server or an older version. */
  readonly reports: ReadonlyMap<bigint, Report | null>;
  /** The members at whose address a server without data answers. */
  readonly empty: ReadonlySet<bigint>;
  /** The members whose certificate has expired. They are running, but cannot be asked. */
  readonly expired?: ReadonlySet<bigint>;
  /** This server's own certificate has expired, so silence says nothing about the others. */
  readonly isLockedOut?: boolean;
  /** From the leader. Empty without one. */
  readonly logs: readonly MemberLog[];
  /** Why this server waits for its cluster. Undefined when it has one. */
  readonly waitsBecause: string | undefined;
}

/** Puts together what all members say. */
export function overviewOf(deps: OverviewDependencies): ClusterOverview {
  const { cluster, reports, servers } = deps;
  const members = servers.map((server) => memberOf(server, deps));
  const known = [...reports.values()].flatMap((report) => report?.leader ?? []);
  // A leader that does not answer may have died: the others have not noticed yet.
  const leader = known.find(({ id }) => reports.has(id));
  const voters = members.filter(({ role }) => role === 'voter');
  const ofMembers = members.flatMap((member) => conditionsOf(member, deps));
  const isFull = ({ address }: MemberOverview): boolean =>
    ofMembers.some((one) => one.name === 'disk_full' && one.address === address);
  const working = voters.filter((one) => one.answers && one.problem === undefined && !isFull(one));
  // One member that is no witness has to be left. A standby becomes a voter then.
  const serving = members.filter(
    ({ answers, isWitness, role }) => answers && !isWitness && role !== 'spare',
  );
  const spare = Math.min(working.length - majority(voters.length), serving.length - 1);
  const serves = leader !== undefined && reports.get(leader.id)?.isWitness !== true;
  const survives = serves && spare >= 0 ? spare : undefined;
  const overview = { cluster, leader, members, survives };
  const mayRun = ({ id }: MemberOverview): boolean =>
    deps.isLockedOut === true || deps.expired?.has(id) === true;
  const ofMembership = adviceFor(overview, deps.waitsBecause, mayRun);
  const found = byUrgency([...ofMembers, ...differingSettings(settingsOf(deps))]);
  const stepsOf = (severity: Condition['severity']): string[] =>
    found.filter((one) => one.severity === severity).map(({ next }) => next);
  const advice = [...new Set([...stepsOf('critical'), ...ofMembership, ...stepsOf('warning')])];
  const conditions = byUrgency([...found, ...quorumConditions(overview, advice[0] ?? '')]);
  return { ...overview, conditions, advice };
}

function conditionsOf(
  { address, hasSetAside, id }: MemberOverview,
  { expired, reports }: OverviewDependencies,
): Condition[] {
  if (expired?.has(id)) {
    // The members share their CA, so its expiry here explains the failed handshake there.
    const known = [...reports.values()].flatMap((report) => report?.member?.conditions ?? []);
    const ofCa = known.find(({ name }) => name === 'ca_expired');
    return [ofCa === undefined ? expiredElsewhere(address) : { ...ofCa, address }];
  }
  const reported = reports.get(id)?.member?.conditions;
  if (reported === undefined) return hasSetAside ? [dataSetAside(address)] : [];
  return reported.map((one) => ({ ...one, address }));
}

function settingsOf({ reports, servers }: OverviewDependencies) {
  return servers.flatMap(({ address, id }) => {
    const settings = reports.get(id)?.member?.settings;
    return settings === undefined ? [] : { address, settings };
  });
}

/** @param next the most urgent advice, which deals with the cause */
function quorumConditions(
  { leader, members, survives }: Omit<ClusterOverview, 'advice'>,
  next: string,
): Condition[] {
  const voters = members.filter(({ role }) => role === 'voter');
  const answering = `${voters.filter(({ answers }) => answers).length} of ${voters.length} voters answer`;
  if (leader === undefined) {
    return [condition('no_leader', { cause: `no leader is reachable, and ${answering}`, next })];
  }
  // A server that runs alone was never meant to survive a failure.
  if ((survives ?? 0) > 0 || members.length === 1) return [];
  const effect =
    survives === 0 ? 'the next failure stops all writes' : 'too few voters can commit writes';
  return [condition('no_spare_voter', { cause: `${effect}; ${answering}`, next })];
}

function memberOf(
  { id, address, role }: Server,
  { empty, logs, reports, servers }: OverviewDependencies,
): MemberOverview {
  const report = reports.get(id);
  const log = logs.find((one) => one.id === id);
  const isBehind = log !== undefined && log.problem !== '';
  const unreachable = report?.member?.unreachable ?? [];
  return {
    id,
    address,
    role,
    ...(report?.isWitness && { isWitness: true }),
    ...(report?.member?.hasSetAside && { hasSetAside: true }),
    answers: report !== undefined,
    isEmpty: empty.has(id),
    state: report?.member?.state,
    version: report?.version,
    lag: log?.lag ?? (logs.length === 0 && role !== 'spare' ? report?.member?.lag : undefined),
    behindMs: isBehind ? log.followedMs : report === undefined ? log?.answeredMs : undefined,
    problem: isBehind ? log.problem : undefined,
    cannotReach: servers
      .filter((other) => unreachable.includes(other.address) && reports.has(other.id))
      .map((other) => other.address),
  };
}
