import { DqliteError } from '../../base/errors.ts';
import type { Request, RequestOf } from '../../protocol/requests.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import {
  add,
  assign,
  changes,
  cluster,
  describe,
  forceAssign,
  forceRemove,
  inquire,
  leader,
  logs,
  newestEntry,
  page,
  remove,
  transfer,
  weight,
} from './cluster.ts';
import {
  accept,
  actFor,
  actForToken,
  client,
  connect,
  interrupt,
  logIn,
  open,
} from './connection.ts';
import { checkedDump, dump } from './dump.ts';
import { exec, execSql } from './execute.ts';
import { join } from './join.ts';
import { list } from './list.ts';
import { load } from './load.ts';
import { query } from './query.ts';
import { inspect, run, setCounts } from './run.ts';
import { script } from './script.ts';
import { changeSetting, settings } from './settings.ts';
import { finalize, prepare } from './statements.ts';

/**
 * Answers one kind of request: writes the response, or throws the DqliteError that the client is told. A handler that may
 * have to wait is a generator (see Steps).
 */
type Handler<R> = (session: Session, request: R) => Steps | undefined;

/** One handler for each kind of request. A missing one does not compile. */
const handlers: { readonly [K in Request['kind']]: Handler<RequestOf<K>> } = {
  accept,
  leader,
  newestEntry,
  client,
  actFor,
  actForToken,
  logIn,
  open,
  prepare,
  exec,
  query,
  finalize,
  execSql,
  script,
  querySql: query,
  interrupt,
  run,
  inspect,
  setCounts,
  connect,
  add,
  join,
  assign,
  forceAssign,
  remove,
  forceRemove,
  dump: unlessWitness(dump),
  checkedDump: unlessWitness(checkedDump),
  load,
  list: unlessWitness(list),
  cluster,
  logs,
  transfer,
  describe,
  inquire,
  page,
  changes,
  settings,
  changeSetting,
  weight,
};

/** For requests that any other server answers from its own databases, whether it leads or not. */
function unlessWitness<R>(handler: Handler<R>): Handler<R> {
  return (session, request) => {
    const { isWitness } = session.shared.consensus.latest;
    if (isWitness) throw DqliteError.of('notLeader', 'this server is a witness');
    return handler(session, request);
  };
}

export function handle(session: Session, request: Request): Steps | undefined {
  const handler = handlers[request.kind] as Handler<Request>;
  if (session.shared.memoryQueue.isHolding && beginsWork(session, request)) {
    return handleWithMemory(session, request, handler);
  }
  return handler(session, request);
}

/** The requests that compile or run SQL. All others need little memory, or belong to operators and servers. */
const sqlRequests: ReadonlySet<Request['kind']> = new Set([
  'exec',
  'execSql',
  'inspect',
  'prepare',
  'query',
  'querySql',
  'run',
  'script',
] as const);

/** A transaction that has begun is never held back, because its end frees memory and locks. */
function beginsWork({ open }: Session, { kind }: Request): boolean {
  return sqlRequests.has(kind) && open?.transaction.state.kind === 'none';
}

function* handleWithMemory(session: Session, request: Request, handler: Handler<Request>): Steps {
  yield* session.task.pause((waiter) => session.shared.memoryQueue.wait(waiter), 'notLeader');
  const steps = handler(session, request);
  if (steps !== undefined) yield* steps;
}
