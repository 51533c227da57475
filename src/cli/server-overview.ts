import type { ClusterOverview } from '../observe/cluster-overview.ts';
import type { Status } from '../observe/status.ts';
import type { MemberLog } from '../protocol/responses.ts';
import type { Terminal } from './output/terminal.ts';
import { firstReply, type RunningServerOptions, selectedServers } from './running-server.ts';

/** Fetches the status and cluster overview of the first selected server that responds. */
export async function serverOverview(
  options: RunningServerOptions,
  environment: Terminal['environment'],
): Promise<{ readonly status: Status; readonly cluster: ClusterOverview }> {
  const { value } = await firstReply(
    await selectedServers(options, environment),
    async (server) => ({
      status: await server.ask('status'),
      cluster: await server.ask('overview'),
    }),
  );
  return value;
}

/** Derives the members' replication progress from a leader's status. */
export function logsInStatus(status: Status): MemberLog[] {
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
