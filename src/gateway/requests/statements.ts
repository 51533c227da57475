import { DqliteError } from '../../base/errors.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { cacheKey } from '../../sql/statement-cache.ts';
import { isPlainRead, mayBePlainRead } from '../pool/shared-connection.ts';
import type { Session } from '../sessions/session.ts';
import type { Compiled } from '../sessions/session-statements.ts';
import type { Steps } from '../waiting/task.ts';

/** Compiles a statement and stores it in the client's session. */
export function* prepare(session: Session, request: RequestOf<'prepare'>): Steps {
  if (!session.ready) yield* session.untilReady();
  const open = session.database(request.database);
  if (open.statements.prepared.full) throw DqliteError.of('tooManyStatements');
  const compiled = yield* request.schema === 0
    ? open.statements.compileOnly(request.sql, 'describe')
    : open.statements.compileFirst(request.sql, 'describe');
  const { parameterCount } = compiled.statement;
  const sharedText = sharedTextOf(request.sql, compiled, session.shared.limits.maxTextBytesHere);
  const memoryBytes = compiled.statement.memoryBytes + (sharedText?.length ?? 0);
  session.updateMemory();
  if (!session.memory.mayTake(memoryBytes)) {
    compiled.statement.finalize();
    throw DqliteError.of('clientMemoryFull');
  }
  const statement = open.statements.prepared.add(compiled.statement, memoryBytes, sharedText);
  session.updateMemory();
  // Wait if necessary, because the response may reveal a schema change that is not committed yet.
  if (!open.conditions.mayRespond) yield* open.conditions.untilMet();
  const reply = { database: 0, statement, parameterCount };
  if (request.schema === 0) session.reply({ kind: 'statement', ...reply });
  else session.reply({ kind: 'statementWithTail', ...reply, tail: compiled.tail });
}

export function finalize(session: Session, request: RequestOf<'finalize'>): undefined {
  session.database(request.database).statements.prepared.finalize(request.statement);
  session.reply({ kind: 'empty', unused: 0n });
}

/**
 * Returns the statement's cache key for shared read connections, or undefined if it must run on the
 * session's own connection.
 */
function sharedTextOf(sql: Uint8Array, compiled: Compiled, maxBytes: number): string | undefined {
  if (!isPlainRead(compiled.statement)) return undefined;
  const text = cacheKey(sql.subarray(0, compiled.tail), maxBytes);
  return text !== undefined && mayBePlainRead(text) ? text : undefined;
}
