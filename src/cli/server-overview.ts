import { logsFromLeader, reportsOfMembers } from '../admin/member-reports.ts';
import type { ServerId } from '../base/ids.ts';
import type { ClusterOverview } from '../observe/cluster-overview.ts';
import { overviewOf } from '../observe/overview.ts';
import type { Status } from '../observe/status.ts';
import type { Server } from '../protocol/log.ts';
import type { Report } from '../protocol/report.ts';
import type { MemberLog } from '../protocol/responses.ts';
import { connectTo } from '../runtime/native/endpoints.ts';
import type { Terminal } from './output/terminal.ts';
import { firstReply, type RunningServerOptions, selectedServers } from './running-server.ts';

/** The status fields that are missing if the server runs release 0.1.0 (commit bad6df6a). */
type LaterField = 'protection' | 'scrub' | 'longestTurns' | 'statements';

/**
 * The status reported by a server of any release. During an upgrade, the CLI may be newer than the
 * running server.
 */
export type AnyStatus = Omit<Status, LaterField> & Partial<Pick<Status, LaterField>>;

/** Fetches the status and cluster overview of the first selected server that responds. */
export async function serverOverview(
  options: RunningServerOptions,
  environment: Terminal['environment'],
): Promise<{ readonly status: AnyStatus; readonly cluster: ClusterOverview }> {
  const { value } = await firstReply(
    await selectedServers(options, environment),
    async (server) => {
      const status: AnyStatus = await server.ask('status');
      const isFirstRelease = status.protection === undefined;
      const cluster = isFirstRelease ? await overviewAround(status) : await server.ask('overview');
      return { status, cluster };
    },
  );
  return value;
}

/**
 * Builds the cluster overview in the CLI when the local server runs release 0.1.0 (commit
 * bad6df6a), which cannot query the other members itself. The CLI connects to them without TLS,
 * because that release does not support it.
 */
async function overviewAround(status: AnyStatus): Promise<ClusterOverview> {
  const { address, id, leader, state } = status;
  const servers = status.servers as readonly unknown[] as readonly Server[];
  const self: Report = {
    id: id as ServerId,
    address,
    // Leave the version empty. Other members that run the same old release report no version, and
    // this server must not appear to be newer than they are.
    version: '',
    state: 'member',
    leader: leader && { id: leader.id as ServerId, address: leader.address },
    member: { state, unreachable: [] },
  };
  const responses = await reportsOfMembers(servers, self, connectTo);
  const reported = leader === undefined ? [] : await logsFromLeader(leader.address, connectTo);
  const logs = reported.length > 0 ? reported : logsInStatus(status);
  return overviewOf({ cluster: undefined, servers, ...responses, logs, waitsBecause: undefined });
}

/**
 * Derives the members' replication progress from a leader's status. This is the only source of that
 * information if the leader runs release 0.1.0 (commit bad6df6a).
 */
export function logsInStatus(status: AnyStatus): MemberLog[] {
  if (status.state !== 'leader') return [];
  return status.servers.flatMap(({ answeredMs, followedMs, id, matchIndex, problem }) => {
    const lastIndex = id === status.id ? status.lastIndex : matchIndex;
    if (lastIndex === undefined) return [];
    return {
      id,
      lastIndex,
      lag: Math.max(0, status.lastIndex - lastIndex),
      answeredMs: answeredMs ?? 0,
      followedMs: followedMs ?? 0,
      problem: problem ?? '',
    };
  });
}
