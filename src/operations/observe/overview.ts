import type { Server } from '../../protocol/log.ts';
import type { Report } from '../../protocol/report.ts';
import type { MemberLog } from '../../protocol/responses.ts';
import { majority } from '../../raft/quorum.ts';
import { adviceFor } from './advice.ts';

/** A member, as the servers see it together. */
export type MemberOverview = {
  readonly id: bigint;
  readonly address: string;
  readonly role: string;
  /** See --witness. Absent, too, when the member does not answer. */
  readonly isWitness?: true;
  /** Its data directory has files that differed from those of the cluster. */
  readonly hasSetAside?: true;
  /** `leader`, `follower` and so on. Undefined when the member does not answer, or is a C server. */
  readonly state: string | undefined;
  readonly answers: boolean;
  /** A server without data answers at its address. */
  readonly isEmpty: boolean;
  readonly version: string | undefined;
  /** How many entries of the log it does not have yet. From the leader, or from the member itself if the leader does not tell. */
  readonly lag: number | undefined;
  /** For how long its log has not followed the leader, or the leader has not heard of it. Undefined when it follows. */
  readonly behindMs: number | undefined;
  /** Why its log does not follow. */
  readonly problem: string | undefined;
  /** The members to which it cannot connect, although they answer this server. */
  readonly cannotReach: readonly string[];
};

/** The whole cluster, and what its operator can do. */
export type ClusterOverview = {
  /** Its name. Undefined when it has none, or when this server has no cluster yet. */
  readonly cluster: string | undefined;
  readonly leader: { readonly id: bigint; readonly address: string } | undefined;
  readonly members: readonly MemberOverview[];
  /** How many more voters may fail before writes stop. Undefined: writes are not possible now. */
  readonly survives: number | undefined;
  /** What to do next, the most urgent first. Empty when all is well. */
  readonly advice: readonly string[];
};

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
