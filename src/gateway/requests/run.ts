import type { RequestOf } from '../../protocol/requests.ts';
import type { Counts } from '../../sql/engine.ts';
import { detailsOf } from '../../sql/remote-statement.ts';
import { rowsAffectedBy } from '../../sql/rows-affected.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import { stateOf } from '../sessions/session-state.ts';
import type { Steps } from '../waiting/task.ts';
import { query } from './query.ts';

/**
 * Runs a single SQL statement, and responds with its rows, its change counts and the resulting
 * session state.
 */
export function* run(session: Session, request: RequestOf<'run'>): Steps {
  if (!session.ready) yield* session.untilReady();
  const open = session.database(request.database);
  const { connection } = open;
  const before = connection.counts();
  const { database, parameters, sql } = request;
  const steps = query(session, { kind: 'querySql', schema: 1, database, sql, parameters });
  if (steps !== undefined) yield* steps;
  const counts = connection.counts();
  sendRan(session, open, counts, rowsAffectedBy(sql, before, counts));
}

/** Ends the response to a statement whose rows have been sent. */
export function sendRan(
  session: Session,
  open: OpenDatabase,
  counts: Counts,
  rowsAffected: bigint,
): void {
  session.replies.reportState(open, counts);
  const { bound, inTransaction } = stateOf(open);
  session.reply({
    kind: 'ran',
    lastInsertId: counts.lastInsertRowid,
    rowsAffected,
    inTransaction,
    bound,
    index: session.shared.machine.appliedIndex,
    since: session.replies.toldState && open.replica.sinceIndex,
  });
}

export function setCounts(session: Session, counts: RequestOf<'setCounts'>): undefined {
  // If the server has closed the session's database, there is no connection to set the counts on.
  // The client's next statement reports the error.
  session.open?.connection.setCounts(counts);
  if (session.replies.toldState !== undefined) session.replies.toldState.counts = counts;
  session.reply({ kind: 'empty', unused: 0n });
}

/** Describes the first statement in the request without running it. */
export function* inspect(session: Session, { database, sql }: RequestOf<'inspect'>): Steps {
  if (!session.ready) yield* session.untilReady();
  const open = session.database(database);
  const { statement, tail } = yield* open.statements.compileFirst(sql, 'describe');
  const { explains, parameterNames, readOnly, ...details } = detailsOf(statement);
  const parameters = parameterNames.map((name) => name ?? '');
  const columns = details.columns.map(({ name, declaredType = '' }) => ({ name, declaredType }));
  statement.finalize();
  // Wait if necessary, because the description may reveal a schema change that is not committed
  // yet.
  if (!open.conditions.mayRespond) yield* open.conditions.untilMet();
  // Compiling may have changed the session's settings, because SQLite applies most pragmas at
  // compile time.
  session.replies.reportState(open);
  const flags = { readOnly: readOnly ? 1 : 0, explains: explains ? 1 : 0 };
  session.reply({ kind: 'statementDetails', tail, ...flags, parameters, columns });
}
