import type { Settings } from '../admin/database-settings.ts';
import { LeaderAccess } from '../admin/leader-access.ts';
import { Failure, isExpected } from '../base/errors.ts';
import {
  type DatabaseConnection,
  effectsOf,
  fetchSettings,
  LeaderPool,
} from '../client/internal.ts';
import { ClientError } from '../wire/client-error.ts';
import { Deadline, signalOf } from '../wire/deadline.ts';
import { ServerList } from '../wire/leader.ts';
import { expressionOfPattern } from './name-pattern.ts';
import type { ServersOptions } from './shared-options.ts';
import { SqlRunner } from './sql-runner.ts';

/** Ends the caller's previous session, and starts one on the same database. */
export type NewSession = () => SqlRunner;

/** How many databases a command usually works on at once. */
const defaultConcurrency = 16;
/** How long a command waits for a leader, however long its statements may take. */
const leaderTimeoutMs = 60_000;

/** Returns access to the leader for the requests that precede the work. */
export function leaderFor({ dial, servers, timeout }: ServersOptions): LeaderAccess {
  const timeoutMs = Math.min(timeout, leaderTimeoutMs);
  return new LeaderAccess(servers, dial, signalOf({ timeoutMs }));
}

/**
 * Returns the names of the databases that match a pattern, in which `*` stands for any text.
 * @throws Failure if there are none
 */
export async function databasesMatching(
  options: ServersOptions,
  pattern: string,
): Promise<string[]> {
  const leader = leaderFor(options);
  const expression = expressionOfPattern(pattern);
  const all = await leader.withRetries(() => leader.listDatabases());
  const names = all.map(({ name }) => name).filter((name) => expression.test(name));
  if (names.length === 0) throw new Failure(`no database matches "${pattern}"`);
  return names;
}

/**
 * Calls `work` for each database, in order and for several at once, over a few connections.
 * @param onFailure receives the error of one database, after which the others continue
 * @throws the error that stopped the work, such as the lack of a leader
 */
export async function forEachDatabase(
  names: readonly string[],
  { dial, servers, timeout }: ServersOptions,
  work: (name: string, newSession: NewSession) => Promise<void>,
  onFailure: (name: string, error: Error) => void,
  concurrency = defaultConcurrency,
): Promise<void> {
  const pool = new LeaderPool(new ServerList(servers, dial), concurrency, { textsWithNul: true });
  const timeoutMs = Math.min(timeout, leaderTimeoutMs);
  const remaining = names.values();
  const fatal: unknown[] = [];
  const worker = async (): Promise<void> => {
    let held: DatabaseConnection | undefined;
    const open = async (name: string, signal?: AbortSignal): Promise<DatabaseConnection> => {
      if (held !== undefined) pool.release(held);
      held = undefined;
      const deadline = Deadline.of({ signal, timeoutMs });
      const connection = await pool.acquire(deadline, name, 'fresh').catch((cause: unknown) => {
        // A leader that froze while the database was being opened has executed nothing.
        const isFrozen = cause instanceof ClientError && cause.code === 'timeout';
        throw isFrozen && !signal?.aborted ? new ClientError('notLeader', cause.message) : cause;
      });
      held = connection;
      return connection;
    };
    for (const name of remaining) {
      try {
        await work(name, () => new SqlRunner((signal) => open(name, signal), name));
      } catch (error) {
        const hasNoLeader = error instanceof ClientError && error.code === 'noLeader';
        if (isExpected(error) && !hasNoLeader) onFailure(name, error);
        else fatal.push(error);
      }
      if (fatal.length > 0) return;
    }
    // Its session may hold resources, such as a fork, while the other workers finish.
    held?.close();
  };
  await Promise.all(Array.from({ length: concurrency }, worker)).finally(() => pool.close());
  if (fatal.length > 0) throw fatal[0];
}

/** Returns the settings of a session's database, or undefined if the database does not exist. */
export function settingsOf(runner: SqlRunner, signal?: AbortSignal): Promise<Settings | undefined> {
  return runner.use(effectsOf('SELECT 1'), signal, (connection) =>
    fetchSettings(connection, runner.database, signal),
  );
}
