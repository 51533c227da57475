import type { OpenConnection } from './connection-pool.ts';
import { DatabaseConnection, type OpenOptions } from './database-connection.ts';
import { eitherOf, untilAborted } from './deadline.ts';
import { ClientError } from './errors.ts';
import { connectToLeader, type ServerList } from './leader.ts';
import { notExecuted, pauseAfter } from './retry.ts';

/**
 * The timeout for opening a read-only connection to a randomly chosen server. It is short because,
 * if it expires, the read can go to the leader instead.
 */
const openMs = 2000;

/**
 * Returns a function that opens connections to the leader.
 * @param onNew called with the address of each new leader
 */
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

/**
 * Opens the database on the leader. If the leader is lost meanwhile, nothing has been executed yet,
 * so discovery starts over.
 */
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

/** Returns a function that opens read connections, each to a random server. */
export function onAnyServer(
  servers: ServerList,
  database: string,
  options: OpenOptions,
): OpenConnection {
  return async (signal) => {
    const addresses = await untilAborted(servers.usable(), signal);
    const address = addresses[Math.floor(Math.random() * addresses.length)];
    if (address === undefined) throw new ClientError('noLeader', 'no server is known');
    const limit = eitherOf(signal, AbortSignal.timeout(openMs));
    const connection = await servers.connect(address, limit ?? AbortSignal.timeout(openMs));
    return DatabaseConnection.open(connection, database, limit, options);
  };
}
