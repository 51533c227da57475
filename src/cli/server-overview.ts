import type { ClusterOverview } from '../observe/cluster-overview.ts';
import type { Status } from '../observe/status.ts';
import type { Terminal } from './output/terminal.ts';
import { firstReply, type RunningServerOptions, selectedServers } from './running-server.ts';

/** The number of databases that a status names. `dqlited database list` has them all. */
const namedDatabases = 1000;

/** Fetches the status and cluster overview of the first selected server that responds. */
export async function serverOverview(
  options: RunningServerOptions,
  environment: Terminal['environment'],
): Promise<{ readonly status: Status; readonly cluster: ClusterOverview }> {
  const { value } = await firstReply(
    await selectedServers(options, environment),
    async (server) => ({
      status: await server.ask('status', { limit: namedDatabases }),
      cluster: await server.ask('overview'),
    }),
  );
  return value;
}
