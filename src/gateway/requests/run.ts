import { mainKeyword } from '../../base/sql-kinds.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { detailsOf } from '../../sql/remote-statement.ts';
import type { Session } from '../sessions/session.ts';
import { stateOf } from '../sessions/session-state.ts';
import type { Steps } from '../waiting/task.ts';
import { query } from './query.ts';

/** Others change rows only behind the scenes, as a full-text index does when it is created or committed. */
const changesRows: ReadonlySet<string> = new Set(['INSERT', 'REPLACE', 'UPDATE', 'DELETE']);

/** Runs a text with one statement, and answers with its rows and its counts, and with what the session holds afterwards. */
export function* run(session: Session, request: RequestOf<'run'>): Steps {
  if (!session.ready) yield* session.untilReady();
  const open = session.database(request.database);
  const { connection } = open;
  const before = connection.counts().totalChanges;
  const steps = query(session, { ...request, kind: 'querySql', schema: 1 });
  if (steps !== undefined) yield* steps;
  const counts = connection.counts();
  const { changes, lastInsertRowid, totalChanges } = counts;
  session.replies.tellState(open, counts);
  session.reply({
    kind: 'ran',
    lastInsertId: lastInsertRowid,
    // SQLite keeps the number of the last statement that could change rows.
    rowsAffected:
      totalChanges !== before && changesRows.has(mainKeyword(request.sql)) ? changes : 0n,
    ...stateOf(open),
    index: session.shared.machine.appliedIndex,
  });
}

export function setCounts(session: Session, counts: RequestOf<'setCounts'>): undefined {
  // A session that has lost its database says so with the next statement.
  session.open?.connection.setCounts(counts);
  if (session.replies.toldState !== undefined) session.replies.toldState.counts = counts;
  session.reply({ kind: 'empty', unused: 0n });
}

/** Describes the first statement of a text, and does not run it. */
export function* inspect(session: Session, { database, sql }: RequestOf<'inspect'>): Steps {
  if (!session.ready) yield* session.untilReady();
  const open = session.database(database);
  const { statement, tail } = yield* open.statements.compileFirst(sql, 'describe');
  const { explains, parameterNames, readOnly, ...details } = detailsOf(statement);
  const parameters = parameterNames.map((name) => name ?? '');
  const columns = details.columns.map(({ name, declaredType = '' }) => ({ name, declaredType }));
  statement.finalize();
  // The schema may come from a transaction that is not committed yet.
  if (!open.conditions.mayAnswer) yield* open.conditions.untilMet();
  // SQLite makes most settings when it compiles them.
  session.replies.tellState(open);
  const flags = { readOnly: readOnly ? 1 : 0, explains: explains ? 1 : 0 };
  session.reply({ kind: 'statementDetails', tail, ...flags, parameters, columns });
}
