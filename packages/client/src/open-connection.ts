import type { OpenConnection } from './connection-pool.ts';
import { DatabaseConnection, type OpenOptions } from './database-connection.ts';
import { eitherOf } from './deadline.ts';
import { ClientError } from './errors.ts';
import { connectToLeader, type ServerList } from './leader.ts';
import { notExecuted, pauseAfter } from './repeating.ts';

/** A server that does not open the database in this time is not worth the wait: the leader can answer, too. */
const OPEN_MS = 2000;

/** Opens connections to the leader. @param onNew called with the address of each new leader */
export function onLeader(
  servers: ServerList,
  database: string,
  options: OpenOptions,
  onNew: (address: string) => void,
): OpenConnection {
  let leader: string | undefined;
  return async (signal) => {
    const opened = await openAtLeader(servers, database, options, signal);
    if (leader !== opened.address) onNew(opened.address);
    leader = opened.address;
    return opened;
  };
}

/** The leader may be lost while the database is opened. Nothing was executed yet, so the search begins again. */
async function openAtLeader(
  servers: ServerList,
  database: string,
  options: OpenOptions,
  signal: AbortSignal | undefined,
): Promise<DatabaseConnection> {
  for (let attempt = 1; ; attempt++) {
    try {
      const connection = await connectToLeader(servers, signal);
      return await DatabaseConnection.open(connection, database, signal, options);
    } catch (error) {
      const failure = notExecuted(error);
      if (!(failure instanceof ClientError) || failure.code !== 'notLeader') throw error;
      await pauseAfter(attempt, failure, signal);
    }
  }
}

/** Opens connections for reads, each to one of the servers. */
export function onAnyServer(
  servers: ServerList,
  database: string,
  options: OpenOptions,
): OpenConnection {
  return async (signal) => {
    const { addresses } = servers;
    const address = addresses[Math.floor(Math.random() * addresses.length)];
    if (address === undefined) throw new ClientError('noLeader', 'no server is known');
    const limit = eitherOf(signal, AbortSignal.timeout(OPEN_MS));
    const connection = await servers.connect(address, limit ?? AbortSignal.timeout(OPEN_MS));
    return DatabaseConnection.open(connection, database, limit, options);
  };
}
