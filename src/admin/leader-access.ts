import type { Connection } from '../../packages/client/src/connection.ts';
import { pause } from '../../packages/client/src/deadline.ts';
import { ClientError } from '../../packages/client/src/errors.ts';
import { connectToLeader, REFUSED_FOR_MS, ServerList } from '../../packages/client/src/leader.ts';
import type { Dial } from '../../packages/client/src/socket.ts';
import { DumpConnection } from './dump.ts';

const RETRY_PAUSE_MS = 100;
/** A server that cuts every connection would keep a command busy until its timeout. */
const MAX_LOST_CONNECTIONS = 5;
/** How long a command waits for servers that have answered before, and refuse connections now. */
const RESTART_MS = 15_000;

/** The way of one command to the leader, whichever server that is. */
export class LeaderAccess {
  readonly dial: Dial;
  readonly signal: AbortSignal | undefined;
  readonly #servers: ServerList;
  #refusedForMs = REFUSED_FOR_MS;

  constructor(servers: readonly string[], dial: Dial, signal: AbortSignal | undefined) {
    this.#servers = new ServerList(servers, dial);
    this.dial = dial;
    this.signal = signal;
  }

  /** Calls `work` with a new connection to the leader, and closes the connection afterwards. */
  async withConnection<T>(work: (connection: Connection) => Promise<T>): Promise<T> {
    const connection = await connectToLeader(this.#servers, this.signal, this.#refusedForMs);
    this.#refusedForMs = RESTART_MS;
    try {
      return await work(connection);
    } finally {
      connection.close();
    }
  }

  /** Opens a connection whose dumps have every write that was acknowledged before. The caller closes it. */
  async openDumps(): Promise<DumpConnection> {
    const leader = await this.withConnection(async ({ address }) => address);
    const dumps = await DumpConnection.open(leader, this.signal, this.dial);
    try {
      await dumps.confirmLeader();
      return dumps;
    } catch (error) {
      dumps.close();
      throw error;
    }
  }

  /** Calls `attempt` again when the leader has changed or is lost. A failed attempt must leave nothing behind. */
  async repeating<T>(attempt: () => Promise<T>): Promise<T> {
    for (let lost = 0; ; ) {
      try {
        return await attempt();
      } catch (error) {
        if (!isLeaderChange(error)) throw error;
        if (error.code === 'connection' && ++lost > MAX_LOST_CONNECTIONS) throw error;
      }
      await pause(RETRY_PAUSE_MS, this.signal);
    }
  }
}

function isLeaderChange(error: unknown): error is ClientError {
  const codes = ['notLeader', 'leadershipLost', 'connection'];
  return error instanceof ClientError && codes.includes(error.code);
}

/** Whether a request that has failed with this error may have been executed. */
export function isUncertain(error: unknown): boolean {
  return !(error instanceof ClientError && ['notLeader', 'busy', 'refused'].includes(error.code));
}
