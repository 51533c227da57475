import { logsFromLeader, reportsOfMembers } from '../admin/member-reports.ts';
import type { ServerId } from '../base/ids.ts';
import { connectTo } from '../native/endpoints.ts';
import type { ClusterOverview } from '../operations/observe/cluster-overview.ts';
import { overviewOf } from '../operations/observe/overview.ts';
import type { Status } from '../operations/observe/status.ts';
import type { Server } from '../protocol/log.ts';
import type { Report } from '../protocol/report.ts';
import type { MemberLog } from '../protocol/responses.ts';
import { askLocalServer, type LocalServerOptions } from './local-server.ts';
import type { Terminal } from './output/terminal.ts';

/** The fields of a status that the first release, bad6df6a, does not send. */
type LaterField = 'protection' | 'scrub' | 'longestTurns' | 'statements';

/** The status of a server of any release. During an upgrade the command is newer than the server that still runs. */
export type AnyStatus = Omit<Status, LaterField> & Partial<Pick<Status, LaterField>>;

/** Asks the server on this machine about itself and about its cluster. @throws as `askLocalServer` */
export async function localOverview(
  options: LocalServerOptions,
  environment: Terminal['environment'],
): Promise<{ readonly status: AnyStatus; readonly cluster: ClusterOverview }> {
  const status: AnyStatus = await askLocalServer(options, environment, 'status');
  const isFirstRelease = status.protection === undefined;
  const cluster = isFirstRelease
    ? await overviewAround(status)
    : await askLocalServer(options, environment, 'overview');
  return { status, cluster };
}

/** A server of the first release does not ask the other members, so the command does. That release has no TLS. */
async function overviewAround(status: AnyStatus): Promise<ClusterOverview> {
  const { address, id, leader, state } = status;
  const servers = status.servers as readonly unknown[] as readonly Server[];
  const self: Report = {
    id: id as ServerId,
    address,
    // Other members of the first release tell no version. So this one does not count as newer than they are.
    version: '',
    state: 'member',
    leader: leader && { id: leader.id as ServerId, address: leader.address },
    member: { state, unreachable: [] },
  };
  const answers = await reportsOfMembers(servers, self, connectTo);
  const told = leader === undefined ? [] : await logsFromLeader(leader.address, connectTo);
  const logs = told.length > 0 ? told : logsInStatus(status);
  return overviewOf({ cluster: undefined, servers, ...answers, logs, waitsBecause: undefined });
}

/** How far the logs of the members reach, if the server with this status leads. A leader of the first release tells it in no other way. */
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
