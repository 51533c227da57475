import type { Server } from '../../protocol/log.ts';
import type { Report } from '../../protocol/report.ts';
import type { MemberLog } from '../../protocol/responses.ts';
import { majority } from '../../raft/quorum.ts';
import { adviceFor } from './advice.ts';
import type { ClusterOverview, MemberOverview } from './cluster-overview.ts';

/** What `overviewOf` looks at. */
export interface OverviewDependencies {
  readonly cluster: string | undefined;
  readonly servers: readonly Server[];
  /** The report of each member that answers. Null: it answers, but is a C server or an older version. */
  readonly reports: ReadonlyMap<bigint, Report | null>;
  /** The members at whose address a server without data answers. */
  readonly empty: ReadonlySet<bigint>;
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
  const working = voters.filter(({ answers, problem }) => answers && problem === undefined);
  // One member that is no witness has to be left. A standby becomes a voter then.
  const serving = members.filter(
    ({ answers, isWitness, role }) => answers && !isWitness && role !== 'spare',
  );
  const spare = Math.min(working.length - majority(voters.length), serving.length - 1);
  const serves = leader !== undefined && reports.get(leader.id)?.isWitness !== true;
  const survives = serves && spare >= 0 ? spare : undefined;
  const overview = { cluster, leader, members, survives };
  return { ...overview, advice: adviceFor(overview, deps.waitsBecause) };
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
