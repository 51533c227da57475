import { ClientError } from '../wire/client-error.ts';
import type { Connection } from '../wire/connection.ts';
import { eitherOf, pause } from '../wire/deadline.ts';
import { attemptDelayMs } from '../wire/dialing/connect-to-host.ts';
import type { ServerList } from '../wire/leader.ts';
import type { OpenConnection } from './connection-pool.ts';
import { DatabaseConnection, type OpenOptions } from './database-connection.ts';
import { LeaderDialer } from './leader-dialer.ts';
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
  options: OpenOptions,
  onNew: (address: string) => void,
): OpenConnection {
  const dialer = new LeaderDialer(servers);
  let leader: string | undefined;
  return async (signal, database) => {
    const opened = await openAtLeader(dialer, database, options, signal);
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
  dialer: LeaderDialer,
  database: string | undefined,
  options: OpenOptions,
  signal: AbortSignal | undefined,
): Promise<DatabaseConnection> {
  for (let attempt = 1; ; attempt++) {
    try {
      const connection = await dialer.connect(signal);
      return await DatabaseConnection.open(connection, database, signal, options);
    } catch (error) {
      const failure = notExecuted(error);
      if (!(failure instanceof ClientError) || failure.code !== 'notLeader') throw error;
      await pauseAfter(attempt, failure, signal);
    }
  }
}

/** Returns a function that opens read connections, each to a random server. */
export function onAnyServer(servers: ServerList, options: OpenOptions): OpenConnection {
  return async (signal, database) => {
    const limit = eitherOf(signal, AbortSignal.timeout(openMs));
    const connection = await connectToAny(servers, limit);
    return DatabaseConnection.open(connection, database, limit, options);
  };
}

/** Tries the servers in turn from a random one, since some may be down or hidden behind a tunnel. */
async function connectToAny(
  servers: ServerList,
  limit: AbortSignal | undefined,
): Promise<Connection> {
  const addresses = servers.everyServer;
  const first = Math.floor(Math.random() * addresses.length);
  const found = new AbortController();
  const ended = eitherOf(limit, found.signal);
  const attempts = addresses.map(async (address, at) => {
    const turn = (at + first) % addresses.length;
    if (turn > 0) await pause(turn * attemptDelayMs, ended);
    const connection = await servers.connect(address, ended);
    if (found.signal.aborted) connection.close();
    found.abort();
    return connection;
  });
  return Promise.any(attempts).catch(({ errors }: AggregateError) => {
    throw errors[0] ?? new ClientError('noLeader', 'no server is known');
  });
}
