import { errorTable, Failure } from '../../base/errors.ts';
import type { DatabaseConnection } from '../../client/internal.ts';
import { ClientError, SqlError } from '../../wire/client-error.ts';
import type { NewSession } from '../each-database.ts';
import { SqlRunner } from '../sql-runner.ts';

/** Thrown if the fork has ended with its connection or its leader. */
export class ForkLost extends Failure {}

/**
 * Returns a source of sessions on one private fork of a database. No session gets a connection until
 * the leader has confirmed that it is on the fork, so nothing can reach the real database.
 */
export function forkSessions(database: string, newSession: NewSession): NewSession {
  let forked: DatabaseConnection | undefined;
  const open = async (signal: AbortSignal | undefined): Promise<DatabaseConnection> => {
    const connection = forked ?? (await newSession().connect(signal));
    try {
      await connection.ask({ kind: 'fork', format: 0n }, 'empty', signal);
    } catch (cause) {
      if (cause instanceof SqlError && cause.wire === errorTable.unrecognizedSchema.wire)
        throw new Failure('the leader runs C dqlite, which cannot rehearse: transfer leadership');
      if (forked === undefined || !(cause instanceof ClientError)) throw cause;
      const isClosed = cause.wire === errorTable.noDatabase.wire;
      const reason = isClosed ? 'it was idle for too long, or the leader changed' : cause.message;
      throw new ForkLost(`the rehearsal was cut off: ${reason}`, { cause });
    }
    forked = connection;
    return connection;
  };
  return () => new SqlRunner(open, database);
}
